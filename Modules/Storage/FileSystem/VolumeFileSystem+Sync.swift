public import BorealisCore
import BorealisVolume
import Synchronization

extension VolumeFileSystem {
  /// What a sync makes durable.
  public enum SyncKind: Sendable {
    /// Data, size, and everything else that was written: all but times that are only in memory (as `fdatasync`).
    case data
    /// Times too (as `fsync`).
    case all
  }

  /// Blocks until every change of the file, and everything before it, is durable.
  ///
  /// - Throws: `.volume` where the volume was taken over: whether the last changes are kept is unknown.
  public func sync(_ file: OpenFile, _ kind: SyncKind = .all) throws(FileSystemError) {
    guard let live = try beginSync(file, kind) else { return }
    try wait(live.state.withLock { $0.last }, "sync", live.inode)
  }
  /// `sync` that does not wait for others: has `body`, which must not block, called once at its end.
  ///
  /// - Throws: what is known at once; `body` is not called then.
  public func sync(
    _ file: OpenFile, _ kind: SyncKind = .all, then body: @escaping @Sendable (FileSystemError?) -> Void
  ) throws(FileSystemError) {
    guard let live = try beginSync(file, kind) else { return body(nil) }
    whenDurable(live.state.withLock { $0.last }, "sync", live.inode, body)
  }
  /// Writes times where they are to be durable too; nil where nothing ever is to be made so.
  private func beginSync(_ file: OpenFile, _ kind: SyncKind) throws(FileSystemError) -> LiveInode? {
    let live = try file.check("sync", self)
    guard target != nil else { return nil }
    if kind == .all, live.state.withLock({ $0.arePending }) {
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
  /// `sync` of an inode that does not wait for others: as that of a file.
  public func sync(
    _ inode: InodeNumber, then body: @escaping @Sendable (FileSystemError?) -> Void
  ) throws(FileSystemError) {
    guard target != nil else { return body(nil) }
    whenDurable(try writeTimes(of: inode), "sync", inode, body)
  }
  /// Writes an inode's times; the LSN of its last change.
  private func writeTimes(of inode: InodeNumber) throws(FileSystemError) -> LSN {
    try change("sync") { core throws(FileSystemError) -> LSN in
      _ = try core.attributes(inode)
      if let live = core.live[inode], try core.stageTimesTogether(live) { try core.finish() }
      return core.live[inode].map { live in live.state.withLock { $0.last } } ?? core.lastForgotten
    }
  }
  /// Blocks until everything that was done is durable, times included.
  public func syncAll() throws(FileSystemError) {
    guard target != nil else { return }
    try wait(try writeAllTimes(), "syncAll", nil)
  }
  /// `syncAll` that does not wait for others: as `sync` of a file.
  public func syncAll(then body: @escaping @Sendable (FileSystemError?) -> Void) throws(FileSystemError) {
    guard target != nil else { return body(nil) }
    whenDurable(try writeAllTimes(), "syncAll", nil, body)
  }
  /// Writes all times; the LSN of the last change.
  private func writeAllTimes() throws(FileSystemError) -> LSN {
    let last = try change("syncAll") { core throws(FileSystemError) -> LSN in
      // In order of number, and not all at once: a mini-transaction has a limit.
      let inodes = core.live.keys.sorted()
      for first in stride(from: 0, to: inodes.count, by: FileSystemCore.quietMax) {
        try core.writeTimes(of: Array(inodes[first..<min(first + FileSystemCore.quietMax, inodes.count)]))
      }
      return core.lastCommit
    }
    return max(last, LSN(lastDirect.load(ordering: .relaxed)))
  }
  /// The LSN of the last change of an open file: what `sync` waits for.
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

  // MARK: Numbers

  /// What `statistics` tells.
  public struct Statistics: Sendable, Hashable {
    /// Bytes of a page, the unit of everything.
    public var pageSize: Int
    /// Inode numbers that were given out, or reserved: an upper bound of files that were ever made.
    public var inodesReserved: UInt64
    /// Pages of metadata in use.
    public var treePages: UInt64
    /// Pages of metadata that were used and are free.
    public var freeTreePages: UInt64
    /// Levels of the tree.
    public var treeLevels: Int
    /// Pages of metadata in memory.
    public var cachedTreePages: Int
    /// Inodes in memory.
    public var inodesInMemory: Int
    /// Pages of metadata that were read from the volume.
    public var treePagesRead: UInt64
  }
  /// Numbers of the file system, as for `statfs`; costs no read.
  public var statistics: Statistics {
    core.withLock { core in
      let s = core.tree.superblock
      return Statistics(
        pageSize: pageSize, inodesReserved: s.inodesReserved - 1, treePages: s.pageCount - 1 - s.freeCount,
        freeTreePages: s.freeCount, treeLevels: s.level + 1, cachedTreePages: core.tree.cache.count,
        inodesInMemory: core.live.count, treePagesRead: core.tree.readCount)
    }
  }
}
