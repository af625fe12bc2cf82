import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisSQLite
import Synchronization

/// Maintains a database in the background: it merges shadow pages after a large commit, and discards free pages.
///
/// Each step holds the write lock and changes nothing that SQLite sees. The thread runs until its work is done, even
/// after the last connection closes. Work left by a crash or an error resumes when the database is next opened.
final class FileMaintenance: Sendable {
  private struct State {
    var isRunning = false
    /// Whether work was requested since the thread last checked.
    var isWanted = false
    /// The grace period for which maintenance waits, or nil if there is none.
    ///
    /// Transactions at earlier read points may still need the pages that a commit has replaced. The period ends when
    /// those transactions have finished, or after a timeout.
    var grace: ReaderGrace?
    /// The fewest free pages that the database has had since its free pages were last discarded.
    ///
    /// This estimates how many of the current free pages are already discarded.
    var leastFree: UInt32 = 0
    /// The database's page size in bytes, or 0 until its header was read.
    var pageSize = 0
    /// The record of the free pages that were already discarded, which is kept for the next maintenance thread.
    var sweep: FreePageSweep?
  }
  /// The owner ID with which this type takes the write lock of a `DatabaseFile`; no connection has this ID.
  static let owner = UInt64.max
  private static let pauseMilliseconds: UInt64 = 50

  private let state = Mutex(State())
  private let pause = ThreadSignal()

  /// The database's page size in bytes, or 0 if it is not known yet.
  var pageSize: Int { state.withLock { $0.pageSize } }

  /// Records the number of free pages, and returns whether they should be discarded.
  ///
  /// Discarding is due when the free pages in excess of `leastFree` amount to at least `bytes`.
  func isSweepDue(free: UInt32, pageSize: Int?, keeping bytes: Int) -> Bool {
    state.withLock { state in
      state.pageSize = pageSize ?? state.pageSize
      state.leastFree = min(state.leastFree, free)
      return free > state.leastFree && Int(free - state.leastFree) * state.pageSize >= bytes
    }
  }
  /// Schedules maintenance after the current grace period or, if there is none, after one for read points before `lsn`.
  func request(for file: DatabaseFile, after lsn: LSN, _ vfs: SQLiteVFS) {
    guard let files = vfs.fileSystem, case .writer(let volume) = vfs.origin else { return }
    let isRunning = state.withLock { state in
      defer { (state.isRunning, state.isWanted) = (true, true) }
      // Keep an existing grace period, so that continuous commits cannot postpone the work indefinitely.
      state.grace = state.grace ?? files.grace(after: lsn)
      return state.isRunning
    }
    guard !isRunning else { return }
    file.opened(by: .maintenance)
    _ = WorkerThread("sqlite upkeep") { [self, weak vfs] in
      do { try run(file, volume, files) { vfs } } catch {
        borealis_sqlite_log(SQLITE_WARNING, "the maintenance of a database has stopped: \(error)")
        state.withLock { $0.isRunning = false }
      }
      vfs?.release(file, by: .maintenance)
    }
  }

  private func run(_ file: DatabaseFile, _ volume: Volume, _ files: VolumeFileSystem, _ vfs: () -> SQLiteVFS?) throws {
    var sweep = state.withLock { $0.sweep } ?? FreePageSweep(volume, files)
    defer { state.withLock { $0.sweep = sweep } }
    while takeRequest() {
      while try files.attributes(of: file.file).isUnsettled {
        try step(file, volume, files, vfs) { try $0.settleStep(file) }
      }
      guard let list = try sweep.freelist(of: file.head), let kept = vfs()?.options.freeBytesKept else { continue }
      file.noteFreePages(list.count)
      guard isSweepDue(free: list.count, pageSize: list.pageSize, keeping: kept) else { continue }
      state.withLock { $0.leastFree = list.count }
      try sweep.begin(file.head)
      var hasMoreSteps = true
      while hasMoreSteps {
        try step(file, volume, files, vfs) { vfs in
          if try files.attributes(of: file.file).isUnsettled { return try vfs.settleStep(file) }
          if case .stepped(let lsn) = try sweep.step(file) { return lsn }
          hasMoreSteps = false
          return nil
        }
      }
    }
  }
  /// Consumes a pending request, or marks the thread as stopped and returns false.
  private func takeRequest() -> Bool {
    state.withLock { state in
      defer { state.isWanted = false }
      state.isRunning = state.isWanted
      if !state.isRunning { state.grace = nil }
      return state.isWanted
    }
  }

  /// Runs `body` under the write lock after the grace period, and waits until its changes are durable.
  private func step(
    _ file: DatabaseFile, _ volume: Volume, _ files: VolumeFileSystem, _ vfs: () -> SQLiteVFS?,
    _ body: (SQLiteVFS) throws -> LSN?
  ) throws {
    while true {
      guard !volume.hasEnded, !volume.isFenced, file.lease.isValid, vfs() != nil else {
        throw VolumeError(.closed, operation: "settle")
      }
      if !isGraceOver(files) {
        pause.wait(milliseconds: FileMaintenance.pauseMilliseconds)
      } else if file.acquire(FileMaintenance.owner, timeoutMilliseconds: 20 * FileMaintenance.pauseMilliseconds) {
        // The previous lock holder may have committed a large transaction, which starts a new grace period.
        if isGraceOver(files) { break }
        file.release(FileMaintenance.owner)
      }
    }
    let (start, commits) = (SystemClock.now, vfs()?.commits)
    let lsn = try {
      defer { file.release(FileMaintenance.owner) }
      return try vfs().flatMap(body)
    }()
    if let lsn { try volume.waitUntilDurable(lsn) }
    guard vfs()?.commits != commits else { return }
    // To leave time for the connections that are committing, pause three times as long as the step took, up to 100 ms.
    let now = SystemClock.now
    _ = pause.wait(until: now.advanced(byNanoseconds: min(3 * now.nanoseconds(since: start), 100_000_000)))
  }
  private func isGraceOver(_ files: VolumeFileSystem) -> Bool {
    state.withLock { state in
      if let grace = state.grace, files.isOver(grace) { state.grace = nil }
      return state.grace == nil
    }
  }
}
