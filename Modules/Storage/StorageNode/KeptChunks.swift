import BorealisCore
import BorealisWire

/// Where in the log file the record stands that is a page's version: a whole image, which folding has left in place.
struct RecordPlace: Hashable, Sendable {
  private static let lengthBits: UInt64 = 18
  /// Position and length in one number, which is never 0.
  let packed: UInt64

  var position: UInt64 { packed >> Self.lengthBits }
  var length: Int { Int(packed & (1 << Self.lengthBits - 1)) }

  /// nil beyond 64 TiB of log.
  init?(position: UInt64, length: UInt32) {
    guard position < 1 << (64 - Self.lengthBits), length < 1 << Self.lengthBits else { return nil }
    self.init(packed: position << Self.lengthBits | UInt64(length))
  }
  /// nil for what is too short to be a record.
  init?(packed: UInt64) {
    self.packed = packed
    guard length >= RecordHeader.encodedSize else { return nil }
  }
}

/// How many bytes of page versions stand in each slot of the log.
///
/// A chunk with any is kept when it is retired, and goes with its last version. Nothing of this is written down: it is
/// counted from the page table when a node opens.
struct KeptChunks: Sendable {
  private struct Chunk: Sendable {
    var (bytes, pages) = (0, 0)
    /// Numbers in the page table of the versions that were installed here; some may be others' by now.
    var versions: [Range<UInt32>] = []
  }
  private let chunkSize: UInt64
  private var chunks: [Chunk] = []
  /// Bytes of all versions that stand in the log.
  private(set) var bytes = 0
  /// The number of those versions.
  private(set) var pages = 0
  /// Slots whose last version has gone since they were last taken.
  var vacated: [UInt32] = []

  init(chunkSize: Int) { self.chunkSize = UInt64(chunkSize) }

  /// The slots from here on have no versions.
  var slotCount: Int { chunks.count }
  func slot(of place: RecordPlace) -> UInt32 { UInt32(clamping: place.position / chunkSize) }
  func bytes(in slot: UInt32) -> Int { Int(slot) < chunks.count ? chunks[Int(slot)].bytes : 0 }
  func pages(in slot: UInt32) -> Int { Int(slot) < chunks.count ? chunks[Int(slot)].pages : 0 }
  /// Numbers in the page table among which those of a slot's versions are.
  func candidates(in slot: UInt32) -> [UInt32] { Array(chunks[Int(slot)].versions.joined()) }

  mutating func add(_ number: UInt32, at place: RecordPlace) {
    let slot = Int(slot(of: place))
    while chunks.count <= slot { chunks.append(Chunk()) }
    chunks[slot].bytes += place.length
    chunks[slot].pages += 1
    (bytes, pages) = (bytes + place.length, pages + 1)
    // Numbers are mostly given out one after the other.
    if let last = chunks[slot].versions.last, last.upperBound == number || last.lowerBound == number + 1 {
      chunks[slot].versions[chunks[slot].versions.count - 1] =
        min(last.lowerBound, number)..<max(last.upperBound, number + 1)
    } else {
      chunks[slot].versions.append(number..<(number + 1))
    }
  }
  mutating func remove(at place: RecordPlace) {
    let slot = slot(of: place)
    chunks[Int(slot)].bytes -= place.length
    chunks[Int(slot)].pages -= 1
    (bytes, pages) = (bytes - place.length, pages - 1)
    ensure(
      chunks[Int(slot)].pages >= 0 && (chunks[Int(slot)].pages == 0) == (chunks[Int(slot)].bytes == 0),
      "the count of the page versions in a chunk is wrong")
    guard chunks[Int(slot)].bytes == 0 else { return }
    chunks[Int(slot)] = Chunk()
    vacated.append(slot)
  }
}
