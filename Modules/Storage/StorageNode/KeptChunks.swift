import BorealisCore
import BorealisWire

/// The location in the log file of a full-page image record that serves as the stored version of its page.
struct RecordPlace: Hashable, Sendable {
  private static let lengthBits: UInt64 = 18
  /// The position and the length packed into one number, which is never 0.
  let packed: UInt64

  var position: UInt64 { packed >> Self.lengthBits }
  var length: Int { Int(packed & (1 << Self.lengthBits - 1)) }

  /// Returns nil if the position is beyond 64 TiB or the length does not fit.
  init?(position: UInt64, length: UInt32) {
    guard position < 1 << (64 - Self.lengthBits), length < 1 << Self.lengthBits else { return nil }
    self.init(packed: position << Self.lengthBits | UInt64(length))
  }
  /// Returns nil if the length is less than that of a record header.
  init?(packed: UInt64) {
    self.packed = packed
    guard length >= RecordHeader.encodedSize else { return nil }
  }
}

/// Counts the live page versions, and their bytes, in each slot of the log file.
///
/// A chunk that holds live versions is *kept* when it is retired from the log, and its slot is freed when its last
/// version is removed. The counts are not stored on disk; they are computed at startup from the *page table*, which has
/// one numbered entry (a *page table slot*) for each page version of the node.
struct KeptChunks: Sendable {
  private struct Chunk: Sendable {
    var (bytes, pages) = (0, 0)
    /// The page table slots of all versions installed in this chunk; some may have been reused since.
    var versions: [Range<UInt32>] = []
  }
  private let chunkSize: UInt64
  private var chunks: [Chunk] = []
  /// The total size of the page versions that are stored in the log file.
  private(set) var bytes = 0
  /// The number of those versions.
  private(set) var pages = 0
  /// The log slots whose last version has been removed; `NodeStore` frees the kept ones when a page job succeeds.
  var vacated: [UInt32] = []

  init(chunkSize: Int) { self.chunkSize = UInt64(chunkSize) }

  /// The log slots at or above this number hold no versions.
  var slotCount: Int { chunks.count }
  func slot(of place: RecordPlace) -> UInt32 { UInt32(clamping: place.position / chunkSize) }
  func bytes(in slot: UInt32) -> Int { Int(slot) < chunks.count ? chunks[Int(slot)].bytes : 0 }
  func pages(in slot: UInt32) -> Int { Int(slot) < chunks.count ? chunks[Int(slot)].pages : 0 }
  /// Returns a superset of the page table slots whose versions are stored in a log slot.
  func candidates(in slot: UInt32) -> [UInt32] { Array(chunks[Int(slot)].versions.joined()) }

  mutating func add(_ number: UInt32, at place: RecordPlace) {
    let slot = Int(slot(of: place))
    while chunks.count <= slot { chunks.append(Chunk()) }
    chunks[slot].bytes += place.length
    chunks[slot].pages += 1
    (bytes, pages) = (bytes + place.length, pages + 1)
    // Page table slots are mostly allocated consecutively, so ranges store them compactly.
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
