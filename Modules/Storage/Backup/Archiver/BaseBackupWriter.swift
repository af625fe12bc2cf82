import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Decides when a base backup is due, and writes it.
///
/// A full base backup is read from the volume. An incremental one reuses the unchanged parts of its predecessor, and
/// reads only the others from the volume. Building those from the archived log instead would take a request for each
/// pair of a part and a log file after scattered updates.
final class BaseBackupWriter {
  /// An incremental base backup verifies every nth part that it reuses, in rotation, where n is this number.
  private static let verifiedShare = 16

  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let space: BackupSpace
  private let verification: BackupVerification
  /// The name prefix of the parts of the last base backup that this archiver completed.
  private var newestBase: String?
  /// Whether the backup had damaged contents, so that the next base backup must be read from the volume.
  private var needsFullBase: Bool = false

  init(
    _ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ space: BackupSpace,
    _ verification: BackupVerification
  ) {
    (self.context, self.jobs, self.progress) = (context, jobs, progress)
    (self.space, self.verification) = (space, verification)
  }

  /// Writes a base backup whenever one is due.
  ///
  /// A base backup is due if the head cannot be restored, and in three other cases. Two of them exist because log files
  /// can be deleted only once a newer base backup replaces them: the destination is nearly full, or the newest base
  /// backup is older than the retention period and has log after it.
  ///
  /// In the remaining case, `baseInterval` has passed, and the log since the newest base backup is larger than both
  /// that base backup and `logBytesMin`. This limits the log that a restore reads, without writing a large base backup
  /// for a small amount of log.
  func runJob() async throws(BackupError) {
    var last = SystemClock.now
    while !Task.isCancelled {
      let isWritten = try await jobs.retrying(.base) { () async throws(BackupError) in
        let isLate = SystemClock.now.nanoseconds(since: last) >= context.settings.baseInterval.nanoseconds
        guard let run = progress.run, run.number == verification.verifiedRun,
          !verification.isRestorable || verification.isBaseExpired || space.isLow || isLate && space.hasLogOutgrownBase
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
    if verification.isDamaged || verification.isBaseExpired { try await context.write(run.lineage) }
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
    // An attempt that has failed at the same LSN may have left parts under the same names.
    try await deleteParts()
    do throws(BackupError) {
      if let list = try await writeChangedParts(of: &base, in: history) { return list }
      let pages = try await context.livePages()
      defer { pages.reader?.close() }
      let list = try await history.writeParts(of: base, from: pages, compresses: context.compresses) { bytes in
        context.status.withLock { $0.fullCopyBytes = bytes }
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

  // MARK: Incremental base backups

  /// Writes only the page ranges that have changed since the previous base backup.
  ///
  /// Returns nil if a full base backup is required instead.
  private func writeChangedParts(of base: inout ArchiveBase, in history: BackupHistory) async throws(BackupError)
    -> BaseList?
  {
    guard verification.isRestorable, !needsFullBase, Format.baseList.allows(2, at: context.formatLevel) else {
      return nil
    }
    let position = ArchivePosition(base.begin, run: base.run)
    try await progress.waitForLog(upTo: position.lsn)
    guard let (plan, old, isChanged) = try await history.changes(upTo: position), plan.base == verification.verifiedBase
    else {
      return nil
    }
    let pages = try await context.livePages()
    defer { pages.reader?.close() }
    var (list, number, written) = (BaseList(), 0, UInt64(0))
    (list.generation, base.isIncremental) = (old.generation % .max + 1, true)
    while number < old.parts.count {
      guard isChanged[number] else {
        if number % Self.verifiedShare == Int(list.generation) % Self.verifiedShare {
          try await verify(part: old.name(ofPart: number, of: plan.base), size: old.parts[number].size, in: history)
        }
        list.parts.append(old.reusing(number, of: plan.base))
        number += 1
        continue
      }
      let (end, before) = (isChanged[number...].firstIndex(of: false) ?? old.parts.count, written)
      let last = end < old.parts.count ? old.parts[end - 1].last : PageID.backedUp.upperBound
      list = try await history.writeParts(
        of: base, from: pages, in: old.first(ofPart: number)...last, after: list, compresses: context.compresses
      ) { bytes in
        written = before + bytes
        context.status.withLock { [written] in $0.fullCopyBytes = written }
      }
      number = end
    }
    (base.end, base.time) = (context.volume.vdl, SystemClock.wallClock)
    return list
  }
  /// Reads a part that is about to be reused, because nothing else would detect that it has become corrupt.
  private func verify(part name: String, size: Int, in history: BackupHistory) async throws(BackupError) {
    do throws(BackupError) { _ = try await history.wholeLayer(name) } catch {
      if error.code == .damaged, error.sinkError == nil { verification.foundCorrupt(name, size: size) }
      throw error
    }
  }
}

extension BackupHistory {
  /// Returns the base backup from which a position is restored, and for each of its parts whether the log changes it.
  fileprivate func changes(upTo position: ArchivePosition) async throws(BackupError) -> (
    ArchiveMap.Plan, BaseList, [Bool]
  )? {
    try await repeatingAfterJoins { () async throws(BackupError) in
      guard let (plan, list) = try await wholePlan(to: position), !list.parts.isEmpty else { return nil }
      // The last part is written again even if it is unchanged, because `ArchiveCollection` may treat a base backup
      // without a part of its own as incomplete.
      var isChanged = list.parts.indices.map { $0 == list.parts.count - 1 }
      var unread = plan.steps.map(\.layer).filter { $0.through.lsn > plan.base.begin }[...]
      while !unread.isEmpty, isChanged.contains(false) {
        guard !Task.isCancelled else { throw BackupError(.cluster, "the base backup was cancelled") }
        let found = try await concurrentMap(Array(unread.prefix(16))) { layer async throws(BackupError) in
          try await parts(of: list, changedBy: layer, after: plan.base.begin)
        }
        for number in found.joined() { isChanged[number] = true }
        unread = unread.dropFirst(found.count)
      }
      return (plan, list, isChanged)
    }
  }
  /// Returns the positions of the parts in whose ranges a log file changes a page after the LSN `begin`.
  private func parts(of list: BaseList, changedBy layer: LogLayer, after begin: LSN) async throws(BackupError) -> [Int]
  {
    // The index has no LSNs. If `begin` lies within this log file, the whole file is therefore read, so that its
    // earlier changes can be ignored.
    let whole = layer.after.lsn < begin ? try await wholeLayer(layer.name) : nil
    let index = if let whole { whole.index } else { try await self.index(of: layer.name, size: layer.size) }
    var (changed, at): ([Int], Int) = ([], 0)
    while at < index.count {
      let (page, number) = (index[at].page, list.position(of: index[at].page))
      at += 1
      guard whole?.changes(of: page).last?.lsn ?? .max > begin else { continue }
      changed.append(number)
      at = number + 1 < list.parts.count ? max(at, index.place(of: list.first(ofPart: number + 1))) : index.count
    }
    return changed
  }
}
