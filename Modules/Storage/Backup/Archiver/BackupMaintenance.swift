import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Deletes expired backup objects, joins small log files into larger ones, and frees space in a full destination.
///
/// When space runs short, the oldest backups are given up first. If the backup still cannot continue,
/// `startOverIfStuck` also deletes the log since the newest base backup. That base backup always stays.
final class BackupMaintenance {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let space: BackupSpace
  private let verification: BackupVerification
  private let checkpoints: CheckpointWriter
  /// The object whose deletion failed most recently, or nil if it has been deleted since.
  private var undeleted: String?
  /// The uncompressed sizes of the compressed log files that this archiver has written.
  private var layerSizes: [String: Int] = [:]
  private var isSinkFull: Bool = false
  /// The earliest time at which the volume may be read again to estimate the size of a base backup.
  ///
  /// The wait lasts 20 times as long as the last estimate took, which limits the load on the volume.
  private var nextSizing: ContinuousClock.Instant = .now

  init(
    _ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ space: BackupSpace,
    _ verification: BackupVerification, _ checkpoints: CheckpointWriter
  ) {
    (self.context, self.jobs, self.progress) = (context, jobs, progress)
    (self.space, self.verification, self.checkpoints) = (space, verification, checkpoints)
    jobs.onFullSink = { [weak self] in self?.handleFullSink() }
  }
  private var settings: ArchiverSettings { context.settings }

  /// Records the size of a log file before compression, which determines whether it is small enough to be joined.
  func recordUncompressedSize(_ size: Int, of layer: LogLayer) { layerSizes[layer.name] = size }

  /// Writes backup checkpoints, deletes expired objects and joins small log files.
  ///
  /// Each round uses the list of objects from the latest verification, which is the periodic check of the backup.
  func runJob() async throws(BackupError) {
    while !Task.isCancelled {
      guard let found = verification.recentListing else {
        if await space.isNewlyShort() { verification.requestMaintenance() }
        // The listing may have arrived during the measurement, when the job could not be woken.
        guard verification.recentListing == nil else { continue }
        await jobs.sleep(.maintenance, for: SystemClock.untilNextSecond + .seconds(2))
        continue
      }
      // Collection runs even if the checkpoint fails. Either failure is retried after the next verification.
      var failure: BackupError?
      checkpoints.reset(to: found.objects.checkpoints)
      do throws(BackupError) { try await checkpoints.write(isForced: false) } catch { failure = error }
      do throws(BackupError) { try await collectAndJoin(found) } catch { failure = error }
      verification.maintenanceDidEnd()
      guard !Task.isCancelled else { return }
      jobs.setProblem(failure?.description, of: .maintenance)
      guard let failure, failure.isRetryable else { continue }
      if failure.sinkError?.code == .full { isSinkFull = true }
      await jobs.sleep(.maintenance, for: .seconds(10))
      verification.requestMaintenance()
    }
  }
  private func collectAndJoin(_ found: BackupVerification.Listing) async throws(BackupError) {
    let (run, isFull) = (found.run, isSinkFull)
    guard let head = run.head, run.number == progress.run?.number else { return }
    isSinkFull = false
    // Retry the last failed deletion first, and throw if it fails again. Each collection stores a new announcement, so
    // announcements would accumulate if collections began while nothing can be deleted.
    if let undeleted { try await run.history.delete(undeleted) }
    undeleted = nil
    let start: UInt64 = context.retentionStart
    let budget: UInt64 = await budget(upTo: head, since: start, from: found, isFull: isFull)
    var map = try await collector(of: run).collect(
      upTo: head, keeping: .window(since: start, now: SystemClock.wallClock, budget: budget), from: found)
    let current: UInt64? = found.objects.givenUpBefore(since: start, now: SystemClock.wallClock)
    for name in found.objects.names(in: ArchiveName.shortened) where name != current.map(ArchiveName.shortening) {
      try await run.history.deleteRecord(name)
    }
    if isFull { return try await startOverIfStuck(run) }
    try await run.history.addReceipts(for: found.pins ?? [], in: found.objects)
    try await context.clock.deleteJumps(before: start, in: run.history)
    // A joined file makes its inputs obsolete, and the next collection deletes them.
    let span = settings.window.nanoseconds / 10
    while case let small = map.joinable(in: run.number, span: span, sizes: layerSizes), !small.isEmpty {
      guard try await join(small, in: run.history) else { return }
      map = map.without(small.map(\.name))
    }
  }
  /// Returns the number of bytes beyond which the restorable window is shortened.
  private func budget(
    upTo head: ArchivePosition, since start: UInt64, from found: BackupVerification.Listing, isFull: Bool
  ) async -> UInt64 {
    if let capacity = settings.place.sink.capacity { return isFull ? 0 : capacity / 2 }
    let shortage: UInt64 = space.shortage(isFull: isFull)
    guard shortage > 0 else { return .max }
    return await collector(of: found.run).budget(freeing: shortage, upTo: head, since: start, from: found)
  }
  /// Joins `small` into one log file; returns false if space is insufficient or one of the files is damaged.
  private func join(_ small: [LogLayer], in history: BackupHistory) async throws(BackupError) -> Bool {
    let size = small.reduce(0) { $0 + $1.size }
    guard let first = small.first, let last = small.last, (try? space.checkCapacity(for: size, first.name)) != nil
    else {
      return false
    }
    let parts = try await readIntact(small, in: history)
    guard parts.count == small.count else { return false }
    ensure(
      zip(small, small.dropFirst()).allSatisfy { $0.through == $1.after },
      "a joined log file would hide a gap in the log")
    let joined = LogLayer(
      after: first.after, through: last.through, firstTime: first.firstTime, lastTime: last.lastTime)
    let bytes = await onThread { [compresses = context.compresses] in WholeLayer.join(parts, compresses: compresses) }
    if context.compresses { layerSizes[joined.name] = small.reduce(0) { $0 + (layerSizes[$1.name] ?? $1.size) } }
    context.status.withLock { $0.bytes += UInt64(size) }
    try await history.write(joined.name, bytes)
    verification.didWrite(joined.name, size: bytes.count)
    return true
  }
  /// Reads log files, and omits those that are missing or damaged after reporting them to `verification`.
  private func readIntact(_ layers: [LogLayer], in history: BackupHistory) async throws(BackupError) -> [WholeLayer] {
    let results = try await concurrentMap(layers) {
      layer async throws(BackupError) -> Result<WholeLayer, BackupError> in
      do throws(BackupError) { return .success(try await history.wholeLayer(layer.name)) } catch {
        return .failure(error)
      }
    }
    var (intact, failure): ([WholeLayer], BackupError?) = ([], nil)
    for result in results {
      switch result {
      case .success(let whole): intact.append(whole)
      case .failure(let error) where error.code != .damaged: failure = failure ?? error
      case .failure: verification.request()
      }
    }
    if let failure { throw failure }
    return intact
  }
  private func collector(of run: ArchiverRun) -> Collector {
    Collector(
      history: run.history, runs: run.lineage.runs, progress: progress, context: context,
      willDelete: { self.willDelete($0) }, didFailToDelete: { self.undeleted = $0 })
  }
  private func willDelete(_ names: Set<String>) {
    verification.willDelete(names)
    for name in names { layerSizes[name] = nil }
  }

  // MARK: A full destination

  /// Requests garbage collection after the sink has rejected an object for lack of space.
  private func handleFullSink() {
    // The storage nodes may be on the same full disk. Commits matter more than the backup, so the nodes stop retaining
    // log for the backup.
    context.volume.holdLog(after: nil)
    // If the spool is full because the destination is unreachable, deleting from the destination would not help.
    if let failure = settings.place.spool?.forwardingFailure, failure.code != .full { return }
    isSinkFull = true
    verification.requestMaintenance()
  }

  /// Discards as little of the restorable window as a new base backup requires, if the backup cannot otherwise
  /// continue.
  ///
  /// Older base backups are deleted first, and then the log since the newest base backup. Nothing is deleted if a new
  /// base backup would still not fit beside the newest one.
  private func startOverIfStuck(_ stuck: ArchiverRun) async throws(BackupError) {
    guard progress.baseInProgress == nil, ContinuousClock.now >= nextSizing else { return }
    var available = await settings.place.freeBytes()
    if let usable = space.usableBytes {
      available = max(0, Int64(clamping: usable) - Int64(try await stuck.history.destinationBytes()))
    }
    guard let free = available else { return }
    guard free < space.pendingLogBytes || !verification.isRestorable else { return }
    let (begin, pages) = (ContinuousClock.now, try await context.livePages())
    defer { pages.reader?.close() }
    // The margin is for the log that is written during the base backup.
    let needed = try await pages.bytesOfBase(compresses: context.compresses) * 5 / 4
    nextSizing = .now + (ContinuousClock.now - begin) * 20
    guard let head = progress.run?.head, progress.run?.number == stuck.number,
      free < space.pendingLogBytes || !verification.isRestorable && free < needed
    else { return }
    let collector = collector(of: stuck)
    let choices: [ArchiveCollection.Kept] = [.window(since: context.retentionStart, budget: 0), .newestBase]
    for kept in choices {
      guard free + Int64(try await collector.freedBytes(upTo: head, keeping: kept)) >= needed else { continue }
      // The deletion can remove the last log files, and the current run cannot continue after such a gap. `abandon`
      // therefore begins a new run. It is called before the deletion, because a new run uses the end of the archived
      // log to verify that the history belongs to this volume.
      try await progress.abandon(stuck)
      ensure(progress.run?.number != stuck.number, "the log that the archiver continues would be deleted")
      context.status.withLock { ($0.earliest, $0.latest) = (nil, nil) }
      try await collector.collect(upTo: head, keeping: kept)
      jobs.wake(.log)
      return jobs.wake(.base)
    }
  }
}
