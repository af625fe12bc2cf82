import BorealisCore
import BorealisVolume

/// The file of an instance's local cache, and the index through which its database server reads that file.
final class SimulatedLocalDisk: LocalDirectory, @unchecked Sendable {
  // `@unchecked Sendable` is safe because a simulation runs on one thread.
  private struct Chunk {
    var first: PageID?
    var checksums: [UInt32?] = []
    var reads: [Int] = []
  }
  private let (pageSize, chunkPages): (Int, Int)
  /// The contents of the slots that were written.
  var slots: [Int: [UInt8]] = [:]
  /// Whether a write is in progress; there is only one at a time, as in production.
  var isWriting: Bool = false
  private var chunks: [Chunk] = []

  init(pageSize: Int, chunkPages: Int) { (self.pageSize, self.chunkPages) = (pageSize, chunkPages) }

  func contents(of slot: Int) -> [UInt8] { slots[slot] ?? [UInt8](repeating: 0, count: pageSize) }
  func truncate(chunks count: Int) { slots = slots.filter { $0.key < count * chunkPages } }
  /// Returns the published pages that match their checksums, as the server would read them now.
  func readAll() -> [(page: PageID, contents: [UInt8])] {
    var pages: [(page: PageID, contents: [UInt8])] = []
    for (number, chunk) in chunks.enumerated() {
      guard let first = chunk.first else { continue }
      for (position, checksum) in chunk.checksums.enumerated() where checksum != nil {
        let bytes: [UInt8] = contents(of: number * chunkPages + position)
        guard CRC32C.checksum(bytes) == checksum else { continue }
        pages.append((PageID(object: first.object, index: first.index + UInt64(position)), bytes))
        if number.isMultiple(of: 2) { chunks[number].reads = [position] }
      }
    }
    return pages
  }

  func assign(_ chunk: Int, to first: PageID?) {
    while chunks.count <= chunk { chunks.append(Chunk()) }
    chunks[chunk] = Chunk(first: first, checksums: Array(repeating: nil, count: chunkPages))
  }
  func publish(_ position: Int, of chunk: Int, checksum: UInt32) { chunks[chunk].checksums[position] = checksum }
  func withdraw(_ position: Int, of chunk: Int) { chunks[chunk].checksums[position] = nil }
  func takeReads(of chunk: Int, _ body: (Int) -> Void) {
    for position in exchange(&chunks[chunk].reads, with: []) { body(position) }
  }
  func takeSamples() -> LocalBalance.Samples { LocalBalance.Samples() }
  func set(share: Int) {}
}
