import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// The in-memory state of an inode that is open or has *unwritten* timestamps, which are newer than the stored ones.
///
/// The lock order is the file system's lock, `order`, and then `state`. The file's size and data object change only
/// under both the file system's lock and `order`, whereas the timestamps and `last` may change under `order` alone.
/// `state` is held only briefly, so that reads of data do not wait for writes.
final class LiveInode: Sendable {
  struct State: Sendable {
    var attributes: FileAttributes
    var opens = 0
    /// Whether the timestamps are newer than those on the volume.
    var hasDirtyTimes = false
    /// Whether the inode is queued in `TimestampQueue`.
    var isListed = false
    /// The LSN of the last change of the data or attributes.
    var last = LSN.zero
    /// A sequence lock counter, which `cut` increments before and after it removes pages, so that reads can retry.
    var cuts: UInt64 = 0
    /// The number of calls of `settle`, which operations such as `write` and `truncate` make before they change the
    /// file.
    ///
    /// An engine's background work compares this number (through an `EngineLease`) to detect that another caller has
    /// changed the file.
    var byteChanges: UInt64 = 0
  }
  let inode: InodeNumber
  /// The lock that serializes changes of the file; its value is a mini-transaction whose memory each change reuses.
  let order: Mutex<MiniTransaction>
  let state: Guarded<State>
  /// The queue to which the inode is added when it has unwritten timestamps.
  private let waiting: TimestampQueue

  init(_ attributes: FileAttributes, pageSize: Int, last: LSN = .zero, waiting: TimestampQueue) {
    inode = attributes.inode
    self.waiting = waiting
    order = Mutex(MiniTransaction(pageSize: pageSize))
    state = Guarded(State(attributes: attributes, last: last))
  }
  var attributes: FileAttributes { state.withLock { $0.attributes } }
  var isUnsettled: Bool { state.withLock { $0.attributes.isUnsettled } }

  /// Sets mtime and ctime to those of a committed change, even if that moves them backward.
  ///
  /// The previous timestamps can be later than the new ones if they were set explicitly or the clock was set back. The
  /// caller must hold `order`, so that the time of an older change cannot replace that of a newer one.
  func setTimes(from written: FileAttributes) {
    state.withLock { state in
      state.attributes.modified = written.modified
      state.attributes.changed = written.changed
    }
  }
  /// Adopts the attributes that were committed at `lsn`, but keeps any newer in-memory timestamps.
  func applied(_ written: FileAttributes, at lsn: LSN) {
    state.withLock { state in
      let now = state.attributes
      state.attributes = written
      state.last = max(state.last, lsn)
      state.hasDirtyTimes = now.modified > written.modified || now.changed > written.changed
      state.attributes.modified = max(now.modified, written.modified)
      state.attributes.changed = max(now.changed, written.changed)
    }
  }
  /// Records a change of the data whose timestamps will be written later.
  func touched(_ time: Int64, at lsn: LSN) {
    state.withLock { state in
      state.attributes.modified = time
      state.attributes.changed = time
      state.hasDirtyTimes = true
      state.last = max(state.last, lsn)
      list(&state)
    }
  }
  /// Queues the inode again after its timestamps could not be written.
  func listAgain() { state.withLock { if $0.hasDirtyTimes { list(&$0) } } }
  private func list(_ state: inout State) {
    guard !state.isListed else { return }
    state.isListed = true
    waiting.add(inode)
  }
  /// Runs a change that removes pages, and makes concurrent reads retry.
  func cut<T>(_ body: () throws(FileSystemError) -> T) throws(FileSystemError) -> T {
    state.withLock { $0.cuts += 1 }
    defer { state.withLock { $0.cuts += 1 } }
    return try body()
  }
}

/// A handle to an open file, directory or symbolic link.
///
/// A file's data remains available while it is open, even after its last link is removed. The handle is closed by
/// `VolumeFileSystem.close` or when it is deallocated.
public final class OpenFile: Sendable {
  /// The inode that is open.
  public let inode: InodeNumber
  let live: LiveInode
  let fileSystem: VolumeFileSystem
  private let isClosed = Atomic<Bool>(false)

  init(_ live: LiveInode, of fileSystem: VolumeFileSystem) {
    inode = live.inode
    self.live = live
    self.fileSystem = fileSystem
  }
  deinit {
    // There is no caller to report an error to. On failure, only unwritten timestamps are lost, and the deletion of an
    // unlinked file is left to the next mount.
    if markClosed() { try? fileSystem.release(live) }
  }
  /// Marks the handle as closed, and returns true only for the first call.
  func markClosed() -> Bool { !isClosed.exchange(true, ordering: .acquiringAndReleasing) }
  /// Returns the inode, or throws if the handle is closed or belongs to another file system.
  func check(_ operation: StaticString, _ fileSystem: VolumeFileSystem) throws(FileSystemError) -> LiveInode {
    guard !isClosed.load(ordering: .acquiring), fileSystem === self.fileSystem else {
      throw FileSystemError(.badHandle, operation: operation, inode: inode)
    }
    return live
  }
}
