import BorealisArchive
import BorealisCore

/// A backup's sink: the objects of one history, and those that are on their way to it.
struct SimulatedSink {
  /// A write that lands later, also where its writer has ended meanwhile.
  struct Put {
    var due: Instant
    var name: String
    var bytes: [UInt8]
  }
  var underWay: [Put] = []
  private var sizes: [String: Int] = [:]
  private var layers: [String: WholeLayer] = [:]

  var map: ArchiveMap { ArchiveMap(sizes) }
  func has(_ name: String) -> Bool { sizes[name] != nil }
  func layer(_ name: String) -> WholeLayer? { layers[name] }

  /// Stores a layer, or the list of a base, which has no bytes here.
  mutating func store(_ name: String, _ bytes: [UInt8]) throws(DecodeError) {
    sizes[name] = bytes.count
    if !bytes.isEmpty { layers[name] = try WholeLayer(bytes) }
  }
  mutating func delete(_ name: String) { (sizes[name], layers[name]) = (nil, nil) }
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

  init(peer: PeerID, run: UInt32, machine: LogArchiver, archived: ArchivePosition, isRestorable: Bool) {
    (self.peer, self.run, self.machine) = (peer, run, machine)
    (self.archived, self.isRestorable) = (archived, isRestorable)
  }
}
