import BorealisArchive
import BorealisBackupSink
import BorealisClusterModel
import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Runs the continuous backup of one writer.
///
/// It writes the log files that a `LogArchiver` produces, and starts a task for each of the other jobs, such as base
/// backups and verification. Those jobs are implemented by *components*, such as `BaseBackupWriter`. The components are
/// not `Sendable`, and their methods run on the caller's actor, which is always this one. Code between two suspension
/// points is therefore atomic across all components. An async closure in a component must have no capture list, because
/// Swift 6.3 runs a closure that has one outside the actor.
///
/// Commits never wait for the backup. The backup objects describe only durable records and never become invalid, so the
/// archiver of a fenced writer cannot corrupt the backup.
package actor LogArchiverHost {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let space: BackupSpace
  private let verification: BackupVerification
  private let checkpoints: CheckpointWriter
  private let scrubber: BackupScrubber
  private let repairer: BackupRepairer
  private let bases: BaseBackupWriter
  private let maintenance: BackupMaintenance
  private let pageCopier: InheritedPageCopier
  private let sourceCopier: CloneSourceCopier
  private let inbox = Inbox()
  private let peer: PeerID
  private var tasks: [Task<Void, Never>] = []
  /// The task of `ClientWatch`, which the storage nodes need even if the log is not archived.
  private var clientWatch: Task<Void, Never>?
  private var isHandingOver: Bool = false

  /// Makes the writer retain its durable records from now on; `start` begins to archive them.
  package init(
    _ volume: Volume, _ settings: ArchiverSettings, onEvent: @escaping @Sendable (BackupEvent) -> Void,
    onNotice: @escaping @Sendable (EventNotice) -> Void = { _ in }
  ) {
    let status = BackupStatus(
      place: settings.isOn ? settings.place.address : nil, windowSeconds: settings.window.nanoseconds / 1_000_000_000)
    let context = ArchiverContext(
      volume: volume, settings: settings, emit: onEvent, notify: onNotice, status: Guarded(status),
      clock: ArchiverClock(volume), clients: ClientWatch(volume))
    self.context = context
    jobs = ArchiverJobs(context)
    progress = ArchiverProgress(context, jobs)
    space = BackupSpace(context)
    verification = BackupVerification(context, jobs, progress, space)
    checkpoints = CheckpointWriter(context, progress)
    scrubber = BackupScrubber(context, jobs, progress, verification)
    repairer = BackupRepairer(context, jobs, progress, verification)
    bases = BaseBackupWriter(context, jobs, progress, space, verification, repairer)
    maintenance = BackupMaintenance(context, jobs, progress, space, verification, checkpoints)
    pageCopier = InheritedPageCopier(context, jobs, progress)
    sourceCopier = CloneSourceCopier(context, jobs, progress)
    peer = volume.access.newPeer()
    guard settings.isOn else { return }
    _ = volume.takeDurableBatches()
    volume.holdLog(after: volume.vdl)
  }
  private nonisolated var volume: Volume { context.volume }
  private nonisolated var settings: ArchiverSettings { context.settings }
  /// The current state of the backup, which can be read without waiting for the actor.
  package nonisolated var status: BackupStatus {
    var status = context.status.withLock { $0 }
    status.windowSeconds = settings.window.nanoseconds / 1_000_000_000
    status.scrubDays = settings.scrubSchedule.withLock { $0.days }
    let start = context.retentionStart
    if SystemClock.now < context.verifiedUntil.withLock({ $0 }), let latest = status.latest, latest >= start {
      status.earliest = status.earliest.map { max($0, start) }
    } else {
      (status.earliest, status.latest, status.gaps) = (nil, nil, 0)
    }
    if settings.isOn, let spool = settings.place.spool {
      status.backlogBytes += spool.backlogBytes
      status.trouble =
        status.trouble ?? spool.forwardingFailure.map { "archived log is waiting in the local spool: \($0)" }
    }
    return status
  }

  /// Starts archiving, and stops the archiver of the previous writer.
  package func start(succeeding former: LogArchiverHost? = nil) async {
    jobs.owner = self
    clientWatch = Task.detached { [clients = context.clients] in await clients.run() }
    guard settings.isOn else { return await former?.stop(isOrderly: false) ?? () }
    volume.access.transport.register(peer, inbox)
    tasks = [
      Task {
        await former?.handOver()
        await jobs.run(.log) { () async throws(BackupError) in try await archiveLog() }
      },
      Task { await jobs.run(.base) { () async throws(BackupError) in try await bases.runJob() } },
      Task { await jobs.run(.maintenance) { () async throws(BackupError) in try await maintenance.runJob() } },
      Task { await jobs.run(.verify) { () async throws(BackupError) in try await verification.runJob() } },
      Task { await jobs.run(.scrub) { () async throws(BackupError) in try await scrubber.runJob() } },
      Task { await DamagedPageRestorer(context, progress).runJob() },
      Task { await jobs.watchCalls { verification.callTimeout } },
    ]
  }
  /// Tries for up to two seconds to store the buffered records, and then stops.
  ///
  /// The next writer's archiver may be unable to fetch those records, because the nodes may coalesce them once this
  /// writer is fenced.
  private func handOver() async {
    isHandingOver = true
    jobs.wake(.log)
    if let log = tasks.first { _ = await withTimeout(milliseconds: 2000) { await log.value } }
    await stop(isOrderly: false)
  }
  /// Starts the jobs that copy inherited pages to the volume and to its backup, if either needs them.
  package func startCopying() {
    pageCopier.showOrigin()
    tasks.append(Task { await sourceCopier.runJob() })
    tasks.append(Task { await jobs.run(.copy) { () async throws(BackupError) in try await pageCopier.runJob() } })
  }
  /// Makes a clone copy its inherited pages, and returns whether it inherits any.
  ///
  /// The copying continues after a restart.
  package func detach() async throws(BackupError) -> Bool { try await pageCopier.detach() }
  /// Sets the hold on a former origin of the volume to expire after the retention period.
  ///
  /// The hold is needed for that long, because earlier commits in the volume's own backup still inherit from the
  /// origin.
  package func retire(_ origin: VolumeOrigin) async { await pageCopier.retire(origin) }
  /// Passes the history's identifier to `settings.onPosition`, with the volume's last LSN if the writer has stopped.
  package func reportPosition(end: LSN?) async { await context.reportPosition(end: end) }

  /// Waits, for a few seconds at most, until the current archiver run has been recorded in the volume.
  ///
  /// Call it before closing the volume, because the run cannot be recorded afterwards.
  package func prepareToStop() async {
    let begin = SystemClock.now
    while progress.run == nil, !tasks.isEmpty, jobs.problem(of: .log) == nil, !volume.isMirroring {
      guard SystemClock.now.nanoseconds(since: begin) < ArchiverJobs.stallTimeout else { return }
      guard (try? await Task.sleep(for: .milliseconds(1))) != nil else { return }
    }
  }
  /// Stops all jobs; if `isOrderly` is true, it first archives the durable log, unless the sink fails.
  package func stop(isOrderly: Bool) async {
    if isOrderly, settings.isOn {
      let end = volume.vdl
      // `warnIfIncomplete` reports a failure to archive the log or to forward the spool.
      _ = await withTimeout(milliseconds: 30_000) { try? await self.waitForLastLog(upTo: end) }
      // A backup cannot be restored without a base backup. For a small volume, a base backup takes only milliseconds,
      // so wait briefly for it.
      for _ in 0..<100 where !verification.isRestorable && progress.run != nil {
        try? await Task.sleep(for: .milliseconds(5))
      }
      if jobs.problem(of: .log) == nil {
        // Without this checkpoint, every commit is still restorable, but a restore to a time after the last commit may
        // be refused.
        _ = await withTimeout(milliseconds: 5000) { try? await self.writeLastCheckpoint() }
      }
      // Objects that remain in the spool are forwarded after the next start.
      let isForwarded = await withTimeout(milliseconds: 30_000) { [place = settings.place] in
        (try? await place.forward()) != nil
      }
      warnIfIncomplete(upTo: end, isForwarded: isForwarded == true)
    }
    for task in tasks { task.cancel() }
    clientWatch?.cancel()
    jobs.stop()
    volume.access.transport.unregister(peer)
    // The `volume.holdLog` request is not withdrawn, so that the nodes keep the records that the next writer has to
    // archive.
    let ending = tasks
    tasks = []
    // A graceful stop waits for the jobs to end, because the caller may remove the cluster directory next.
    if isOrderly { _ = await withTimeout(milliseconds: 5000) { for task in ending { await task.value } } }
  }
  private func waitForLastLog(upTo end: LSN) async throws(BackupError) {
    try await progress.waitForLog(upTo: end, returnsOnProblem: true)
  }
  private func writeLastCheckpoint() async throws(BackupError) { try await checkpoints.writeLast() }
  /// Warns if a graceful stop leaves commits up to `end` that cannot be restored from the destination.
  private func warnIfIncomplete(upTo end: LSN, isForwarded: Bool) {
    let isArchived = progress.run.map { $0.archived.lsn >= end && $0.archived.run == $0.number } ?? false
    let spool = settings.place.spool
    guard !jobs.isStopped, !volume.isMirroring else { return }
    if isArchived, isForwarded {
      guard verification.verifiedRun == progress.run?.number, !verification.isRestorable else { return }
      return context.warn(
        "the writer has stopped before its base backup was complete, so its last commits cannot be restored from "
          + "\(settings.place.address) yet; keep the cluster's storage until a writer has completed a base backup")
    }
    let reason = jobs.problem(of: .log) ?? spool?.forwardingFailure.map { "\($0)" } ?? "archiving timed out"
    let message =
      "the writer has stopped, but the backup in \(settings.place.address) may lack its last commits (\(reason)); "
      + "keep the cluster's storage until a writer has run with a working destination"
    context.warn(message)
  }

  /// Waits until a listing of the destination shows that every durable commit can be restored.
  ///
  /// If objects are missing, it waits for the base backup that repairs the backup.
  ///
  /// - Returns: The history and the end of its log.
  /// - Throws: The problem that has stalled the backup for several seconds.
  package func flush() async throws(BackupError) -> (history: BackupHistory, head: ArchivePosition) {
    try checkEnabled()
    let (end, begin) = (volume.vdl, SystemClock.now)
    while true {
      do throws(BackupError) { try await progress.waitForLog(upTo: end) } catch { throw namingGap(error) }
      try await verification.waitForNext()
      if let run = progress.run, let head = verification.restorableHead, head.lsn >= end {
        ensure(
          verification.verifiedRun == run.number && head.lsn <= run.archived.lsn,
          "commits would be reported as restorable before they are archived and verified")
        try await settings.place.forward()
        return (run.history, head)
      }
      jobs.wake(.base)
      do throws(BackupError) {
        while !verification.isRestorable { try await jobs.pause(since: begin, for: [.base, .verify, .log]) }
      } catch { throw namingGap(error) }
    }
  }
  /// Repairs the known damage as far as the volume allows, and waits until the latest commit can be restored.
  package func repair() async throws(BackupError) {
    try checkEnabled()
    try await repairer.repairAll()
    _ = try await flush()
  }
  /// Writes a base backup now, and waits until it is complete; a full one shares no part with an earlier one.
  package func writeBase(isFull: Bool) async throws(BackupError) {
    try checkEnabled()
    try await bases.request(isFull: isFull)
    _ = try await flush()
  }
  private func checkEnabled() throws(BackupError) {
    guard settings.isOn else { throw BackupError(.refused, "backups are disabled for cluster \(settings.cluster)") }
  }
  /// Extends the error of a stalled backup so that it says which commits cannot be restored, if objects were lost.
  private func namingGap(_ error: BackupError) -> BackupError {
    guard verification.isDamaged, error.code == .sink else { return error }
    let gap = context.status.withLock { $0.latest }.map { "the commits after \(utc($0))" } ?? "all commits"
    return BackupError(
      .notRestorable,
      "\(gap) are missing from the backup in \(settings.place.address), and cannot be restored until a new base "
        + "backup is complete; \(error)")
  }

  // MARK: The log

  private func archiveLog() async throws(BackupError) {
    var isAfterGap = false
    while !Task.isCancelled {
      var machine = try await beginRun(isAfterGap: isAfterGap)
      try await follow(&machine)
      guard machine.isLost || progress.run?.number == progress.abandonedRun && !isHandingOver else { return }
      context.emit(machine.isLost ? .gap(afterLSN: machine.reached.value) : .startedOver)
      isAfterGap = true
    }
  }

  /// Records a new run in the volume, and finds the archived position from which it continues.
  private func beginRun(isAfterGap: Bool) async throws(BackupError) -> LogArchiver {
    progress.endRun()
    verification.runDidEnd()
    var (start, time) = (ArchivePosition(volume.vdl, run: 0), UInt64(0))
    if isAfterGap { volume.holdLog(after: start.lsn) }
    var lineage = try await context.readLineage()
    var history = BackupHistory(lineage.history, in: settings.place)
    let isUsable = try await jobs.retrying(.log, isWatched: true) { () async throws(BackupError) in
      lineage.runs.isEmpty ? true : try await history.maintainKey()
    }
    if !isUsable {
      lineage = VolumeLineage(history: .random(in: 1...UInt64.max))
      history = BackupHistory(lineage.history, in: settings.place)
      context.emit(.newHistory(history.identifier))
    }
    var wasManifestLost = false
    let map = try await jobs.retrying(.log, isWatched: true) { () async throws(BackupError) in
      // A missing manifest is rewritten first. If the destination only looks empty because it is unavailable, that
      // write fails and is retried, so the archiver does not conclude that the earlier log is gone.
      if !lineage.runs.isEmpty, try await history.repair(context.manifest) { wasManifestLost = true }
      return try await history.map()
    }
    var former = map.head
    checkpoints.reset(to: map.checkpoints)
    if let head = map.head {
      // Begin a new history if another cluster, which was started from a copy of this volume's files, has written to
      // this history. In that case, the head either belongs to a run that this volume does not know, or has an LSN that
      // this volume has not reached or has voided.
      if !lineage.runs.contains(head.run) || head.lsn > start.lsn || volume.truncation.isVoid(head.lsn) {
        lineage = VolumeLineage(history: .random(in: 1...UInt64.max))
        history = BackupHistory(lineage.history, in: settings.place)
        former = nil
        verification.forgetHistory()
        checkpoints.reset(to: [])
        context.emit(.newHistory(history.identifier))
      } else if !isAfterGap {
        (start, time) = (head, map.steps(backFrom: head).first { _ in true }?.layer.lastTime ?? 0)
      }
    }
    context.clock.resume(former == nil ? ArchiveMap([:]) : map)
    let number = UInt32.random(in: 1...UInt32.max)
    let hadBase = wasManifestLost || !checkpoints.isEmpty || !map.allBases.isEmpty
    let isResumed = hadBase && !isAfterGap && !lineage.runs.isEmpty
    lineage.runs = lineage.runs.suffix(VolumeLineage.runsMax - 1) + [number]
    // This write is retried, because a secondary Region can make it only in an LSN gap, and may first have to catch up
    // with the primary. The nodes retain the log in the meantime.
    try await jobs.retrying(.log) { () async throws(BackupError) in try await context.write(lineage) }
    try await jobs.retrying(.log, isWatched: true) { () async throws(BackupError) in
      try await history.writeManifestIfAbsent(context.manifest)
    }
    // A new history has nothing to verify.
    if lineage.runs.count == 1 { await history.record(ArchiveScrub.completion(at: SystemClock.wallClock)) }
    progress.beginRun(
      ArchiverRun(
        history: history, lineage: lineage, number: number, archived: start, former: former, isResumed: isResumed))
    context.status.withLock { $0.history = history.identifier }
    verification.request()
    return LogArchiver(
      after: start, time: time, run: number, truncation: volume.truncation,
      envelope: MessageHeader(volume: volume.access.volume, sender: peer, volumeEpoch: volume.epoch))
  }

  /// Archives until the task is cancelled, the run is abandoned, the next writer's archiver takes over, or the storage
  /// nodes no longer have the records that are needed.
  ///
  /// A run is *abandoned* if it must end without storing its last log file, because the destination is full.
  private func follow(_ machine: inout LogArchiver) async throws(BackupError) {
    var due = SystemClock.now
    let buffer: Guarded<[UInt8]> = Guarded([])
    while !Task.isCancelled, !machine.isLost, let current = progress.run, current.number != progress.abandonedRun {
      let (seenAt, vdl, now) = (context.clock.read().now, volume.vdl, SystemClock.now)
      if context.clock.takeSetBack() {
        // A commit with the new time lets restores find the times from now on, even if no client commits. If it fails,
        // the writer has ended or cannot commit, and the next commit serves the same purpose.
        try? await context.write(current.lineage)
        due = now
        continue
      }
      for batch in volume.takeDurableBatches() { machine.add(batch) }
      for answer in inbox.take() { machine.receive(answer, vdl: vdl) }
      let isWanted = progress.wanted > current.archived.lsn && machine.reached >= progress.wanted
      if let cut = machine.take(isDue: isWanted || isHandingOver || now >= due || context.clock.hasUnstoredJumps) {
        context.status.withLock { [backlog = machine.backlog] in $0.backlogBytes = UInt64(backlog + cut.size) }
        guard try await store(cut, in: current, reusing: buffer) else { return }
        due = now.advanced(byNanoseconds: settings.interval.nanoseconds)
        noteArchived(upTo: cut.layer.through.lsn >= vdl ? seenAt : cut.layer.lastTime)
        machine.recycle(cut)
        continue
      }
      guard !isHandingOver else { return }
      context.status.withLock { [backlog = machine.backlog] in $0.backlogBytes = UInt64(backlog) }
      if current.archived.lsn >= vdl { noteArchived(upTo: seenAt) }
      var out: [Outgoing] = []
      machine.pull(upTo: vdl, from: machine.reached < vdl ? volume.configurations : [], now: now, into: &out)
      // A node in this process may read its disk on the sender's thread, which must not block the actor.
      if !out.isEmpty { await onThread { [transport = volume.access.transport, out] in transport.send(out) } }
      let isIdle = out.isEmpty && progress.wanted <= current.archived.lsn
      if isIdle, current.archived.lsn >= vdl {
        machine.releaseMemory()
        buffer.withLock { $0 = [] }
        volume.whenVDLPasses(vdl, owner: "archiver") { [weak self] in Task { [self] in await self?.wakeLogJob() } }
        await jobs.sleep(.log, for: SystemClock.untilNextSecond)
      } else {
        await jobs.sleep(.log, for: .milliseconds(isIdle ? 50 : 1))
      }
    }
  }
  private func wakeLogJob() { jobs.wake(.log) }
  /// Writes a log file, retrying indefinitely, and returns false if the run was abandoned in the meantime.
  private func store(_ cut: LogArchiver.Cut, in current: ArchiverRun, reusing buffer: Guarded<[UInt8]>)
    async throws(BackupError) -> Bool
  {
    let bytes = await onThread { [pageSize = volume.pageSize, compresses = context.compresses] in
      cut.encoded(pageSize: pageSize, compresses: compresses, reusing: buffer.withLock { exchange(&$0, with: []) })
    }
    if cut.size >= LogArchiver.layerBytes / 8 { buffer.withLock { $0 = bytes } }
    if context.compresses { maintenance.recordUncompressedSize(cut.size, of: cut.layer) }
    context.clock.check(cut.commits)
    space.pendingLogBytes = UInt64(bytes.count)
    defer { space.pendingLogBytes = 0 }
    try await jobs.retrying(.log, isWatched: true) { () async throws(BackupError) in
      guard current.number != progress.abandonedRun else { return }
      try space.checkCapacity(for: bytes.count, cut.layer.name)
      try await context.clock.storeJumps(in: current.history)
      try await current.history.write(cut.layer.name, bytes)
      await space.refreshFreeBytes()
    }
    guard current.number != progress.abandonedRun else { return false }
    verification.didWrite(cut.layer.name, size: bytes.count)
    space.addLog(bytes: bytes.count)
    if cut.isFull { bases.deferral.noteFullLogFile(now: SystemClock.now) }
    progress.didStore(cut.layer)
    if space.isLow { jobs.wake(.base) }
    return true
  }
  private func noteArchived(upTo time: UInt64) {
    progress.markComplete(upTo: time)
    if verification.isRestorable { context.status.withLock { $0.latest = time } }
  }
}
