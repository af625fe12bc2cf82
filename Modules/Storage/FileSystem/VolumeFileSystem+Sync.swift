public import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

// Changes are committed to the volume when they are made, so a sync mostly waits for their LSN to become durable. The
// exception is timestamps, which many operations update only in memory, and which a sync must commit first.
extension VolumeFileSystem {
  /// The scope of a sync.
  public enum SyncKind: Sendable {
    /// Everything except in-memory timestamps, like `fdatasync`.
    case data
    /// Everything including timestamps, like `fsync`.
    case all
  }

  /// Blocks until every change of the file, and everything before it in the log, is durable.
  ///
  /// - Throws: `.volume` if another writer has fenced the volume, in which case the last changes may or may not
  ///   persist.
  public func sync(_ file: OpenFile, _ kind: SyncKind = .all) throws(FileSystemError) {
    guard let live = try beginSync(file, kind) else { return }
    try wait(live.state.withLock { $0.last }, "sync", live.inode)
  }
  /// Starts a sync of a file, and calls `body`, which must not block, once when it completes.
  ///
  /// - Throws: An error that occurs before the wait begins, in which case `body` is not called.
  public func sync(
    _ file: OpenFile, _ kind: SyncKind = .all, then body: @escaping @Sendable (FileSystemError?) -> Void
  ) throws(FileSystemError) {
    guard let live = try beginSync(file, kind) else { return body(nil) }
    whenDurable(live.state.withLock { $0.last }, "sync", live.inode, body)
  }
  /// Writes the timestamps if `kind` requires it; returns the inode, or nil if the file system is read-only.
  private func beginSync(_ file: OpenFile, _ kind: SyncKind) throws(FileSystemError) -> LiveInode? {
    let live = try file.check("sync", self)
    guard target != nil else { return nil }
    if kind == .all, live.state.withLock({ $0.hasDirtyTimes }) {
      try change("sync") { core throws(FileSystemError) in
        try live.order.withLock { _ throws(FileSystemError) in
          if core.live[live.inode] === live, try core.stageTimesTogether(live) { try core.finish() }
        }
      }
    }
    return live
  }
  /// Blocks until every change of an inode, such as the entries of a directory, is durable.
  public func sync(_ inode: InodeNumber) throws(FileSystemError) {
    guard target != nil else { return }
    try wait(try writeTimes(of: inode), "sync", inode)
  }
  /// Starts a sync of an inode; unless it throws, it calls `body`, which must not block, once on completion.
  public func sync(
    _ inode: InodeNumber, then body: @escaping @Sendable (FileSystemError?) -> Void
  ) throws(FileSystemError) {
    guard target != nil else { return body(nil) }
    whenDurable(try writeTimes(of: inode), "sync", inode, body)
  }
  /// Writes an inode's timestamps, and returns the LSN of its last change.
  ///
  /// If the inode is not in memory, the result is an upper bound on that LSN.
  private func writeTimes(of inode: InodeNumber) throws(FileSystemError) -> LSN {
    try change("sync") { core throws(FileSystemError) -> LSN in
      _ = try core.attributes(inode)
      if let live = core.live[inode], try core.stageTimesTogether(live) { try core.finish() }
      return core.live[inode].map { live in live.state.withLock { $0.last } } ?? core.lastEvicted
    }
  }
  /// Blocks until all completed operations are durable, including their timestamps.
  public func syncAll() throws(FileSystemError) {
    guard target != nil else { return }
    try wait(try writeAllTimes(), "syncAll", nil)
  }
  /// Starts a sync of the whole file system; unless it throws, it calls `body`, which must not block, once on
  /// completion.
  public func syncAll(then body: @escaping @Sendable (FileSystemError?) -> Void) throws(FileSystemError) {
    guard target != nil else { return body(nil) }
    whenDurable(try writeAllTimes(), "syncAll", nil, body)
  }
  /// Writes all in-memory timestamps, and returns the LSN of the file system's last change.
  private func writeAllTimes() throws(FileSystemError) -> LSN {
    let last = try change("syncAll") { core throws(FileSystemError) -> LSN in
      // The inodes are written in batches, because the size of a mini-transaction is limited.
      let inodes = core.live.keys.sorted()
      for first in stride(from: 0, to: inodes.count, by: FileSystemCore.closedMax) {
        try core.writeTimes(of: Array(inodes[first..<min(first + FileSystemCore.closedMax, inodes.count)]))
      }
      return core.lastCommit
    }
    // Writes that change only data pages bypass `core`, and record their LSN in `lastDirect` instead.
    return max(last, LSN(lastDirect.load(ordering: .relaxed)))
  }
  /// Returns the LSN of the last change of an open file, for which `sync` waits.
  public func lastChange(of file: OpenFile) throws(FileSystemError) -> LSN {
    try file.check("lastChange", self).state.withLock { $0.last }
  }
  private func whenDurable(
    _ lsn: LSN, _ operation: StaticString, _ inode: InodeNumber?,
    _ body: @escaping @Sendable (FileSystemError?) -> Void
  ) {
    guard let target, lsn > .zero else { return body(nil) }
    target.whenDurable(lsn, mayFlush: true) { error in
      body(error.map { FileSystemError($0, operation: operation, inode: inode) })
    }
  }
  private func wait(_ lsn: LSN, _ operation: StaticString, _ inode: InodeNumber?) throws(FileSystemError) {
    guard let target, lsn > .zero else { return }
    do throws(VolumeError) { try target.waitUntilDurable(lsn) } catch {
      throw FileSystemError(error, operation: operation, inode: inode)
    }
  }

  // MARK: Statistics

  /// The sizes and counters of a file system.
  package struct Statistics: Sendable, Hashable {
    /// The page size in bytes.
    package var pageSize: Int
    /// The count of allocated or reserved inode numbers, which is an upper bound on the files ever created.
    package var inodesReserved: UInt64
    /// The number of metadata pages in use.
    package var treePages: UInt64
    /// The number of metadata pages on the free list.
    package var freeTreePages: UInt64
    /// The height of the metadata tree.
    package var treeLevels: Int
    /// The number of metadata pages in the cache.
    package var cachedTreePages: Int
    /// The number of inodes in memory.
    package var inodesInMemory: Int
    /// The number of metadata pages that have been read from the volume.
    package var treePagesRead: UInt64
  }
  /// The current statistics, for example for `statfs`, which are computed without reading any page.
  package var statistics: Statistics {
    core.withLock { core in
      let s = core.tree.superblock
      return Statistics(
        pageSize: pageSize, inodesReserved: s.inodesReserved - 1, treePages: s.pageCount - 1 - s.freeCount,
        freeTreePages: s.freeCount, treeLevels: s.level + 1, cachedTreePages: core.tree.cache.count,
        inodesInMemory: core.live.count, treePagesRead: core.tree.readCount)
    }
  }
}
