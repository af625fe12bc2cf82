import BorealisCore
import BorealisVolume
import Synchronization

/// An inode in memory: all that are open, and directories whose times are not written yet.
///
/// Locks, in this order: the file system's, `order`, `state`. Size and object change only under the first two; times
/// and `last` under `order` alone. `state` is held for an instant, so that reads of data wait for nobody.
final class LiveInode: Sendable {
  struct State: Sendable {
    var attributes: FileAttributes
    var opens = 0
    /// Times are newer than on the volume.
    var arePending = false
    /// It stands in the list of those that wait for that.
    var isListed = false
    /// The last change of data or attributes.
    var last = LSN.zero
    /// Odd while pages that readers may be reading are taken away; counts up.
    var cuts: UInt64 = 0
    /// Changes by bytes that were begun: those of anybody but an engine.
    var byteChanges: UInt64 = 0
  }
  let inode: InodeNumber
  /// Held by whoever changes the file; its mini-transaction is used again and again.
  let order: Mutex<MiniTransaction>
  let state: Mutex<State>
  /// Where it enters itself when its times are to be written later.
  private let waiting: WaitingTimes

  init(_ attributes: FileAttributes, pageSize: Int, last: LSN = .zero, waiting: WaitingTimes) {
    inode = attributes.inode
    self.waiting = waiting
    order = Mutex(MiniTransaction(pageSize: pageSize))
    state = Mutex(State(attributes: attributes, last: last))
  }
  var attributes: FileAttributes { state.withLock { $0.attributes } }
  var isUnsettled: Bool { state.withLock { $0.attributes.isUnsettled } }

  /// Sets the times of a change of the data: they may be before those that somebody has set by hand, or that a clock
  /// has given before it was put back.
  ///
  /// Under `order`; else they could be those of an older change.
  func setTimes(_ time: Int64) {
    state.withLock { state in
      state.attributes.modified = time
      state.attributes.changed = time
    }
  }
  /// Takes over attributes that were written at `lsn`.
  func applied(_ written: FileAttributes, at lsn: LSN) {
    state.withLock { state in
      let now = state.attributes
      state.attributes = written
      state.last = max(state.last, lsn)
      state.arePending = now.modified > written.modified || now.changed > written.changed
      state.attributes.modified = max(now.modified, written.modified)
      state.attributes.changed = max(now.changed, written.changed)
    }
  }
  /// Notes a change of the data whose times are written later.
  func touched(_ time: Int64, at lsn: LSN) {
    state.withLock { state in
      state.attributes.modified = time
      state.attributes.changed = time
      state.arePending = true
      state.last = max(state.last, lsn)
      list(&state)
    }
  }
  /// Notes that its times could not be written after it was taken from the list.
  func listAgain() { state.withLock { if $0.arePending { list(&$0) } } }
  private func list(_ state: inout State) {
    guard !state.isListed else { return }
    state.isListed = true
    waiting.add(inode)
  }
  /// Surrounds a change that takes pages away.
  func cut<T>(_ body: () throws(FileSystemError) -> T) throws(FileSystemError) -> T {
    state.withLock { $0.cuts += 1 }
    defer { state.withLock { $0.cuts += 1 } }
    return try body()
  }
}

/// A file, directory or symbolic link held open: its data stays as long, even when its last name goes.
///
/// Closed by `VolumeFileSystem.close`, or with the object.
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
    // Nobody is there to hear of an error; times that could not be written are lost, an orphan goes at the next mount.
    if markClosed() { try? fileSystem.release(live) }
  }
  /// True for the first caller.
  func markClosed() -> Bool { !isClosed.exchange(true, ordering: .acquiringAndReleasing) }
  /// The inode, where this is still open and of that file system.
  func check(_ operation: StaticString, _ fileSystem: VolumeFileSystem) throws(FileSystemError) -> LiveInode {
    guard !isClosed.load(ordering: .acquiring), fileSystem === self.fileSystem else {
      throw FileSystemError(.badHandle, operation: operation, inode: inode)
    }
    return live
  }
}
