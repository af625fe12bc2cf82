import BorealisCore
import BorealisFileSystem
import BorealisVolume
import Synchronization

/// The in-memory volume of a `LargeCommitSimulation`, with injectable read points and out-of-space errors.
final class SimulatedPageSpace: SharedPageSpace {
  struct Circumstances {
    /// The LSN that the volume reports as its oldest read point; `LSN.max` means that no reader needs older pages.
    var oldestReadPoint = LSN.max
    /// The number of mini-transactions that succeed before one fails, or nil if none fails.
    var commitsLeft: Int?
  }
  let pages: InMemoryPageSpace
  let circumstances = Mutex(Circumstances())

  init(_ pages: InMemoryPageSpace) { self.pages = pages }

  var pageSize: Int { pages.pageSize }
  var oldestReadPoint: LSN { circumstances.withLock { $0.oldestReadPoint } }
  var freeBytes: UInt64? { nil }
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try pages.read(page, into: buffer)
  }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    try pages.pagesInUse(of: object, from: index)
  }
  func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    let isRefused = circumstances.withLock { now in
      now.commitsLeft = now.commitsLeft.flatMap { $0 < 0 ? nil : $0 - 1 }
      return now.commitsLeft == -1
    }
    guard !isRefused else { throw VolumeError(.unavailable, operation: "commit", isFull: true) }
    return try pages.commit(transaction)
  }
  func discard(_ object: ObjectID) throws(VolumeError) -> LSN? { try pages.discard(object) }
  func waitUntilDurable(_ lsn: LSN) {}
}

/// The expected file contents, as the number that fills each page, or 0 for a page of zeros.
struct FileOracle: Equatable {
  static let paths = ["/a", "/b"]
  var files: [[UInt32]] = paths.map { _ in [] }

  static func fill(_ buffer: UnsafeMutableRawBufferPointer, with number: UInt32) {
    buffer.initializeMemory(as: UInt32.self, repeating: number)
  }
  /// Describes the first difference from a file system, or returns nil if there is none.
  func difference(to shown: VolumeFileSystem) throws -> String? {
    let size = shown.pageSize
    for (path, wanted) in zip(FileOracle.paths, files) {
      let bytes = try shown.read(try shown.file(at: path), at: 0, count: .max)
      guard bytes.count == wanted.count * size else {
        return "\(path) has \(bytes.count / size) pages, not \(wanted.count)"
      }
      for (page, number) in wanted.enumerated() {
        let found = bytes.withUnsafeBytes { raw in
          [0, size - 4].map { raw.loadUnaligned(fromByteOffset: page * size + $0, as: UInt32.self) }
        }
        guard found == [number, number] else { return "page \(page) of \(path) holds \(found), not \(number)" }
      }
    }
    return nil
  }
}
