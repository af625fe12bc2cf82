public import BorealisCore
public import BorealisVolume
import BorealisVolumeHost

/// A readable set of pages, such as a volume's latest state, a reader instance or a read point.
///
/// ## Contract
/// 1. `read` fills the whole page. A page that was never written reads as zeros.
/// 2. `read` returns the LSN of the page's last change. The same nonzero LSN implies the same bytes.
/// 3. All methods may be called from any thread.
public protocol PageSpace: AnyObject, Sendable {
  /// The page size in bytes, a power of two from 512 to 65,536.
  var pageSize: Int { get }
  /// Whether pages change only through this object's `commit` and `discard`, so that callers may cache them.
  ///
  /// This is false for a reader instance, whose pages change with the writer's commits.
  var isStill: Bool { get }
  /// Reads a page into `buffer`, which must hold a whole page, and returns the LSN of its last change; may block.
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN
  /// Returns the first range of pages of `object` at or after `index` that may contain data, or nil if there is none.
  ///
  /// It never omits a page with nonzero bytes, but may include pages of zeros.
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>?
}

extension PageSpace {
  /// True by default, for a space whose pages have no other writer.
  public var isStill: Bool { true }
  /// Tells the operator that a cached copy of a page was damaged in memory, if the space is a writer or a reader.
  func reportDamagedCache() {
    ((self as? Volume)?.access ?? (self as? VolumeReaderHost)?.access)?.onNotice?(.cacheDamaged)
  }
}

/// A page space that can be changed by mini-transactions.
///
/// ## Contract
/// 1. `commit` applies all of a mini-transaction or, if it throws, none of it. It returns increasing LSNs.
/// 2. A commit is visible to reads immediately.
/// 3. After `waitUntilDurable` has returned for an LSN, no change at or below that LSN is ever lost.
public protocol WritablePageSpace: PageSpace {
  /// Applies a mini-transaction and returns the LSN of its consistency point; may block under backpressure.
  func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN
  /// Like `commit`, but may delay sending the records until `waitUntilDurable` is called for this or a later LSN.
  func commitLater(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN
  /// Like `commit`, or `commitLater` if `isAwaited` is false, but throws `.wouldBlock` instead of blocking.
  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN
  /// Blocks until `tryCommit` would accept the mini-transaction, and throws the same errors as `commit`.
  func waitForRoom(for transaction: borrowing MiniTransaction) throws(VolumeError)
  /// Frees all pages of an object, possibly in several steps; returns the last LSN, or nil if it had no pages.
  func discard(_ object: ObjectID) throws(VolumeError) -> LSN?
  /// Blocks until everything up to `lsn` is durable.
  func waitUntilDurable(_ lsn: LSN) throws(VolumeError)
  /// Calls `body` once, when `lsn` is durable or with the error of `waitUntilDurable`; `body` must not block.
  ///
  /// - Parameter mayFlush: Whether the calling thread may block to flush the logs of storage nodes in this process,
  ///   which saves waking another thread.
  func whenDurable(_ lsn: LSN, mayFlush: Bool, _ body: @escaping @Sendable (VolumeError?) -> Void)
  /// Notifies the space that the truncation of a file to `end` pages has been committed.
  ///
  /// An overlay needs this to keep the truncated pages from reappearing when it moves to a newer read point.
  func cut(_ object: ObjectID, to end: UInt64)
}

extension WritablePageSpace {
  /// The same as `commit`.
  public func commitLater(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    try commit(transaction)
  }
  /// Calls the blocking `commit` or `commitLater`, which suits spaces that never apply backpressure.
  public func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    isAwaited ? try commit(transaction) : try commitLater(transaction)
  }
  /// Returns immediately, because the default `tryCommit` never throws `.wouldBlock`.
  public func waitForRoom(for transaction: borrowing MiniTransaction) throws(VolumeError) {}
  /// Waits, and calls `body` on this thread.
  public func whenDurable(_ lsn: LSN, mayFlush: Bool, _ body: @escaping @Sendable (VolumeError?) -> Void) {
    do throws(VolumeError) { try waitUntilDurable(lsn) } catch { return body(error) }
    body(nil)
  }
  /// Does nothing.
  public func cut(_ object: ObjectID, to end: UInt64) {}
}

extension Volume: WritablePageSpace {
  /// Reads the latest version of a page.
  public func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try read(page, at: nil, into: buffer)
  }
}

extension VolumeReaderHost: PageSpace {
  /// False, because the pages change as the reader follows the writer.
  public var isStill: Bool { false }
  /// Reads a page at the applied VDL.
  public func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try read(page, at: nil, into: buffer)
  }
}
