import BorealisCore
import BorealisClusterModel
import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization

/// Counters for the work that keeps a reader's view of the volume close to the writer's state.
package struct ViewStatistics: Sendable, Hashable {
  /// The number of times that the view advanced to a newer read point.
  package var moves: UInt64 = 0
  /// Pages of the overlay that were compared with the shared volume's.
  package var pagesCompared: UInt64 = 0
  /// The number of compared pages that were dropped from the overlay because the shared volume has them.
  package var pagesGivenBack: UInt64 = 0
  /// The number of replayed WAL files whose contents were discarded to free space in the overlay.
  package var logFilesEmptied: UInt64 = 0
  /// The number of times that the view advanced before WAL replay had caught up, as `ViewMaintenance` describes.
  package var movesAheadOfReplay: UInt64 = 0
  /// The most recent error, if any.
  package var lastProblem: String?
}

/// Maintains a reader's view, which is a private overlay on a read point of the volume, on a dedicated thread.
///
/// Each round advances the read point, drops redundant pages from the overlay, and empties replayed WAL files. The view
/// normally moves only after the standby (the reader's PostgreSQL server) has replayed all WAL that the pages at the
/// new read point reflect, so that the standby never reads a page that is newer than its replay position. If the old
/// read point would expire first, the view *moves ahead of replay*: it first copies the old versions of the changed
/// pages into the overlay, so that the standby still reads those versions.
///
/// Plugins/ComputeEngine/PostgreSQL.md explains why this is safe.
final class ViewMaintenance: Sendable {
  /// A read point that the view may move to when the standby has replayed up to a position in the writer's WAL.
  private struct Candidate {
    let space: ReadPointSpace
    /// The WAL position that replay must reach, or nil if the writer has not answered.
    var position: SQLValue?
    /// The bytes of the volume's stream that the reader had received when the read point was opened.
    let streamed: UInt64
  }
  /// The standby's replay progress.
  private struct Progress {
    var hasPassed = false
    /// The number of the WAL segment that is being replayed.
    var segment: UInt64 = 0
    var segmentSize: UInt64 = 0
    /// Whether the standby's WAL must be kept for a replication slot, a WAL sender or PostgreSQL's WAL archiver.
    var isLogRead = true
    /// Whether the WAL receiver is streaming.
    var isStreaming = false
  }
  /// The thread's state between rounds.
  private struct Work {
    let follower: ViewFollower
    let log: LogEmptier
    var candidate: Candidate?
    var progress = Progress()
    /// The WAL segment that replay had reached when the view last moved ahead of it; nil once replay has caught up.
    var aheadAt: UInt64?
    /// Whether the last round has dropped so many pages that the next one should follow at once.
    var isTrimming = false
    /// The value of `ViewStatistics.moves` when `trim` last scanned the data directory for new relations.
    var followedAt: UInt64 = 0
  }
  /// The polling interval in milliseconds.
  private static let tickMilliseconds: UInt64 = 100
  /// How long a round waits for the standby, in milliseconds; the next round continues with the same read point.
  private static let waitMilliseconds: UInt64 = 2000
  /// The maximum number of pages that one round compares.
  private static let pagesMax = 8192

  private let reader: VolumeReaderHost
  private let files: VolumeFileSystem
  private let overlay: OverlaySpace
  private let server: PostgreSQLServer
  private let writer: ConnectionTarget
  private let instance: InstanceIdentifier
  private let options: PostgreSQLOptions
  private let isEnded = Atomic(false)
  private let signal = ThreadSignal()
  private let counters = Mutex(ViewStatistics())
  private let movedAt = Mutex(SystemClock.now)
  /// The bytes of the volume's stream that the reader had received at the view's read point.
  private let streamed = Atomic<UInt64>(0)

  init(
    _ reader: VolumeReaderHost, _ files: VolumeFileSystem, _ overlay: OverlaySpace, _ server: PostgreSQLServer,
    writer: ConnectionTarget, _ instance: InstanceIdentifier, _ options: PostgreSQLOptions
  ) {
    self.reader = reader
    self.files = files
    self.overlay = overlay
    self.server = server
    self.writer = writer
    self.instance = instance
    self.options = options
  }
  func start() { _ = WorkerThread { self.run() } }
  /// Stops the thread without waiting, because a round that is in progress can safely finish.
  func end() {
    isEnded.store(true, ordering: .releasing)
    signal.raise()
  }
  var statistics: ViewStatistics { counters.withLock { $0 } }
  /// The time for which the view has been stalled.
  ///
  /// It restarts at zero when the view moves to a read point that replay has passed, when the view is found to be
  /// current, and when the writer is found to be down. A move ahead of replay restarts it only if it follows another
  /// such move, and replay has reached a later WAL segment in between.
  var heldMilliseconds: UInt64 {
    let moved = movedAt.withLock { $0 }
    return (SystemClock.now.nanoseconds - min(moved.nanoseconds, SystemClock.now.nanoseconds)) / 1_000_000
  }
  /// Why the reader should restart soon (a long stall of the view, or little space for the overlay), or nil.
  var restartReason: String? {
    let (bytes, usual) = (overlay.statistics.bytes, options.overlayLimit.value)
    if heldMilliseconds > options.readPointMillisecondsMax / 5 * 4 {
      return "the reader's read point has not advanced toward the writer for \(heldMilliseconds / 1000) s"
    }
    guard bytes > usual else { return nil }
    let isShort = bytes > usual + (overlay.limit.value - usual) / 3 * 2
    guard isShort || overlay.spill.map({ $0.availableSpace.bytes < $0.availableSpace.reserve / 4 }) == true else {
      return nil
    }
    return "the local disk is running out of space for the \(ByteCount(bytes)) by which the reader is behind"
  }
  /// The value of `bytesBehind` above which the view moves as soon as replay allows.
  ///
  /// Above three times this value, the view is *overdue* and moves even if replay has not caught up. Both thresholds
  /// are well below `reader.readPointBytes`, at which the view's read point would expire.
  private var stepBytes: UInt64 { min(32 << 20, reader.readPointBytes / 16) }
  /// The bytes of the volume's stream that the reader has received since the view's read point.
  private var bytesBehind: UInt64 { reader.statistics.streamBytes - streamed.load(ordering: .relaxed) }
  private var isOverdue: Bool { bytesBehind > 3 * stepBytes }
  private var hasEnded: Bool { isEnded.load(ordering: .acquiring) }

  private func run() {
    guard let follower = ViewFollower(files) else { return }
    var (work, last) = (Work(follower: follower, log: LogEmptier(files)), SystemClock.now)
    while true {
      let isBehind = work.isTrimming || bytesBehind > stepBytes && reader.isAttached
      signal.wait(milliseconds: work.isTrimming ? 1 : isBehind ? 20 : Self.tickMilliseconds)
      if hasEnded { return }
      let isUrgent =
        overlay.statistics.bytes > options.overlayLimit.value / 2 || work.candidate != nil || work.aheadAt != nil
      let pause = isUrgent ? min(options.trimMilliseconds, 1000) : options.trimMilliseconds
      do {
        if bytesBehind > stepBytes || SystemClock.now >= last.advanced(byMilliseconds: pause) {
          defer { last = SystemClock.now }
          try move(&work)
        } else if !work.isTrimming {
          continue
        }
        try trim(&work)
      } catch {
        let text = "\(error)"
        counters.withLock { $0.lastProblem = text }
        work.isTrimming = false
        signal.wait(milliseconds: 250)
      }
    }
  }

  /// Moves the view if replay has passed the next read point, or if the current read point would soon expire.
  private func move(_ work: inout Work) throws {
    var failure: (any Error)?
    if work.candidate?.position == nil {
      work.candidate = nextCandidate(isAhead: work.aheadAt != nil)
      do { if work.candidate != nil { work.candidate?.position = try writerPosition() } } catch { failure = error }
    }
    var progress = Progress()
    do {
      progress = try self.progress(work.candidate?.position, waits: true)
      work.progress = progress
    } catch { failure = failure ?? error }
    if !progress.isStreaming {
      // Without a writer, the view cannot fall behind, and does not count as stalled. A long stall would make the
      // reader restart (see `restartReason`), which needs a writer.
      let errorCode = (failure as? SQLError)?.code
      if work.candidate?.position == nil, errorCode == .unavailable || errorCode == .connectionLost { noteProgress() }
    }
    if !progress.isLogRead {
      let emptied = try work.log.empty(before: progress.segment, segmentSize: progress.segmentSize)
      counters.withLock { $0.logFilesEmptied += UInt64(emptied) }
    }
    if let next = work.candidate, progress.hasPassed || isOverdue {
      // The next attempt uses a newer read point, whether or not this one succeeds.
      work.candidate = nil
      try move(to: next, hasPassed: progress.hasPassed, &work)
    } else if !progress.isStreaming || work.candidate?.position == nil {
      // The standby is not streaming or the writer has not answered, so replay may never pass this candidate. Dropping
      // it makes the next round query the writer again, which shows whether a writer is running.
      work.candidate = nil
    }
    if let failure { throw failure }
  }
  private func move(to next: Candidate, hasPassed: Bool, _ work: inout Work) throws {
    let (follower, progress) = (work.follower, work.progress)
    if !follower.isFollowing {
      let layout = try DataLayout(of: .readOnly(on: overlay.base))
      let old = layout.logFiles(before: progress.segment, segmentSize: progress.segmentSize)
      try follower.begin(
        following: Set(layout.relations.values), forgetting: layout.spaceMaps.union(progress.isLogRead ? [] : old))
    }
    if try hasPassed || !moveAheadOfReplay(to: next, follower) {
      try follower.advance(to: next.space)
      work.aheadAt = nil
      noteProgress()
    } else {
      if progress.segment > work.aheadAt ?? .max { noteProgress() }
      work.aheadAt = progress.segment
      counters.withLock { $0.movesAheadOfReplay += 1 }
    }
    streamed.store(next.streamed, ordering: .relaxed)
    counters.withLock { $0.moves += 1 }
    reader.forgetChanges()
  }
  /// Moves the view after copying the old page versions, or returns false if replay catches up during the copying.
  private func moveAheadOfReplay(to next: Candidate, _ follower: ViewFollower) throws -> Bool {
    guard let old = overlay.base as? ReadPointSpace, let changed = reader.pagesChanged(after: old.readPoint) else {
      throw FileSystemError(.volume, operation: "follow", detail: "the stream of the volume's changes was interrupted")
    }
    var (nextCheck, hasPassed) = (SystemClock.now.advanced(byMilliseconds: 250), false)
    let hasMoved = try follower.preserve(movingTo: next.space, changed: changed) {
      guard SystemClock.now >= nextCheck else { return true }
      hasPassed = (try? progress(next.position, waits: false))?.hasPassed == true
      nextCheck = SystemClock.now.advanced(byMilliseconds: 250)
      return !hasPassed && !hasEnded
    }
    guard hasMoved || hasPassed else { throw CancellationError() }
    return hasMoved
  }
  private func noteProgress() { movedAt.withLock { $0 = SystemClock.now } }

  /// Drops some of the overlay's pages that the shared volume has, too.
  private func trim(_ work: inout Work) throws {
    let (follower, wasTrimming) = (work.follower, exchange(&work.isTrimming, with: false))
    guard follower.isFollowing, work.aheadAt == nil, overlay.statistics.bytes > options.overlayLimit.value / 8,
      files.pageSize % Block.size == 0
    else { return }
    // Relations that were created after the view have different inodes in the overlay and on the volume. They are
    // matched by path, so that their pages can be compared too.
    if !wasTrimming || work.followedAt != counters.withLock({ $0.moves }) {
      try follower.follow(try DataLayout(of: files).pairs(with: DataLayout(of: .readOnly(on: overlay.base))))
      work.followedAt = counters.withLock { $0.moves }
    }
    let (compared, dropped) = try follower.trim(most: Self.pagesMax) { Block.areReplaced($0, by: $1) }
    work.isTrimming = compared == Self.pagesMax && dropped > compared / 4
    counters.withLock { counters in
      counters.pagesCompared += UInt64(compared)
      counters.pagesGivenBack += UInt64(dropped)
    }
  }

  /// Opens a new read point, or returns nil if the view's read point is current and replay has passed it.
  private func nextCandidate(isAhead: Bool) -> Candidate? {
    let streamed = reader.statistics.streamBytes
    let space = ReadPointSpace(reader)
    guard !isAhead, let now = overlay.base as? ReadPointSpace, now.readPoint >= space.readPoint else {
      return Candidate(space: space, streamed: streamed)
    }
    self.streamed.store(streamed, ordering: .relaxed)
    noteProgress()
    return nil
  }
  /// Returns the end of the last record that the writer has inserted into its WAL.
  private func writerPosition() throws -> SQLValue? {
    // The query runs after the read point is opened, so the position covers every change in its pages. The flush
    // position would not suffice, because a file can be removed before the WAL record of its removal is durable.
    let session = try PQSession(writer, instance: instance.name, timeoutMilliseconds: Self.waitMilliseconds)
    defer { session.close() }
    let rows = try session.query(
      "select pg_current_wal_insert_lsn()::text, setting::int8 from pg_settings where name = 'wal_segment_size'",
      parameters: [])
    guard let row = rows.first, let text: String = try? row.get(0), let size: Int = try? row.get(1) else { return nil }
    return .text(Self.endOfRecord(text, segmentSize: UInt64(size)))
  }
  /// Converts a WAL insert position to the end of the last record.
  ///
  /// If that record fills its page, the insert position is after the next page's header, whereas a standby that has
  /// replayed everything reports the start of that page until another record follows.
  static func endOfRecord(_ position: String, segmentSize: UInt64) -> String {
    let parts = position.split(separator: "/").compactMap { UInt64($0, radix: 16) }
    guard parts.count == 2, segmentSize > 0 else { return position }
    // The header of a segment's first page has 40 bytes, others have 24. No record ends within them.
    let header: UInt64 = parts[1] % segmentSize < pageSize ? 40 : 24
    guard parts[1] % pageSize == header else { return position }
    return String(parts[0], radix: 16, uppercase: true) + "/" + String(parts[1] - header, radix: 16, uppercase: true)
  }
  /// Bytes of a page of the write-ahead log.
  private static let pageSize: UInt64 = 8192
  /// The query for the standby's replay progress.
  ///
  /// It calls functions in place of the system views that join catalogs, because a lock that a user takes on a catalog
  /// of the writer also blocks queries on the standby.
  private static let progressQuery = """
    select (pg_last_wal_replay_lsn() >= $1::pg_lsn)::int,
      trunc((pg_last_wal_replay_lsn() - '0/0'::pg_lsn) / setting::numeric)::int8, setting::int8,
      (select count(*) from pg_get_replication_slots()) + (select count(*) from pg_stat_get_wal_senders())
        + (current_setting('archive_mode') = 'always')::int,
      (select count(*) from pg_stat_wal_receiver where status = 'streaming')
    from pg_settings where name = 'wal_segment_size'
    """
  /// Returns the standby's progress, including whether replay has reached `position`.
  ///
  /// With `waits`, it polls until replay has reached `position`, `waitMilliseconds` have passed, or the view is
  /// overdue.
  private func progress(_ position: SQLValue?, waits: Bool) throws -> Progress {
    let session = try PQSession(
      server.ownTarget(for: .view), instance: instance.name,
      timeoutMilliseconds: Self.waitMilliseconds)
    defer { session.close() }
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.waitMilliseconds)
    while true {
      let rows = try session.query(Self.progressQuery, parameters: [position ?? .text("0/0")])
      var progress = Progress()
      if let row = rows.first, let passed: Int = try? row.get(0), let segment: Int = try? row.get(1),
        let size: Int = try? row.get(2), let users: Int = try? row.get(3), let senders: Int = try? row.get(4)
      {
        progress = Progress(
          hasPassed: passed == 1 && position != nil, segment: UInt64(max(0, segment)),
          segmentSize: UInt64(max(0, size)),
          isLogRead: users > 0, isStreaming: senders > 0)
      }
      guard waits, position != nil, !progress.hasPassed, SystemClock.now < deadline, !hasEnded, !isOverdue else {
        return progress
      }
      signal.wait(milliseconds: 20)
    }
  }
}

/// Reads the page header that all of PostgreSQL's access methods share.
private enum Block {
  static let size = 8192
  /// The `pd_pagesize_version` at offset 18, which has been 8 KiB and version 4 since PostgreSQL 8.3.
  private static let layout: UInt16 = 8192 | 4

  /// Returns whether each block of the shared page is valid and has an LSN at least as high as the overlay's block.
  static func areReplaced(_ own: UnsafeRawBufferPointer, by shared: UnsafeRawBufferPointer) -> Bool {
    stride(from: 0, to: own.count, by: size).allSatisfy { at in
      let (ownLSN, sharedLSN) = (lsn(own, at), lsn(shared, at))
      return ownLSN > 0 && ownLSN <= sharedLSN && word(own, at + 18) == layout && word(shared, at + 18) == layout
    }
  }
  private static func word(_ page: UnsafeRawBufferPointer, _ at: Int) -> UInt16 {
    UInt16(littleEndian: page.loadUnaligned(fromByteOffset: at, as: UInt16.self))
  }
  /// The LSN of a block: two words of 32 bits, the high one first.
  private static func lsn(_ page: UnsafeRawBufferPointer, _ at: Int) -> UInt64 {
    let high = UInt32(littleEndian: page.loadUnaligned(fromByteOffset: at, as: UInt32.self))
    let low = UInt32(littleEndian: page.loadUnaligned(fromByteOffset: at + 4, as: UInt32.self))
    return UInt64(high) << 32 | UInt64(low)
  }
}
