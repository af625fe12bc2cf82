import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

extension VolumeFileSystem {
  /// Opens an inode without writing to the volume.
  ///
  /// A file continues to exist, even if it is unlinked, until all its handles are closed.
  /// - Throws: `.notFound`.
  public func open(_ inode: InodeNumber) throws(FileSystemError) -> OpenFile {
    let live = try query("open") { core throws(FileSystemError) in
      // On a reader, the pages change with the writer's commits (`isStill` is false). There, the inode is not cached,
      // and every call reads its attributes again.
      guard core.tree.isStill else {
        return LiveInode(try core.attributes(inode), pageSize: self.pageSize, waiting: core.waiting)
      }
      return try core.retain(inode)
    }
    return OpenFile(live, of: self)
  }
  /// Closes a file; the last close writes its in-memory timestamps, or deletes the file if it has no link left.
  ///
  /// - Throws: `.badHandle` if it is already closed, or an error from those writes, in which case the handle is closed
  ///   nevertheless.
  public func close(_ file: OpenFile) throws(FileSystemError) {
    guard file.fileSystem === self, file.markClosed() else {
      throw FileSystemError(.badHandle, operation: "close", inode: file.inode)
    }
    try release(file.live)
  }
  func release(_ live: LiveInode) throws(FileSystemError) {
    // Without a `target`, the file system is read-only, so the last close only evicts the inode from memory.
    guard target != nil else {
      return core.withLock { core in
        if core.live[live.inode] === live, live.state.withLock({ $0.closed() }) == 0 { core.evict(live.inode) }
      }
    }
    // The number of handles is decremented outside `change`, which repeats its body if the volume applies backpressure.
    guard live.state.withLock({ $0.closed() }) == 0 else { return }
    try change("close") { core throws(FileSystemError) in try core.retire(live) }
  }
  /// Attributes of an open file, as its handle sees them.
  public func attributes(of file: OpenFile) throws(FileSystemError) -> FileAttributes {
    let live = try file.check("attributes", self)
    return space.isStill ? live.attributes : try attributes(of: live.inode)
  }
  /// Runs `body` with an inode held open.
  func withOpen<T>(
    _ inode: InodeNumber, _ body: (OpenFile) throws(FileSystemError) -> T
  ) throws(FileSystemError) -> T {
    let file = try open(inode)
    let result: T
    do throws(FileSystemError) { result = try body(file) } catch {
      // The caller needs the first error. The handle is closed even if this call fails.
      try? close(file)
      throw error
    }
    try close(file)
    return result
  }
}

extension LiveInode.State {
  /// Decrements the number of open handles, and returns the new value.
  mutating func closed() -> Int {
    precondition(opens > 0, "closed more often than opened")
    opens -= 1
    return opens
  }
}

extension FileSystemCore {
  mutating func retain(_ inode: InodeNumber) throws(FileSystemError) -> LiveInode {
    let live = ensureLive(try attributes(inode))
    if let at = closedInodes.firstIndex(of: inode) { closedInodes.remove(at: at) }
    live.state.withLock { $0.opens += 1 }
    return live
  }
  /// Writes an inode's timestamps or deletes an unlinked file after the last close, and evicts the inode from memory.
  ///
  /// It does nothing if the inode has since been reopened or evicted. A directory with unwritten timestamps stays in
  /// memory, in `closedInodes`, so that they are written later.
  mutating func retire(_ live: LiveInode) throws(FileSystemError) {
    let (opens, hasDirtyTimes) = live.state.withLock { ($0.opens, $0.hasDirtyTimes) }
    guard opens == 0, self.live[live.inode] === live, !closedInodes.contains(live.inode) else { return }
    let attributes = live.attributes
    let isDirectory = attributes.type == .directory
    if isDirectory, hasDirtyTimes {
      closedInodes.append(live.inode)
      return
    }
    do throws(FileSystemError) {
      if attributes.links == 0, !isDirectory {
        try tree.remove(TreeKey.orphan(live.inode))
        try erase(attributes)
        try finish()
      } else if try stageTimesTogether(live) {
        try finish()
      }
    } catch {
      if error.isBackpressure {
        // For an unlinked file, rethrow, so that `change` waits and retries the deletion. If only timestamps were to be
        // written, keep the inode in memory for a later operation, so that closing does not block.
        guard attributes.links > 0 else { throw error }
        tree.refused = nil
        closedInodes.append(live.inode)
        return
      }
      // The inode has no handle left, so it is evicted despite the error.
      evict(live.inode)
      throw error
    }
    evict(live.inode)
  }
}
