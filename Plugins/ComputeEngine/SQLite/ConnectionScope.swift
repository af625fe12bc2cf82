import BorealisCore
import BorealisVolume

/// What a connection means to do, told before a statement runs.
public enum SQLiteIntent: Int32, Sendable {
  /// Not told, as by any program that knows nothing of volumes: reads at VDL, waits for VDL at COMMIT.
  case undeclared = 0
  /// Reads only: at VDL.
  case read = 1
  /// Will write: reads the head under the file's write lock, and COMMIT does not wait.
  ///
  /// Whoever says so must not give anything out, neither that the commit is done nor what was read, before
  /// `SQLiteVFS.waitUntilDurable` has returned for what the file control `owed` says.
  case write = 2
}

/// What belongs to one connection, over all the files that it has attached.
///
/// SQLite calls on behalf of one connection from one thread at a time: no lock is needed.
final class ConnectionScope: @unchecked Sendable {
  // @unchecked: SQLite holds the connection's mutex whenever it calls, and nobody else has the object.

  var intent = SQLiteIntent.undeclared
  /// Whoever runs the statement under way waits for `owed` itself, so that COMMIT need not; all others are told when
  /// all is durable.
  ///
  /// A session says so for one call of SQLite only: what comes by its `handle` in between is of somebody who knows
  /// nothing of it.
  var isOwedWaitedFor = false
  /// How long a declared writer waits for the write lock.
  var lockTimeoutMilliseconds: UInt64 = 5000
  /// What must be durable before results are given out.
  var owed = LSN.zero
  /// The statement under way has submitted a transaction; it may fail all the same (`INSERT OR FAIL`).
  var hasSubmitted = false
  /// Why the last call failed.
  var lastError: (any Error)?
  var progress = StatementProgress()
  /// Set if the connection may use Parallel Query.
  var parallel: ParallelScans?
  let activity = ConnectionActivity()
  private(set) var handles: [DatabaseHandle] = []
  private(set) var snapshot: Snapshot?
  private var sharers = 0
  private let registry: SnapshotRegistry
  private let origin: PageOrigin
  /// The last snapshot of all, for a reader: the same one is used again while nothing new has come.
  private let shared: SharedSnapshot?

  init(_ origin: PageOrigin, _ registry: SnapshotRegistry, _ shared: SharedSnapshot?) {
    self.origin = origin
    self.registry = registry
    self.shared = shared
  }
  func add(_ handle: DatabaseHandle) { handles.append(handle) }
  func remove(_ handle: DatabaseHandle) { handles.removeAll { $0 === handle } }

  /// The moment that this connection sees: all its files at the same one, from the first lock to the last unlock.
  ///
  /// Files that are locked for writing stay as they are: while no others are locked, a later moment is theirs too, and
  /// is taken. At the old one, a connection that waits for another file's writer would never see what that commits.
  func enter() -> Snapshot {
    sharers += 1
    let old = snapshot
    if let old, handles.contains(where: { $0.snapshot != nil && !$0.holdsWriteLock }) { return old }
    let new = shared.map { $0.current(origin) } ?? registry.open(origin)
    snapshot = new
    if let old {
      for handle in handles where handle.snapshot != nil { handle.snapshot = new }
      registry.close(old)
    }
    return new
  }
  /// Takes a later moment where that changes nothing: a long commit would else outlast its own read point.
  func renewSnapshot() {
    _ = enter()
    leave()
  }
  func leave() {
    sharers -= 1
    guard sharers == 0, let last = snapshot else { return }
    snapshot = nil
    if shared == nil { registry.close(last) }
  }

  /// Has the file with the most staged pages in memory spill them, where all together have `bytes` or more.
  func makeRoom(within bytes: Int) throws(VolumeError) {
    guard handles.reduce(0, { $0 + $1.staging.bytes }) >= bytes else { return }
    try handles.max { $0.staging.bytes < $1.staging.bytes }?.staging.spill()
  }

  // MARK: Commits of several files

  /// Whether a file that takes part in the commit under way is yet to come.
  var isCommitIncomplete: Bool { handles.contains { $0.isPrepared && !$0.isFinal } }
  /// The commit under way cannot be completed: SQLite believes it done in the files that came first.
  func abandonCommit() {
    for handle in handles where handle.isFinal { handle.abandon() }
  }
}
