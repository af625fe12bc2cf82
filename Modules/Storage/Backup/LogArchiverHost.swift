import BorealisMetadataStore
import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// The configuration of a `LogArchiverHost`.
package struct ArchiverSettings: Sendable {
  package var place: BackupDestination
  package var places: KnownPlaces
  package var cluster: String
  package var engine: String
  /// The retention period.
  package var window: Duration {
    get { changedWindow.withLock { $0 } ?? initialWindow }
    set { initialWindow = newValue }
  }
  private var initialWindow: Duration
  private let changedWindow = Guarded<Duration?>(nil)
  /// A format level that the volume has reached since it was opened, which all copies of these settings share.
  package let raisedFormatLevel = Guarded(FormatLevel.first)
  /// Whether log files and base backups are compressed if the format level allows it.
  package var compresses = true
  /// Whether the log is archived; inherited pages are copied either way.
  package var isOn = true
  /// The maximum time for which a durable record is buffered before its log file is written.
  package var interval: Duration
  /// The time after which a call to the destination that has not returned is reported.
  package var callTimeout = Duration.seconds(30)
  /// The time between two checkpoints of a running cluster.
  package var checkpointInterval = Duration.seconds(300)
  /// The time between verifications, each followed by garbage collection, and the minimum time between base backups.
  package var (collectionInterval, baseInterval) = (Duration.seconds(60), Duration.seconds(600))
  /// The size in bytes up to which the log's growth does not trigger a base backup, however small the volume is.
  package var logBytesMin: UInt64 = 256 << 20
  /// The maximum size of the log from which a base backup is built without reading the volume.
  ///
  /// The size is limited because the indexes of that log are held in memory.
  package var mergedLogBytesMax = SystemInfo.memoryBytes / 2
  /// Whether a clone stores a copy of its source in its own destination, if the source is in another one.
  package var copiesSource = false
  /// Receives the identifier of the history, if known, and the volume's last LSN if the writer has stopped; may block.
  package var onPosition: (@Sendable (_ history: String?, _ end: LSN?) -> Void)?

  package init(
    place: BackupDestination, places: KnownPlaces, cluster: String, engine: String, window: Duration, interval: Duration
  ) {
    (self.place, self.places, self.cluster, self.engine) = (place, places, cluster, engine)
    (initialWindow, self.interval) = (window, interval)
  }
  /// Changes the retention period in all copies of these settings, including those of running archivers.
  package func changeWindow(to window: Duration) { changedWindow.withLock { $0 = window } }
}

/// Runs the continuous backup of one writer.
///
/// It drives a `LogArchiver`, writes log files and base backups, verifies the destination, and deletes expired objects.
/// Each of these jobs is a task that is identified by a name.
///
/// Commits never wait for the backup. The objects describe only durable records and never become invalid, so the
/// archiver of a fenced writer cannot corrupt the backup.
package actor LogArchiverHost {
  /// One period of archiving without gaps: its history, its random number and its progress.
  struct Run: Sendable {
    let history: BackupHistory
    let lineage: VolumeLineage
    let number: UInt32
    /// The last position that is in the sink.
    var archived: ArchivePosition
    /// The end of the history when the run began.
    let former: ArchivePosition?
    /// Whether the volume has had a complete backup in this history, which the run expected to continue.
    let isResumed: Bool
    /// The time up to which no commit after `archived` was acknowledged.
    var completeAt: UInt64 = 0
    /// The end of the history; after a gap, this is the end of the earlier log until the run has stored a log file.
    var head: ArchivePosition? { archived.run == 0 ? former : archived }
  }
  /// The time in nanoseconds for which a problem must persist before it is reported and waiting callers fail.
  private static let stallTimeout: UInt64 = 5_000_000_000

  let volume: Volume
  let settings: ArchiverSettings
  let emit: @Sendable (BackupEvent) -> Void
  let notify: @Sendable (BackupNotice) -> Void
  nonisolated let shown: Guarded<BackupStatus>
  /// The time after which the last verification is too old for its window to be shown.
  nonisolated let verifiedUntil = Guarded(Instant.zero)
  private let inbox = Inbox()
  private let peer: PeerID
  private var tasks: [Task<Void, Never>] = []
  var run: Run?
  var verifier = ArchiveVerifier()
  /// The numbers of the last verification that was requested, and of the last one that was completed.
  var verifications: (wanted: UInt64, done: UInt64) = (0, 0)
  /// The run during which the last verification took place.
  var verifiedRun: UInt32?
  /// The base backup from which the head could be restored at the last verification.
  var verifiedBase: ArchiveBase?
  /// Whether the backup had damaged contents, so that the next base backup must be read from the volume.
  var needsFullBase = false
  /// The end of the run's log at the last verification, or nil if it could not be restored.
  var restorableHead: ArchivePosition?
  var isRestorable: Bool { restorableHead != nil }
  /// Whether lost objects have made the head unrestorable, and no base backup has repaired that yet.
  var isDamaged = false
  var isBaseExpired = false
  /// The descriptions of damaged snapshots and holds, and the warnings of the sink, that have been reported.
  var (damagedPins, warnings): ([String], Set<String>) = ([], [])
  /// What is wrong with the backups from which the volume inherits pages, or nil if nothing is.
  var sourceProblem: String?
  /// The number of objects at the last verification.
  var objectCount = 0
  /// The free space of a destination that is limited only by its disk.
  var freeBytes: Int64?
  /// The listing that the upkeep job is working on, or nil while that job is idle.
  var inventory: Inventory?
  var isUpkeepWanted = false
  /// The checkpoints in the destination, the oldest first.
  var checkpoints: [ArchiveCheckpoint] = []
  /// The object whose deletion failed most recently, or nil if it has been deleted since.
  var undeleted: String?
  /// The sizes in bytes of the newest base backup and of the log since then.
  var (baseBytes, logBytes): (UInt64, UInt64) = (0, 0)
  /// The uncompressed sizes of the compressed log files that this archiver has written.
  var layerSizes: [String: Int] = [:]
  /// The part name prefix of the base backup in progress; `newestBase` is that of the last complete one.
  var baseInProgress: String?
  var newestBase: String?
  var isSinkFull = false
  /// The size in bytes of the log file that is being written to the sink.
  var storingBytes: UInt64 = 0
  /// The run that must end without storing its last log file, because the sink is full.
  var abandoned: UInt32?
  /// The earliest time at which the volume may be read again to estimate the size of a base backup.
  var nextSizing = ContinuousClock.now
  /// The highest LSN that a caller is waiting to have archived.
  private var wanted = LSN.zero
  private var jobProblems: [String: (text: String, since: Instant)] = [:]
  /// The start of each job's current call to the destination.
  private var calls: [String: Instant] = [:]
  private var isProblemReported = false
  private var (isHandingOver, isStopped) = (false, false)
  private var jobSleeps: [String: Task<Void, Never>] = [:]

  /// Makes the writer retain its durable records from now on; `start` begins to archive them.
  package init(
    _ volume: Volume, _ settings: ArchiverSettings, onEvent: @escaping @Sendable (BackupEvent) -> Void,
    onNotice: @escaping @Sendable (BackupNotice) -> Void = { _ in }
  ) {
    (self.volume, self.settings, emit, notify) = (volume, settings, onEvent, onNotice)
    shown = Guarded(
      BackupStatus(
        place: settings.isOn ? settings.place.address : nil, windowSeconds: settings.window.nanoseconds / 1_000_000_000)
    )
    peer = volume.access.newPeer()
    guard settings.isOn else { return }
    _ = volume.takeDurableBatches()
    volume.holdLog(after: volume.vdl)
  }
  /// Whether new log files and base backups are compressed.
  var compresses: Bool { settings.compresses && Format.layerFoot.allows(2, at: formatLevel) }
  var formatLevel: Int {
    let machines = (volume.access.transport as? any FormatLevelSource)?.formatLevel ?? FormatLevel.first
    return max(machines, volume.metadata.formatLevel, settings.raisedFormatLevel.withLock { $0 })
  }
  /// The current state of the backup, which can be read without waiting for the actor.
  package nonisolated var status: BackupStatus {
    var status = shown.withLock { $0 }
    status.windowSeconds = settings.window.nanoseconds / 1_000_000_000
    let start = retentionStart
    if SystemClock.now < verifiedUntil.withLock({ $0 }), let latest = status.latest, latest >= start {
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
    guard settings.isOn else { return await former?.stop(isOrderly: false) ?? () }
    volume.access.transport.register(peer, inbox)
    tasks = [
      Task {
        await former?.handOver()
        await runJob("log") { () async throws(BackupError) in try await archiveLog() }
      },
      Task { await runJob("base") { () async throws(BackupError) in try await runBaseBackups() } },
      Task { await runJob("upkeep") { () async throws(BackupError) in try await runMaintenance() } },
      Task { await runJob("verify") { () async throws(BackupError) in try await runVerifications() } },
      Task { await watchCalls() },
    ]
  }
  /// Stores the buffered records and stops, because the nodes may coalesce them once this writer is fenced.
  private func handOver() async {
    isHandingOver = true
    wake("log")
    if let log = tasks.first { _ = await withTimeLimit(milliseconds: 2000) { await log.value } }
    await stop(isOrderly: false)
  }
  /// Starts the jobs that copy inherited pages to the volume and to its backup, if either needs them.
  package func startCopying() {
    tasks.append(Task { await maintainSource() })
    tasks.append(Task { await runJob("copy") { () async throws(BackupError) in try await copyInheritedPages() } })
  }
  /// Waits a few seconds at most for the commit with which archiving begins, which a closed volume would refuse.
  package func prepareToStop() async {
    let begin = SystemClock.now
    while run == nil, !tasks.isEmpty, jobProblems["log"] == nil, !volume.isMirroring {
      guard SystemClock.now.nanoseconds(since: begin) < Self.stallTimeout else { return }
      guard (try? await Task.sleep(for: .milliseconds(1))) != nil else { return }
    }
  }
  /// Stops all jobs; if `isOrderly` is true, it first archives the durable log, unless the sink fails.
  package func stop(isOrderly: Bool) async {
    if isOrderly, settings.isOn {
      let end = volume.vdl
      _ = await withTimeLimit(milliseconds: 30_000) { try? await self.waitForLog(upTo: end, returnsOnProblem: true) }
      // The first base backup of a small volume takes only milliseconds, so it is worth a short wait.
      for _ in 0..<100 where !isRestorable && baseInProgress != nil { try? await Task.sleep(for: .milliseconds(5)) }
      if jobProblems["log"] == nil {
        _ = await withTimeLimit(milliseconds: 5000) { try? await self.writeLastCheckpoint() }
      }
      // Objects that remain in the spool are forwarded after the next start.
      let isForwarded = await withTimeLimit(milliseconds: 30_000) { [place = settings.place] in
        (try? await place.forward()) != nil
      }
      warnIfIncomplete(upTo: end, isForwarded: isForwarded == true)
    }
    for task in tasks + jobSleeps.values { task.cancel() }
    volume.access.transport.unregister(peer)
    // `holdLog` stays in effect, so that the nodes keep the records that the next writer has to archive.
    let ending = tasks
    (tasks, isStopped) = ([], true)
    // The jobs must have ended on return, because the caller may remove the cluster directory next.
    if isOrderly { _ = await withTimeLimit(milliseconds: 5000) { for task in ending { await task.value } } }
  }
  /// Warns if a graceful stop leaves commits up to `end` outside the destination.
  private func warnIfIncomplete(upTo end: LSN, isForwarded: Bool) {
    let isArchived = run.map { $0.archived.lsn >= end && $0.archived.run == $0.number } ?? false
    let spool = settings.place.spool
    guard !isStopped, !volume.isMirroring, !isArchived || !isForwarded else { return }
    let reason = jobProblems["log"]?.text ?? spool?.forwardingFailure.map { "\($0)" } ?? "archiving timed out"
    let message =
      "the writer has stopped, but the backup in \(settings.place.address) may lack its last commits (\(reason)); "
      + "keep the cluster's storage until a writer has run with a working destination"
    notify(BackupNotice(name: "backupWarning", message: message))
  }

  /// Waits until a listing of the destination shows that every durable commit can be restored.
  ///
  /// If objects are missing, it waits for the base backup that repairs the backup.
  ///
  /// - Returns: The history and the end of its log.
  /// - Throws: The problem that has stalled the backup for several seconds.
  package func flush() async throws(BackupError) -> (history: BackupHistory, head: ArchivePosition) {
    guard settings.isOn else { throw BackupError(.refused, "backups are disabled for cluster \(settings.cluster)") }
    let (end, begin) = (volume.vdl, SystemClock.now)
    while true {
      do throws(BackupError) { try await waitForLog(upTo: end) } catch { throw namingGap(error) }
      try await waitForVerification()
      if let run, let head = restorableHead, head.lsn >= end {
        try await settings.place.forward()
        return (run.history, head)
      }
      wake("base")
      do throws(BackupError) {
        while !isRestorable { try await pause(since: begin, for: ["base", "verify", "log"]) }
      } catch { throw namingGap(error) }
    }
  }
  /// Adds the commits that cannot be restored to the error of a repair that has stalled.
  private func namingGap(_ error: BackupError) -> BackupError {
    guard isDamaged, error.code == .sink else { return error }
    let gap = shown.withLock { $0.latest }.map { "the commits after \(utc($0))" } ?? "all commits"
    return BackupError(
      .notRestorable,
      "\(gap) are missing from the backup in \(settings.place.address), and cannot be restored until a new base "
        + "backup is complete; \(error)")
  }
  /// Waits until the log is archived up to `lsn`; with `returnsOnProblem`, it returns as soon as archiving fails.
  func waitForLog(upTo lsn: LSN, returnsOnProblem: Bool = false) async throws(BackupError) {
    let begin = SystemClock.now
    // Every run begins by committing its lineage, so it always has a record to archive.
    while run.map({ $0.archived.lsn < lsn || $0.archived.run != $0.number }) ?? true {
      wanted = max(wanted, lsn, volume.vdl)
      wake("log")
      if returnsOnProblem, jobProblems["log"] != nil { return }
      try await pause(since: begin, for: ["log"])
    }
  }
  /// Sleeps briefly for a caller that has waited since `begin`, and throws if one of `jobs` keeps failing.
  func pause(since begin: Instant, for jobs: [String]) async throws(BackupError) {
    for trouble in jobs.compactMap({ jobProblems[$0] })
    where SystemClock.now.nanoseconds(since: max(begin, trouble.since)) > Self.stallTimeout {
      throw BackupError(.sink, "the backup is stalled: \(trouble.text)")
    }
    guard !isStopped, (try? await Task.sleep(for: .milliseconds(1))) != nil else {
      throw BackupError(.cluster, "the writer stopped before its log was archived; try again")
    }
  }

  // MARK: The log

  private func archiveLog() async throws(BackupError) {
    var isAfterGap = false
    while !Task.isCancelled {
      var machine = try await beginRun(isAfterGap: isAfterGap)
      try await follow(&machine)
      guard machine.isLost || run?.number == abandoned && !isHandingOver else { return }
      emit(machine.isLost ? .gap(afterLSN: machine.reached.value) : .startedOver)
      isAfterGap = true
    }
  }

  /// Records a new run in the volume, and finds the archived position from which it continues.
  private func beginRun(isAfterGap: Bool) async throws(BackupError) -> LogArchiver {
    (run, restorableHead) = (nil, nil)
    var (start, time) = (ArchivePosition(volume.vdl, run: 0), UInt64(0))
    if isAfterGap { volume.holdLog(after: start.lsn) }
    var lineage = try await readLineage()
    var history = BackupHistory(lineage.history, in: settings.place)
    let isUsable = try await retrying("log", isWatched: true) { [history] () async throws(BackupError) in
      lineage.runs.isEmpty ? true : try await history.maintainKey()
    }
    if !isUsable {
      lineage = VolumeLineage(history: .random(in: 1...UInt64.max))
      history = BackupHistory(lineage.history, in: settings.place)
      emit(.newHistory(history.identifier))
    }
    var wasCardLost = false
    let map = try await retrying("log", isWatched: true) { () async throws(BackupError) in
      // A destination that looks empty but rejects writes is unavailable, and may return with the log to continue.
      if !lineage.runs.isEmpty, try await history.repair(card) { wasCardLost = true }
      return try await history.map()
    }
    var former = map.head
    checkpoints = map.checkpoints
    if let head = map.head {
      // Another copy of the volume has written to this history if the head has an unknown run, or if it continues a
      // known run beyond the LSN at which that run ended in this volume.
      if !lineage.runs.contains(head.run) || head.lsn > start.lsn || volume.truncation.isVoid(head.lsn) {
        lineage = VolumeLineage(history: .random(in: 1...UInt64.max))
        history = BackupHistory(lineage.history, in: settings.place)
        (former, verifier, checkpoints) = (nil, ArchiveVerifier(), [])
        emit(.newHistory(history.identifier))
      } else if !isAfterGap {
        (start, time) = (head, map.steps(backFrom: head).first { _ in true }?.layer.lastTime ?? 0)
      }
    }
    let number = UInt32.random(in: 1...UInt32.max)
    let hadBase = wasCardLost || !checkpoints.isEmpty || !map.allBases.isEmpty
    let isResumed = hadBase && !isAfterGap && !lineage.runs.isEmpty
    lineage.runs = lineage.runs.suffix(VolumeLineage.runsMax - 1) + [number]
    // A secondary Region may have to catch up before it can write. The nodes retain the log in the meantime.
    try await retrying("log") { [lineage] () async throws(BackupError) in try await write(lineage) }
    try await retrying("log", isWatched: true) { [history] () async throws(BackupError) in
      try await history.writeCardIfAbsent(card)
    }
    run = Run(history: history, lineage: lineage, number: number, archived: start, former: former, isResumed: isResumed)
    shown.withLock { $0.history = history.identifier }
    requestVerification()
    return LogArchiver(
      after: start, time: time, run: number, truncation: volume.truncation,
      envelope: MessageHeader(volume: volume.access.volume, sender: peer, volumeEpoch: volume.epoch))
  }
  var card: HistoryCard { HistoryCard(cluster: settings.cluster, engine: settings.engine, pageSize: volume.pageSize) }
  private func readLineage() async throws(BackupError) -> VolumeLineage {
    let (volume, new) = (volume, VolumeLineage(history: .random(in: 1...UInt64.max)))
    guard volume.rawPagesInUse(of: VolumeLineage.page.object, from: 0) != nil else { return new }
    let page = try await onThread(throwing: { () throws(BackupError) -> [UInt8] in
      let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: volume.pageSize, alignment: 16)
      defer { buffer.deallocate() }
      do throws(VolumeError) { try volume.read(VolumeLineage.page, at: nil, into: buffer) } catch {
        throw BackupError(error)
      }
      return Array(buffer)
    })
    return (try? VolumeLineage(decoding: page)) ?? new
  }
  /// Commits the lineage, followed by the time so that the page always changes.
  func write(_ lineage: VolumeLineage) async throws(BackupError) {
    let bytes = lineage.encoded + withUnsafeBytes(of: SystemClock.wallClock.littleEndian) { Array($0) }
    try await onThread(throwing: { [volume] () throws(BackupError) in
      do throws(VolumeError) { try volume.writeOwn(bytes, to: VolumeLineage.page) } catch {
        throw BackupError(error)
      }
    })
  }

  /// Archives until the task is cancelled, or records are lost.
  private func follow(_ machine: inout LogArchiver) async throws(BackupError) {
    var due = SystemClock.now
    while !Task.isCancelled, !machine.isLost, let current = run, current.number != abandoned {
      let (seenAt, vdl, now) = (SystemClock.wallClock, volume.vdl, SystemClock.now)
      for batch in volume.takeDurableBatches() { machine.add(batch) }
      for answer in inbox.take() { machine.receive(answer, vdl: vdl) }
      let isWanted = wanted > current.archived.lsn && machine.reached >= wanted
      if let cut = machine.take(isDue: isWanted || isHandingOver || now >= due) {
        shown.withLock { [backlog = machine.backlog] in $0.backlogBytes = UInt64(backlog + cut.size) }
        guard try await store(cut, in: current) else { return }
        due = now.advanced(byNanoseconds: settings.interval.nanoseconds)
        noteArchived(upTo: cut.layer.through.lsn >= vdl ? seenAt : cut.layer.lastTime)
        machine.recycle(cut)
        continue
      }
      guard !isHandingOver else { return }
      shown.withLock { [backlog = machine.backlog] in $0.backlogBytes = UInt64(backlog) }
      if current.archived.lsn >= vdl { noteArchived(upTo: seenAt) }
      var out: [Outgoing] = []
      machine.pull(upTo: vdl, from: machine.reached < vdl ? volume.configurations : [], now: now, into: &out)
      // A node in this process may read its disk on the sender's thread.
      if !out.isEmpty { await onThread { [transport = volume.access.transport, out] in transport.send(out) } }
      let isIdle = out.isEmpty && wanted <= current.archived.lsn
      if isIdle, current.archived.lsn >= vdl {
        machine.releaseMemory()
        volume.whenVDLPasses(vdl, owner: "archiver") { [weak self] in Task { [self] in await self?.wake("log") } }
        await sleepJob("log", for: SystemClock.untilNextSecond)
      } else {
        await sleepJob("log", for: .milliseconds(isIdle ? 50 : 1))
      }
    }
  }
  /// Writes a log file, retrying indefinitely, and returns false if the run was abandoned in the meantime.
  private func store(_ cut: LogArchiver.Cut, in current: Run) async throws(BackupError) -> Bool {
    let bytes = await onThread { [pageSize = volume.pageSize, compresses] in
      cut.encoded(pageSize: pageSize, compresses: compresses)
    }
    if compresses { layerSizes[cut.layer.name] = cut.size }
    storingBytes = UInt64(bytes.count)
    defer { storingBytes = 0 }
    try await retrying("log", isWatched: true) { () async throws(BackupError) in
      guard current.number != abandoned else { return }
      try checkCapacity(for: bytes.count, cut.layer.name)
      try await current.history.write(cut.layer.name, bytes)
      freeBytes = await settings.place.freeBytes()
    }
    guard current.number != abandoned else { return false }
    run?.archived = cut.layer.through
    verifier.wrote(cut.layer.name, size: bytes.count)
    logBytes += UInt64(bytes.count)
    shown.withLock { $0.bytes += UInt64(bytes.count) }
    volume.holdLog(after: cut.layer.through.lsn)
    if isLowOnSpace { wake("base") }
    return true
  }
  private func noteArchived(upTo time: UInt64) {
    run?.completeAt = time
    if isRestorable { shown.withLock { $0.latest = time } }
  }

  // MARK: Retries and problem reports

  /// Runs a job until it returns, and restarts it after each failure.
  private func runJob(_ job: String, _ body: () async throws(BackupError) -> Void) async {
    try? await retrying(job, body)
  }
  /// Retries `body` with exponential backoff; throws only if the task is cancelled or the writer has ended.
  ///
  /// - Parameter isWatched: Whether an attempt that takes longer than `callTimeout` is reported as a problem.
  func retrying<T>(_ job: String, isWatched: Bool = false, _ body: () async throws(BackupError) -> T)
    async throws(BackupError) -> T
  {
    var pause = Duration.milliseconds(100)
    while true {
      do throws(BackupError) {
        if isWatched { calls[job] = SystemClock.now }
        defer { if isWatched { calls[job] = nil } }
        let result = try await body()
        note(nil, of: job)
        return result
      } catch {
        if Task.isCancelled { throw error }
        let hasEnded = error.code == .cluster && (volume.hasEnded || volume.isFenced)
        note(error.description, of: job, isReported: !hasEnded)
        if hasEnded { throw error }
        if error.sinkError?.code == .full { handleFullSink() }
        // Base backups back off longer, because each attempt may read the whole volume. A waiting caller can end the
        // backoff early, so the fixed sleep limits the retry rate.
        try? await Task.sleep(for: .milliseconds(100))
        await sleepJob(job, for: pause)
        pause = min(pause * 2, .seconds(job == "base" ? 1800 : 10))
      }
    }
  }
  /// Reports calls to the destination that neither return nor fail, as on an NFS mount whose server is down.
  private func watchCalls() async {
    while !Task.isCancelled {
      await sleepJob("watch", for: min(SystemClock.untilNextSecond + .seconds(1), settings.callTimeout))
      for (job, begin) in calls where SystemClock.now.nanoseconds(since: begin) > callTimeout.nanoseconds {
        let seconds = callTimeout.components.seconds
        note("\(settings.place.address) has not answered a request within \(seconds) s; check the destination", of: job)
      }
    }
  }
  func hasProblem(_ job: String) -> Bool { jobProblems[job] != nil }
  func note(_ trouble: String?, of job: String, isReported: Bool = true) {
    jobProblems[job] = trouble.map { ($0, jobProblems[job]?.since ?? SystemClock.now) }
    let oldest = jobProblems.values.min { $0.since < $1.since }
    shown.withLock { $0.trouble = oldest?.text }
    if let oldest,
      isReported, !isProblemReported, SystemClock.now.nanoseconds(since: oldest.since) > Self.stallTimeout
    {
      isProblemReported = true
      emit(.trouble(oldest.text))
    } else if oldest == nil, isProblemReported {
      isProblemReported = false
      emit(.troubleEnded)
    }
  }
  /// Sleeps for `time`, or until `wake` is called for the job or the archiver stops.
  func sleepJob(_ job: String, for time: Duration) async {
    guard !Task.isCancelled else { return }
    let timer = Task { _ = try? await Task.sleep(for: time) }
    jobSleeps[job] = timer
    await timer.value
  }
  func wake(_ job: String) { jobSleeps[job]?.cancel() }
}
