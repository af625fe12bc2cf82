import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// The write lock and recent versions of a database file, which all connections of the writer share.
///
/// Each connection accesses the file through a `DatabaseHandle`, and reads the version at its `Snapshot`, which is an
/// open read point. `FileMaintenance` also takes the write lock, to move and free pages in the background.
final class DatabaseFile: Sendable {
  /// The state of the file after a commit or a `FileMaintenance` step.
  struct Version: Sendable {
    var lsn: LSN
    /// The LSN of the last commit.
    ///
    /// A `FileMaintenance` step does not advance this LSN, because such a step only moves pages.
    var changed: LSN
    var layout: FileLayout
    /// Bytes 24...39 of the header, with which SQLite detects changes by other connections.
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
  /// A commit that is being passed to the volume's writer, and whose version is not recorded yet.
  private struct Submission: Sendable {
    /// An exclusive lower bound on the commit's LSN, which is not assigned yet.
    var floor: LSN
    /// The time until which reading connections wait for the submission.
    var deadline: Instant
  }
  private struct State: Sendable {
    /// The holder of the write lock: the ID of a handle, `FileMaintenance.owner`, or 0 if the lock is free.
    var owner: UInt64 = 0
    var queue: [Waiter] = []
    /// Oldest first; never empty.
    var versions: [Version]
    var handles = 0
    /// The number of `FileMaintenance` threads, which may outlive the handles.
    var maintenanceThreads = 0
    var submission: Submission?
    /// Pages on the freelist, as far as that is known.
    var freePages: UInt32 = 0
  }
  /// The longest time that reading connections wait for a submission.
  ///
  /// Without backpressure, a submission takes only microseconds.
  private static let submissionMilliseconds: UInt64 = 1
  /// The minimum lock timeout of the first connection that waits while `FileMaintenance` holds the write lock.
  ///
  /// It applies even without a busy timeout, because background work must not cause `SQLITE_BUSY`. `FileMaintenance`
  /// normally holds the lock for only milliseconds.
  private static let maintenanceMilliseconds: UInt64 = 5000
  /// The interval at which a connection that waits for the write lock checks whether its call has been cancelled.
  private static let cancellationMilliseconds: UInt64 = 50

  /// The file, held open.
  let file: OpenFile
  /// A token that becomes invalid if anything other than SQLite changes the file.
  let lease: EngineLease
  let maintenance: FileMaintenance
  private let state: Mutex<State>
  private let commitSignal = ThreadSignal()

  init(_ file: OpenFile, layout: FileLayout, lsn: LSN, maintenance: FileMaintenance) {
    (self.file, lease, self.maintenance) = (file, EngineLease(file), maintenance)
    state = Mutex(State(versions: [Version(lsn: lsn, changed: lsn, layout: layout, stamp: nil)]))
  }

  // MARK: Write lock

  /// Acquires the write lock unless another connection holds or awaits it; the call may wait for `FileMaintenance`.
  func tryAcquire(_ handle: UInt64) -> Bool { acquire(handle, timeoutMilliseconds: 0) }
  /// Acquires the write lock in FIFO order, or returns false on a timeout or if the call is cancelled.
  func acquire(_ handle: UInt64, timeoutMilliseconds: UInt64) -> Bool {
    var timeout = timeoutMilliseconds
    var isOwner = false
    let signal: ThreadSignal? = state.withLock { state in
      if state.owner == 0 {
        state.owner = handle
        isOwner = true
        return nil
      }
      if state.owner == FileMaintenance.owner, state.queue.isEmpty {
        timeout = max(timeout, DatabaseFile.maintenanceMilliseconds)
      }
      guard timeout > 0 else { return nil }
      let waiter = Waiter(owner: handle, signal: ThreadSignal())
      state.queue.append(waiter)
      return waiter.signal
    }
    guard let signal else { return isOwner }
    let end: Instant = SystemClock.now.advanced(byMilliseconds: timeout)
    while SystemClock.now < end, !Interruption.isCancelled {
      if signal.wait(until: min(end, SystemClock.now.advanced(byMilliseconds: Self.cancellationMilliseconds))) { break }
    }
    return state.withLock { state in
      if state.owner == handle { return true }
      state.queue.removeAll { $0.owner == handle }
      return false
    }
  }
  /// Releases the write lock and passes it to the first waiter.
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
  /// Whether the write lock is held.
  var isReserved: Bool { state.withLock { $0.owner != 0 } }

  // MARK: Versions

  /// The latest version, which may not be durable yet.
  var head: Version { state.withLock { state in state.versions[state.versions.count - 1] } }
  /// Returns the version that a snapshot sees, or an empty file if the snapshot is older than all recorded versions.
  ///
  /// A commit that is being submitted may belong to the snapshot, so this waits briefly for its version to be recorded.
  /// The wait can time out, because under backpressure a submission lasts until other transactions are durable. The
  /// `FileLayout` at the snapshot is then read from the volume.
  func version(at snapshot: Snapshot) throws(FileSystemError) -> Version {
    let lsn = snapshot.lsn
    while true {
      let (known, deadline) = state.withLock { state -> (Version, Instant?) in
        let known = state.versions.last { $0.lsn <= lsn }
        return (
          known ?? Version(lsn: .zero, changed: .zero, layout: .empty, stamp: nil),
          state.submission.flatMap { lsn > $0.floor ? $0.deadline : nil }
        )
      }
      guard let deadline else { return known }
      if !commitSignal.wait(until: deadline) {
        return Version(lsn: lsn, changed: lsn, layout: try snapshot.file(file.inode), stamp: nil)
      }
    }
  }
  /// Announces a submission whose LSN will be above `floor`.
  ///
  /// The caller must then call `endCommit`.
  func beginCommit(above floor: LSN, at now: Instant) {
    let deadline = now.advanced(byMilliseconds: DatabaseFile.submissionMilliseconds)
    state.withLock { $0.submission = Submission(floor: floor, deadline: deadline) }
  }
  /// Wakes the connections that wait in `version(at:)`, after the commit was recorded or has failed.
  func endCommit() {
    state.withLock { $0.submission = nil }
    commitSignal.raise()
  }
  /// Records a version, and drops those that no snapshot at or above `lowest` can see.
  func committed(_ version: Version, lowest: LSN) {
    state.withLock { state in
      state.versions.append(version)
      state.freePages = version.stamp?.freePages ?? state.freePages
      var first = 0
      while first + 1 < state.versions.count, state.versions[first + 1].lsn <= lowest { first += 1 }
      if first > 0 { state.versions.removeFirst(first) }
    }
  }

  /// Records the header's free page count, unless the latest version's `stamp` has already supplied it.
  func noteFreePages(_ count: UInt32) {
    state.withLock { if $0.versions.last?.stamp == nil { $0.freePages = count } }
  }
  /// Bytes of the file, and those of them that are on its freelist.
  var space: (bytes: UInt64, free: UInt64) {
    let pageSize = UInt64(maintenance.pageSize)
    return state.withLock { ($0.versions[$0.versions.count - 1].layout.size, UInt64($0.freePages) * pageSize) }
  }

  // MARK: Users

  enum User { case handle, maintenance }

  func opened(by user: User) {
    state.withLock { if user == .handle { $0.handles += 1 } else { $0.maintenanceThreads += 1 } }
  }
  /// Drops a reference, and returns whether it was the last one.
  func closed(by user: User) -> Bool {
    state.withLock { state in
      if user == .handle { state.handles -= 1 } else { state.maintenanceThreads -= 1 }
      return state.handles + state.maintenanceThreads == 0
    }
  }
  /// Whether no handle has the file open and it was changed outside SQLite.
  var isOutdated: Bool { state.withLock { $0.handles == 0 } && !lease.isValid }
}
