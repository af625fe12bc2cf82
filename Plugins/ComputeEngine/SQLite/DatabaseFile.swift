import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// A database file as all connections of a writer share it: who may write, and what it was at each LSN in use.
final class DatabaseFile: Sendable {
  /// The file as one commit left it, or one step of its upkeep.
  struct Version: Sendable {
    var lsn: LSN
    /// The last commit: a step of upkeep moves pages, and changes none.
    var changed: LSN
    var view: FileLayout
    /// Bytes 24...39 of the first page: what SQLite looks at to see whether others have written.
    var stamp: Stamp?
  }
  /// Sixteen bytes of the database header.
  struct Stamp: Sendable, Equatable {
    static let offset = 24
    static let count = 16
    var bytes: (UInt64, UInt64)
    /// Pages on the freelist.
    var freePages: UInt32 {
      withUnsafeBytes(of: bytes.1) { UInt32(bigEndian: $0.load(fromByteOffset: 4, as: UInt32.self)) }
    }
    static func == (a: Stamp, b: Stamp) -> Bool { a.bytes == b.bytes }
  }
  private struct Waiter: Sendable {
    let owner: UInt64
    let signal: ThreadSignal
  }
  /// A commit that is being submitted.
  private struct Submission: Sendable {
    /// Its LSN, which nobody knows yet, is above this.
    var floor: LSN
    /// Readers wait for its end until then.
    var deadline: Instant
  }
  private struct State: Sendable {
    /// The handle that may write; 0: nobody.
    var owner: UInt64 = 0
    var queue: [Waiter] = []
    /// Oldest first; never empty.
    var versions: [Version]
    var handles = 0
    /// Threads of upkeep, which may outlast the handles.
    var upkeeps = 0
    var submission: Submission?
    /// Pages on the freelist, as far as that is known.
    var freePages: UInt32 = 0
  }
  /// To submit a commit takes microseconds where the volume has room.
  private static let submissionMilliseconds: UInt64 = 1
  /// A step of upkeep takes milliseconds, and is waited for so long also by those who would wait for no transaction.
  private static let upkeepMilliseconds: UInt64 = 5000

  /// The file, held open.
  let file: OpenFile
  /// Valid for as long as nobody but SQLite changes the file.
  let lease: EngineLease
  let upkeep: Upkeep
  private let state: Mutex<State>
  private let turn = ThreadSignal()

  init(_ file: OpenFile, view: FileLayout, lsn: LSN, upkeep: Upkeep) {
    (self.file, lease, self.upkeep) = (file, EngineLease(file), upkeep)
    state = Mutex(State(versions: [Version(lsn: lsn, changed: lsn, view: view, stamp: nil)]))
  }

  // MARK: Who writes

  /// Becomes the one writer, where no other connection is.
  func tryAcquire(_ handle: UInt64) -> Bool { acquire(handle, timeoutMilliseconds: 0) }
  /// Becomes the one writer, in the order of asking; false where the time was over before.
  func acquire(_ handle: UInt64, timeoutMilliseconds: UInt64) -> Bool {
    var timeout = timeoutMilliseconds
    var isOwner = false
    let signal: ThreadSignal? = state.withLock { state in
      if state.owner == 0 {
        state.owner = handle
        isOwner = true
        return nil
      }
      if state.owner == Upkeep.owner, state.queue.isEmpty { timeout = max(timeout, DatabaseFile.upkeepMilliseconds) }
      guard timeout > 0 else { return nil }
      let waiter = Waiter(owner: handle, signal: ThreadSignal())
      state.queue.append(waiter)
      return waiter.signal
    }
    guard let signal else { return isOwner }
    signal.wait(milliseconds: timeout)
    return state.withLock { state in
      if state.owner == handle { return true }
      state.queue.removeAll { $0.owner == handle }
      return false
    }
  }
  /// Lets the next one write.
  func release(_ handle: UInt64) {
    let next: ThreadSignal? = state.withLock { state in
      guard state.owner == handle else { return nil }
      guard !state.queue.isEmpty else {
        state.owner = 0
        return nil
      }
      let next = state.queue.removeFirst()
      state.owner = next.owner
      return next.signal
    }
    next?.raise()
  }
  /// Whether somebody may write.
  var isReserved: Bool { state.withLock { $0.owner != 0 } }

  // MARK: Versions

  /// The file as the last commit left it.
  var head: Version { state.withLock { state in state.versions[state.versions.count - 1] } }
  /// The file as it was at a snapshot; before its first version it was empty.
  ///
  /// A commit that is being submitted may belong to the snapshot: its end is waited for. But where the volume has no
  /// room, that takes until the transactions of others are durable, and the volume itself is asked instead.
  func version(at snapshot: Snapshot) throws(FileSystemError) -> Version {
    let lsn = snapshot.lsn
    while true {
      let (known, deadline) = state.withLock { state -> (Version, Instant?) in
        let known = state.versions.last { $0.lsn <= lsn }
        return (
          known ?? Version(lsn: .zero, changed: .zero, view: .empty, stamp: nil),
          state.submission.flatMap { lsn > $0.floor ? $0.deadline : nil }
        )
      }
      guard let deadline else { return known }
      if !turn.wait(until: deadline) {
        return Version(lsn: lsn, changed: lsn, view: try snapshot.file(file.inode), stamp: nil)
      }
    }
  }
  /// A commit is about to be submitted, and will have an LSN above `floor`; ends with `endCommit`.
  func beginCommit(above floor: LSN, at now: Instant) {
    let deadline = now.advanced(byMilliseconds: DatabaseFile.submissionMilliseconds)
    state.withLock { $0.submission = Submission(floor: floor, deadline: deadline) }
  }
  /// The commit was entered, or has failed.
  func endCommit() {
    state.withLock { $0.submission = nil }
    turn.raise()
  }
  /// Enters a commit; versions that no snapshot from `lowest` on can see are forgotten.
  func committed(_ version: Version, lowest: LSN) {
    state.withLock { state in
      state.versions.append(version)
      state.freePages = version.stamp?.freePages ?? state.freePages
      var first = 0
      while first + 1 < state.versions.count, state.versions[first + 1].lsn <= lowest { first += 1 }
      if first > 0 { state.versions.removeFirst(first) }
    }
  }

  /// Notes what the header says of the freelist, unless a commit has told.
  func noteFreePages(_ count: UInt32) {
    state.withLock { if $0.versions.last?.stamp == nil { $0.freePages = count } }
  }
  /// Bytes of the file, and those of them that are on its freelist.
  var space: (bytes: UInt64, free: UInt64) {
    let pageSize = UInt64(upkeep.pageSize)
    return state.withLock { ($0.versions[$0.versions.count - 1].view.size, UInt64($0.freePages) * pageSize) }
  }

  // MARK: Users

  /// Who uses a file.
  enum User { case handle, upkeep }

  func opened(by user: User) { state.withLock { if user == .handle { $0.handles += 1 } else { $0.upkeeps += 1 } } }
  /// Whether nobody uses it any more.
  func closed(by user: User) -> Bool {
    state.withLock { state in
      if user == .handle { state.handles -= 1 } else { state.upkeeps -= 1 }
      return state.handles + state.upkeeps == 0
    }
  }
  /// Whether only its upkeep still has it, and somebody has changed the file since.
  var isOutdated: Bool { state.withLock { $0.handles == 0 } && !lease.isValid }
}
