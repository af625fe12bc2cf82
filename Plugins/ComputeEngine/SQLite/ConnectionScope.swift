import BorealisCore
import BorealisVolume

/// The kind of access that a connection declares before it runs a statement.
package enum SQLiteIntent: Int32, Sendable {
  /// The default for programs that are unaware of Borealis: reads see the VDL, and COMMIT waits for durability.
  case undeclared = 0
  /// The connection only reads, at the VDL.
  case read = 1
  /// The connection reads the latest version under the file's write lock, and COMMIT does not wait for durability.
  ///
  /// The file control `SQLiteFileControl.owed` reports the LSN on which the connection's results depend. The caller
  /// must not acknowledge the commit or expose any result until `SQLiteVFS.waitUntilDurable` has returned for that LSN.
  case write = 2
}

/// The snapshot and commit state that all attached databases of one connection share.
///
/// A `Snapshot` is an open read point of the volume. Each database file has a `DatabaseHandle`, which stages the pages
/// that a transaction writes until the commit submits them to the volume.
final class ConnectionScope: @unchecked Sendable {
  // @unchecked: only its connection uses the object, and calls on a connection are serialized.

  var intent = SQLiteIntent.undeclared
  /// Whether the caller waits for `owed` itself, so that COMMIT can return before the transaction is durable.
  ///
  /// `SQLiteSession` sets this only for the duration of its own calls to SQLite. Other code can call SQLite directly
  /// through `SQLiteSession.handle`, and such code does not wait for `owed`. Declaring the intent `.write` with a file
  /// control also sets this property.
  var isOwedWaitedFor = false
  /// How long a connection with the intent `.write` waits for the write lock.
  var lockTimeoutMilliseconds: UInt64 = 5000
  /// The LSN that must be durable before results are returned.
  var owed = LSN.zero
  /// Whether the current statement has submitted a transaction.
  ///
  /// The statement may still report an error, as `INSERT OR FAIL` does after it has committed the preceding rows.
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
  /// On a reader, the latest snapshot, which connections share until the VDL advances.
  private let shared: SharedSnapshot?

  init(_ origin: PageOrigin, _ registry: SnapshotRegistry, _ shared: SharedSnapshot?) {
    self.origin = origin
    self.registry = registry
    self.shared = shared
  }
  func add(_ handle: DatabaseHandle) { handles.append(handle) }
  func remove(_ handle: DatabaseHandle) { handles.removeAll { $0 === handle } }

  /// Returns the snapshot that all files of the connection share, from the first lock to the last unlock.
  ///
  /// If the connection holds the write lock of every file that it has locked so far, no other connection can change
  /// those files, so this call can safely advance the snapshot. Without that, a connection that has waited for the
  /// write lock of a further file would not see the commit of the lock's previous holder.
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
  /// Advances the snapshot if that has no visible effect, so that its read point does not expire during a long commit.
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

  /// Moves the largest set of staged pages to a temporary file, if all sets together take at least `bytes` of memory.
  func spillToFit(within bytes: Int) throws(VolumeError) {
    guard handles.reduce(0, { $0 + $1.staging.bytes }) >= bytes else { return }
    try handles.max { $0.staging.bytes < $1.staging.bytes }?.staging.spill()
  }

  // MARK: Commits of several files

  /// Whether a file has passed the first phase of SQLite's two-phase commit, and has not yet reached the second.
  var isCommitIncomplete: Bool { handles.contains { $0.isPrepared && !$0.isFinal } }
  /// Abandons the current commit, and invalidates the handles of the files that SQLite already considers committed.
  ///
  /// Those files' pages were waiting to be submitted together with the other files' pages, and now never will be.
  func abandonCommit() {
    for handle in handles where handle.isFinal { handle.abandon() }
  }
}
