import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Decides when a base backup is due, and writes it.
///
/// A full base backup is read from the volume. An incremental one reuses the unchanged parts of its predecessor, and
/// reads only the others from the volume. Building those from the archived log instead would take a request for each
/// pair of a part and a log file after scattered updates.
///
/// `BackupPace` decides the pauses between the parts. A pause holds back nothing on the storage nodes, because each
/// page is read in its latest version, without a read point.
final class BaseBackupWriter {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let space: BackupSpace
  private let verification: BackupVerification
  private let repairer: BackupRepairer
  /// The numbers of the last request for a base backup, of the last one for a full one, and of the last fulfilled one.
  private var requests: (wanted: Int, full: Int, done: Int) = (0, 0, 0)
  /// The name prefix of the parts of the last base backup that this archiver completed.
  private var newestBase: String?
  /// Whether the backup had damaged contents, so that the next base backup must be read from the volume.
  private var needsFullBase: Bool = false
  private var partBegin: Instant = .zero
  var deferral: BaseDeferral = BaseDeferral()

  init(
    _ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ space: BackupSpace,
    _ verification: BackupVerification, _ repairer: BackupRepairer
  ) {
    (self.context, self.jobs, self.progress) = (context, jobs, progress)
    (self.space, self.verification, self.repairer) = (space, verification, repairer)
  }

  /// Waits for a base backup that begins after this call.
  func request(isFull: Bool) async throws(BackupError) {
    requests.wanted += 1
    let (number, begin) = (requests.wanted, SystemClock.now)
    if isFull { requests.full = number }
    // A request that has failed is withdrawn, so that it does not keep filling a destination that is too small for it.
    defer { if requests.done == number - 1 { requests.done = number } }
    while requests.done < number {
      jobs.wake(.base)
      try await jobs.pause(since: begin, for: [.base, .verify, .log])
    }
  }

  /// Repairs damaged objects, and writes a base backup whenever one is due or requested.
  ///
  /// A base backup is due if the head cannot be restored, and in three other cases. Two of them exist because log files
  /// can be deleted only once a newer base backup replaces them: the destination is nearly full, or the newest base
  /// backup is older than the retention period and has log after it.
  ///
  /// In the remaining case, `baseInterval` has passed, and the log since the newest base backup is larger than both
  /// that base backup and `logBytesMin`. This limits the log that a restore reads, without writing a large base backup
  /// for a small amount of log. A bulk load postpones this case by at most another `baseInterval`.
  func runJob() async throws(BackupError) {
    var last = SystemClock.now
    while !Task.isCancelled {
      let isWritten = try await jobs.retrying(.base) { () async throws(BackupError) in
        if let run = progress.run, run.number == verification.verifiedRun { try await repairer.repairDue(in: run) }
        let (now, interval) = (SystemClock.now, context.settings.baseInterval.nanoseconds)
        let isDue = now.nanoseconds(since: last) >= interval && space.hasLogOutgrownBase
        let isLogTooLong = deferral.begins(isDue: isDue, now: now, limit: interval)
        guard let run = progress.run, run.number == verification.verifiedRun,
          !verification.isRestorable || verification.isBaseExpired || space.isLow || isLogTooLong
            || requests.done < requests.wanted
        else { return false }
        try await writeBase(in: run)
        return true
      }
      let pause = verification.isRestorable ? SystemClock.untilNextSecond : .milliseconds(500)
      if isWritten { last = SystemClock.now } else { await jobs.sleep(.base, for: pause) }
    }
  }
  private func writeBase(in run: ArchiverRun) async throws(BackupError) {
    // A base backup needs the log file that contains its first LSN. The latest log file may be lost or older than the
    // retention period. In that case, a commit is made so that the base backup begins in a new log file. The commit
    // merely rewrites the page that lists the volume's archiver runs (`VolumeLineage`).
    let request = requests.wanted
    if verification.isDamaged || verification.isBaseExpired || requests.done < request {
      try await context.write(run.lineage)
    }
    var base = ArchiveBase(begin: context.volume.vdl, end: .zero, run: run.number, time: SystemClock.wallClock)
    // A second base backup that began at the same LSN would reuse the part names of the first.
    guard base.partPrefix != newestBase else {
      space.resetLog()
      if !verification.isRestorable { try await confirmBase(in: run) }
      return
    }
    progress.beginBase(base)
    defer {
      progress.endBase()
      context.status.withLock { $0.fullCopyBytes = nil }
    }
    let list = try await writeParts(of: &base, in: run.history)
    try await progress.waitForLog(upTo: base.end)
    // A new run means that the log has a gap after the start of this base backup, which makes it unusable.
    guard progress.run?.number == run.number else { return }
    ensure(progress.run?.archived.lsn ?? .zero >= base.end, "a base backup would be completed without its log")
    ensure(base.isIncremental == (list.generation > 0), "the parts that a base backup reuses could be deleted")
    // A write that reports failure may still have stored the list, so only the list is retried, and the parts that it
    // names are not written again.
    try await jobs.retrying(.base) { () async throws(BackupError) in
      try await run.history.write(base.name, list.encoded)
    }
    (newestBase, needsFullBase) = (base.partPrefix, false)
    try await confirmBase(in: run)
    requests.done = max(requests.done, request)
    verification.requestMaintenance()
  }
  /// Verifies the destination, and throws if the base backup that was just written has not made the head restorable.
  private func confirmBase(in run: ArchiverRun) async throws(BackupError) {
    try await verification.waitForNext()
    guard progress.run?.number == run.number, !verification.isRestorable else { return }
    verification.foundNewBaseIncomplete()
    throw BackupError(
      .damaged,
      "objects of a new base backup disappeared from \(context.settings.place.address) while it was written; check the "
        + "destination's lifecycle rules and what else deletes from it")
  }
  /// Writes the parts of a base backup, and sets the end LSN and time of `base`.
  private func writeParts(of base: inout ArchiveBase, in history: BackupHistory) async throws(BackupError) -> BaseList {
    let prefix = base.partPrefix
    func deleteParts() async throws(BackupError) {
      for name in try await history.sizes(prefix).keys { try await history.delete(name) }
    }
    let pace: BackupPace = pace(at: base.time)
    // An attempt that has failed at the same LSN may have left parts under the same names.
    try await deleteParts()
    do throws(BackupError) {
      if let list = try await writeChangedParts(of: &base, in: history, at: pace) { return list }
      let pages = try await context.livePages()
      defer { pages.reader?.close() }
      partBegin = SystemClock.now
      let list = try await history.writeParts(of: base, from: pages, compresses: context.compresses) { bytes in
        await endPart(totalBytes: bytes, at: pace)
      }
      // The pages were read through a reader, which may lag behind the writer, but pages that the writer had already
      // freed were skipped. This mix of states becomes consistent only when the log has been applied to it up to the
      // writer's current VDL.
      (base.end, base.time) = (context.volume.vdl, SystemClock.wallClock)
      return list
    } catch {
      if error.code == .damaged, !needsFullBase {
        needsFullBase = true
        context.notify(.damaged("\(error); the next base backup is read from the volume"))
      }
      // Parts are useless without their list, and they may occupy the space that garbage collection needs to announce
      // its deletions.
      if error.sinkError?.code == .full { try await deleteParts() }
      throw error
    }
  }

  // MARK: Pacing

  private func pace(at time: UInt64) -> BackupPace {
    // Extents can be small or partly empty, so this is an upper bound on the size of the volume.
    let volume: Volume = context.volume
    let size: UInt64 = UInt64(volume.statistics.extents) * UInt64(volume.metadata.extentPages * volume.pageSize)
    return .base(
      now: SystemClock.now.nanoseconds, retention: context.settings.window.nanoseconds, logBytes: space.logBytes,
      logBytesMin: context.settings.logBytesMin, previousAge: time - min(time, verification.verifiedBase?.time ?? 0),
      volumeBytes: size)
  }
  /// Reports the progress after a part, and pauses before the next one.
  private func endPart(totalBytes: UInt64, at pace: BackupPace) async {
    context.status.withLock { $0.fullCopyBytes = totalBytes }
    await jobs.rest(.base, afterStepFrom: partBegin, pace) {
      verification.requestIfDamageWasFound()
      return situation
    }
    partBegin = SystemClock.now
  }
  private var situation: BackupPace.Situation {
    var situation: BackupPace.Situation = BackupPace.Situation(
      now: SystemClock.now.nanoseconds, areClientsActive: context.clients.areClientsActive)
    (situation.logBytes, situation.isSpaceLow) = (space.logBytes, space.isLow)
    // `flush` waits for a base backup only while the head cannot be restored, and a stop cancels it.
    situation.isAwaited = requests.done < requests.wanted
    // Repairs run in this job, and a full destination is cleared only while no base backup is in progress.
    situation.isEndangered =
      !verification.isRestorable || needsFullBase || repairer.hasDueRepairs || jobs.problem(of: .base) != nil
      || jobs.problem(of: .log) != nil
    return situation
  }

  // MARK: Incremental base backups

  /// Writes only the page ranges that have changed since the previous base backup.
  ///
  /// Returns nil if a full base backup is required instead.
  private func writeChangedParts(of base: inout ArchiveBase, in history: BackupHistory, at pace: BackupPace)
    async throws(BackupError) -> BaseList?
  {
    guard verification.isRestorable, !needsFullBase, requests.full <= requests.done,
      Format.baseList.allows(2, at: context.formatLevel)
    else {
      return nil
    }
    let position = ArchivePosition(base.begin, run: base.run)
    try await progress.waitForLog(upTo: position.lsn)
    guard let changes = try await history.changes(upTo: position), changes.base == verification.verifiedBase else {
      return nil
    }
    let pages = try await context.livePages()
    defer { pages.reader?.close() }
    base.isIncremental = true
    partBegin = SystemClock.now
    let list = try await history.writeParts(of: base, from: pages, changes, compresses: context.compresses) { bytes in
      await endPart(totalBytes: bytes, at: pace)
    }
    (base.end, base.time) = (context.volume.vdl, SystemClock.wallClock)
    return list
  }
}
