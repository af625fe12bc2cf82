import BorealisArchive
import BorealisCore

/// A backup's sink: the objects of one history, and those that are on their way to it.
final class SimulatedSink {
  /// A write that lands later, also where its writer has ended meanwhile.
  struct Put {
    var due: Instant
    var name: String
    var bytes: [UInt8]
  }
  let history: UInt64
  let pageSize: Int
  let plantedBug: PlantedBug?
  var underWay: [Put] = []
  /// The newest writer that has begun to archive: it has ended the collectors of those before it.
  var collectingEpoch = VolumeEpoch.zero
  /// The list of each base backup, by its name.
  var lists: [String: BaseList] = [:]
  /// The time of the last loss, and the number of times that objects have vanished or returned.
  var lostAt: Instant?
  private(set) var changes = 0
  private var returning: [(due: Instant, name: String, size: Int, layer: WholeLayer?)] = []
  private var sizes: [String: Int] = [:] { didSet { maps = nil } }
  private var layers: [String: WholeLayer] = [:]
  private var trash: [String: TrashList] = [:]
  private var pinned: [String: ArchivePin] = [:]
  private var maps: (all: ArchiveMap, open: ArchiveMap)?

  init(history: UInt64, pageSize: Int, plantedBug: PlantedBug?) {
    (self.history, self.pageSize, self.plantedBug) = (history, pageSize, plantedBug)
  }

  /// Every object.
  var all: ArchiveMap { currentMaps().all }
  /// What there is to restore from: all objects but incomplete base backups and those announced for deletion.
  var map: ArchiveMap { currentMaps().open }
  private func currentMaps() -> (all: ArchiveMap, open: ArchiveMap) {
    if let maps { return maps }
    var all = ArchiveMap(sizes)
    all.plantedBug = plantedBug
    maps = (all, all.without(announced.union(incompleteBases(in: all))))
    return currentMaps()
  }
  func incompleteBases(in map: ArchiveMap) -> Set<String> {
    lostAt == nil ? [] : Set(map.allBases.filter { map.sizes[$0.partName(0)] == nil }.map(\.name))
  }
  /// Loses objects, which return at `end` unless that is nil.
  func lose(_ names: [String], at now: Instant, until end: Instant?) {
    (lostAt, changes) = (now, changes + 1)
    for name in names {
      if let end, let size = sizes[name] { returning.append((end, name, size, layers[name])) }
      delete(name)
    }
  }
  func returnObjects(dueAt now: Instant) {
    for object in returning where object.due <= now {
      (sizes[object.name], layers[object.name], changes) = (object.size, object.layer, changes + 1)
    }
    returning.removeAll { $0.due <= now }
  }
  var announced: Set<String> { Set(trash.values.flatMap(\.names)) }
  /// The snapshots and holds, in the order of their names.
  var pins: [(name: String, pin: ArchivePin)] { pinned.sorted { $0.key < $1.key }.map { ($0.key, $0.value) } }
  func has(_ name: String) -> Bool { sizes[name] != nil }
  func layer(_ name: String) -> WholeLayer? { layers[name] }

  /// Stores a layer, or the list of a base, which has no bytes here.
  func store(_ name: String, _ bytes: [UInt8]) throws(DecodeError) {
    sizes[name] = bytes.count
    if !bytes.isEmpty { layers[name] = try WholeLayer(bytes) }
  }
  func store(_ name: String, _ list: TrashList) { (trash[name], sizes[name]) = (list, 0) }
  func store(_ name: String, _ pin: ArchivePin) { pinned[name] = pin }
  func delete(_ name: String) { (sizes[name], layers[name], trash[name], pinned[name]) = (nil, nil, nil, nil) }
}

/// The sinks of a volume and all its clones, by the numbers of their histories.
final class SimulatedSinks {
  private var sinks: [SimulatedSink] = []

  subscript(history: UInt64) -> SimulatedSink { sinks[Int(history)] }
  func add(pageSize: Int, plantedBug: PlantedBug?) -> SimulatedSink {
    sinks.append(SimulatedSink(history: UInt64(sinks.count), pageSize: pageSize, plantedBug: plantedBug))
    return sinks[sinks.count - 1]
  }
  /// Ends a snapshot or a hold, and what it holds in other histories.
  func release(_ name: String) {
    for sink in sinks {
      for (object, pin) in sink.pins where pin.owner == name { sink.delete(object) }
    }
  }
}

/// The archiver in a writer's process, with what its host remembers of one run.
final class SimulatedArchiver {
  /// A base whose pages are read one after the other, while the volume changes.
  struct BaseUnderWay {
    var base: ArchiveBase
    var images: LayerWriter
    var nextPage = 0
  }
  let peer: PeerID
  let run: UInt32
  var machine: LogArchiver
  /// The last position that is in the sink.
  var archived: ArchivePosition
  var isRestorable: Bool
  /// The layer that is on its way to the sink; the next one waits for it.
  var storing: LogLayer?
  var nextLayer = Instant.zero
  var base: BaseUnderWay?
  /// One in so many batches of the writer does not reach it; some runs have to pull all of their first layer.
  var batchesPerLoss: UInt64 = 30
  /// Whether the commit is made with which a run begins, so that it gets a layer.
  var isNoted = false
  /// The collection under way, where its window begins, and the objects that it has seen.
  var collection: (machine: ArchiveCollection, start: UInt64, listed: ArchiveMap)?
  /// `SimulatedSink.changes` when that collection began.
  var changesAtCollection = 0
  /// The LSN at which its last base backup began.
  var lastBaseBegin: LSN?
  var verifier = ArchiveVerifier()
  /// The listing that is under way, with the end of the log when it began.
  var listing: (head: ArchivePosition?, begin: Instant)?
  /// The result of the last verification, which the status would show.
  var verified: (report: ArchiveVerifier.Report, head: ArchivePosition?, begin: Instant)?

  init(peer: PeerID, run: UInt32, machine: LogArchiver, archived: ArchivePosition, isRestorable: Bool) {
    (self.peer, self.run, self.machine) = (peer, run, machine)
    (self.archived, self.isRestorable) = (archived, isRestorable)
  }
}
