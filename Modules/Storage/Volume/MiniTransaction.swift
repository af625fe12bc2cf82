public import BorealisCore
import BorealisWire

/// A mini-transaction (MTR): page writes and discards that become visible atomically.
///
/// It only collects the changes, which take effect in `VolumeWriter.commit`. A value that is reused with `removeAll`
/// keeps its buffers and so avoids allocations. Source: P17 §4.1, P18 §3.3.
public struct MiniTransaction: Sendable {
  /// A write of the `count` bytes at `start` in `contents` to `offset` in the page, or a discard if `count` is -1.
  struct Entry: Sendable {
    var page: PageID
    var offset: Int32
    var count: Int32
    var start: Int
    var isDiscard: Bool { count < 0 }
  }
  /// The page size, in bytes.
  public let pageSize: Int
  private(set) var entries: [Entry] = []
  private(set) var contents: [UInt8] = []
  /// Whether the writes may be logged as copy deltas, which apply only to the exact previous versions of their pages.
  package var allowsCopyDeltas = true
  /// Whether the writes to cached pages are logged as images, even if they change nothing.
  var logsImages = false

  /// Creates an empty mini-transaction for pages of `pageSize` bytes.
  public init(pageSize: Int) {
    precondition(pageSize > 0 && pageSize <= 65536)
    self.pageSize = pageSize
  }
  /// Adds a write of `bytes` at byte `offset` of `page`.
  ///
  /// The range must lie within the page and must not be empty. Object 0 is reserved for the catalog.
  public mutating func write(_ page: PageID, at offset: Int, _ bytes: UnsafeRawBufferPointer) {
    precondition(offset >= 0 && !bytes.isEmpty && offset <= pageSize - bytes.count, "write outside the page")
    entries.append(
      Entry(page: page, offset: Int32(offset), count: Int32(bytes.count), start: contents.count))
    contents.append(contentsOf: bytes)
  }
  /// Adds a write of `bytes` at byte `offset` of `page`.
  public mutating func write(_ page: PageID, at offset: Int, _ bytes: [UInt8]) {
    bytes.withUnsafeBytes { write(page, at: offset, $0) }
  }
  /// Adds a discard of `page`, which then reads as zeros until it is written again.
  public mutating func discard(_ page: PageID) {
    entries.append(Entry(page: page, offset: 0, count: -1, start: contents.count))
  }
  /// Reserves capacity for additional whole pages, so that adding them does not reallocate the buffers.
  package mutating func reserve(pages: Int) {
    entries.reserveCapacity(entries.count + pages)
    contents.reserveCapacity(contents.count + pages * pageSize)
  }
  /// Calls `body` with each write (page, offset, bytes) and discard (bytes nil), in order.
  package borrowing func forEach<E: Error>(
    _ body: (PageID, Int, UnsafeRawBufferPointer?) throws(E) -> Void
  ) throws(E) {
    for entry in entries {
      guard !entry.isDiscard else {
        try body(entry.page, 0, nil)
        continue
      }
      try contents.withUnsafeBytesTyped { raw throws(E) in
        try body(
          entry.page, Int(entry.offset),
          UnsafeRawBufferPointer(rebasing: raw[entry.start..<(entry.start + Int(entry.count))]))
      }
    }
  }
  /// Whether the mini-transaction has no writes or discards.
  public var isEmpty: Bool { entries.isEmpty }
  /// The number of writes and discards.
  public var count: Int { entries.count }
  /// The total size of the writes, in bytes.
  public var byteCount: Int { contents.count }
  /// The allocated memory, in bytes.
  package var capacity: Int { contents.capacity + entries.capacity * MemoryLayout<Entry>.stride }
  /// Removes all changes and keeps the allocated memory.
  public mutating func removeAll() {
    entries.removeAll(keepingCapacity: true)
    contents.removeAll(keepingCapacity: true)
    (allowsCopyDeltas, logsImages) = (true, false)
  }
  /// Removes all changes, and keeps the allocated memory only if it does not exceed `bytes`.
  package mutating func removeAll(keepingAtMost bytes: Int) {
    guard capacity <= bytes else {
      self = MiniTransaction(pageSize: pageSize)
      return
    }
    removeAll()
  }
}
