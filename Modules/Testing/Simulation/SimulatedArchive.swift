import BorealisArchive
import BorealisCore

/// A simulated backup sink with the objects of one backup history and the writes that are in flight.
final class SimulatedSink {
  /// A delayed write, which completes even if its writer has stopped in the meantime.
  struct Put {
    var due: Instant
    var name: String
    var bytes: [UInt8]
  }
  let history: UInt64
  let pageSize: Int
  let plantedBug: PlantedBug?
  var pendingPuts: [Put] = []
  /// The epoch of the newest writer that has begun to archive, which is the only one that may collect garbage.
  var collectingEpoch = VolumeEpoch.zero
  /// The part list of each base backup, by the name of the base backup.
  var lists: [String: BaseList] = [:]
  /// The time at which objects were last lost.
  var lostAt: Instant?
  /// A counter that increases whenever objects are lost or reappear.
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
  /// The objects available for restores, which excludes incomplete base backups and objects announced for deletion.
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
  /// Removes objects as an injected fault; they reappear at `end` unless that is nil.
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

  /// Stores an encoded layer, or the list of a base backup, which is represented by an empty object.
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
  /// Removes a snapshot or a hold, together with the holds that protect its inherited pages in other histories.
  func release(_ name: String) {
    for sink in sinks {
      for (object, pin) in sink.pins where pin.owner == name { sink.delete(object) }
    }
  }
}

/// A writer's archiver, with the state that `LogArchiverHost` keeps for one archiver run.
final class SimulatedArchiver {
  /// A base backup in progress, whose pages are read sequentially while the volume changes.
  struct PendingBase {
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
  /// The log file that is being uploaded, which must be stored before the next one begins.
  var storing: LogLayer?
  var nextLayer = Instant.zero
  var base: PendingBase?
  /// One in this many of the writer's batches is not passed to the archiver, which must then pull it from the nodes.
  ///
  /// Some archiver runs start with 1, which withholds every batch. The value returns to 30 once the run's first log
  /// file is stored.
  var batchesPerLoss: UInt64 = 30
  /// Whether the archiver has made the commit that gives its run a log file even if no client writes.
  ///
  /// It is reset when a loss of objects makes the head unrestorable, so that another such commit is made.
  var hasInitialCommit = false
  /// The garbage collection in progress, the start of its retention period, and the objects that it listed.
  var collection: (machine: ArchiveCollection, start: UInt64, listed: ArchiveMap)?
  /// `SimulatedSink.changes` when that collection began.
  var changesAtCollection = 0
  /// The LSN at which the archiver's last base backup began.
  var lastBaseBegin: LSN?
  var verifier = ArchiveVerifier()
  /// The verifier's unfinished listing of the sink, with the head and the time at which that listing began.
  var listing: (head: ArchivePosition?, begin: Instant)?
  /// The result of the last verification, from which `LogArchiverHost` would report the restorable window.
  var verified: (report: ArchiveVerifier.Report, head: ArchivePosition?, begin: Instant)?

  init(peer: PeerID, run: UInt32, machine: LogArchiver, archived: ArchivePosition, isRestorable: Bool) {
    (self.peer, self.run, self.machine) = (peer, run, machine)
    (self.archived, self.isRestorable) = (archived, isRestorable)
  }
}
