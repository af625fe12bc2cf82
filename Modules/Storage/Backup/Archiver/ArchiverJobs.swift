import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// Lets the jobs of a `LogArchiverHost` sleep, wake each other and retry, and reports those that keep failing.
///
/// A job is one of the archiver's long-running tasks. It has a problem from a failed attempt until its next successful
/// one. The status shows the oldest problem.
final class ArchiverJobs {
  /// The archiver's jobs.
  ///
  /// In the order of the cases, they archive the log, write base backups, delete expired objects, verify the backup,
  /// run `watchCalls`, copy inherited pages into the volume, maintain the backup's copy of a clone's source, and read
  /// the whole backup.
  enum Job { case log, base, maintenance, verify, watch, copy, source, scrub }
  /// The time in nanoseconds for which a problem must persist before it is reported and waiting callers fail.
  static let stallTimeout: UInt64 = 5_000_000_000

  private let context: ArchiverContext
  private var problems: [Job: (text: String, since: Instant)] = [:]
  /// The start of each job's current attempt, if `retrying` was called with `isWatched`.
  private var calls: [Job: Instant] = [:]
  private var timers: [Job: Task<Void, Never>] = [:]
  private var isProblemReported: Bool = false
  private(set) var isStopped: Bool = false
  /// Called before an attempt that found the sink full is retried.
  var onFullSink: () -> Void = {}
  /// The actor on which all jobs must run, which debug builds check.
  weak var owner: LogArchiverHost?

  init(_ context: ArchiverContext) { self.context = context }

  /// Runs a job until it returns, and restarts it after each failure.
  func run(_ job: Job, _ body: () async throws(BackupError) -> Void) async {
    // `retrying` throws only once the archiver or its writer has stopped; the next writer's archiver then takes over.
    try? await retrying(job, body)
  }
  /// Retries `body` with exponential backoff; throws only if the task is cancelled or the writer has ended.
  ///
  /// `body` must have no capture list, because Swift 6.3 may then run it outside the actor.
  ///
  /// - Parameter isWatched: Whether `watchCalls` reports an attempt that takes too long.
  func retrying<T>(_ job: Job, isWatched: Bool = false, _ body: () async throws(BackupError) -> T)
    async throws(BackupError) -> T
  {
    var pause = Duration.milliseconds(100)
    while true {
      do throws(BackupError) {
        if isWatched { calls[job] = SystemClock.now }
        defer { if isWatched { calls[job] = nil } }
        let result = try await body()
        setProblem(nil, of: job)
        return result
      } catch {
        if Task.isCancelled { throw error }
        let hasEnded = error.code == .cluster && (context.volume.hasEnded || context.volume.isFenced)
        // The event for a stalled job says that commits are not affected, which is false for unreadable inherited
        // pages. `BackupVerification` reports those.
        setProblem(error.description, of: job, isReported: !hasEnded && !(job == .copy && error.code == .damaged))
        if hasEnded { throw error }
        if error.sinkError?.code == .full { onFullSink() }
        // A caller that waits for the job can end the second sleep with `wake`. The first sleep limits the retry rate
        // in that case.
        try? await Task.sleep(for: .milliseconds(100))
        await sleep(job, for: pause)
        // Base backups back off longer, because each attempt may read the whole volume.
        pause = min(pause * 2, .seconds(job == .base ? 1800 : 10))
      }
    }
  }
  /// Reports calls to the destination that neither return nor fail, as on an NFS mount whose server is down.
  func watchCalls(timeout: () -> Duration) async {
    while !Task.isCancelled {
      await sleep(.watch, for: min(SystemClock.untilNextSecond + .seconds(1), context.settings.callTimeout))
      for (job, begin) in calls where SystemClock.now.nanoseconds(since: begin) > timeout().nanoseconds {
        let seconds = timeout().components.seconds
        setProblem(
          "\(context.settings.place.address) has not answered a request within \(seconds) s; check the destination",
          of: job)
      }
    }
  }
  func problem(of job: Job) -> String? { problems[job]?.text }
  func setProblem(_ problem: String?, of job: Job, isReported: Bool = true) {
    owner?.assertIsolated()
    problems[job] = problem.map { ($0, problems[job]?.since ?? SystemClock.now) }
    let oldest = problems.values.min { $0.since < $1.since }
    context.status.withLock { $0.trouble = oldest?.text }
    if let oldest,
      isReported, !isProblemReported, SystemClock.now.nanoseconds(since: oldest.since) > Self.stallTimeout
    {
      isProblemReported = true
      context.emit(.trouble(oldest.text))
    } else if oldest == nil, isProblemReported {
      isProblemReported = false
      context.emit(.troubleEnded)
    }
  }
  /// Sleeps for `time`, or until `wake` is called for the job or the archiver stops.
  func sleep(_ job: Job, for time: Duration) async {
    guard !Task.isCancelled else { return }
    let timer = Task {
      // Swift keeps the memory of a cancelled sleep until its deadline, so a long sleep is divided into short ones.
      let end = ContinuousClock.now + time
      repeat {
        try? await Task.sleep(until: min(end, .now + .seconds(60)))
      } while !Task.isCancelled && ContinuousClock.now < end
    }
    timers[job] = timer
    await timer.value
  }
  /// Sleeps for as long as `pace` demands after a step that began at `begin`, unless the task is cancelled.
  func rest(_ job: Job, afterStepFrom begin: Instant, _ pace: BackupPace, situation: () -> BackupPace.Situation) async {
    let end: Instant = SystemClock.now
    while !Task.isCancelled {
      let rested: UInt64 = SystemClock.now.nanoseconds(since: end)
      let pause: UInt64 = pace.pause(worked: end.nanoseconds(since: begin), rested: rested, situation())
      guard pause > 0 else { return }
      await sleep(job, for: .nanoseconds(pause))
    }
  }
  func wake(_ job: Job) {
    owner?.assertIsolated()
    timers[job]?.cancel()
  }
  /// Sleeps for 1 ms in the polling loop of a caller that has waited for `jobs` since `begin`.
  ///
  /// It throws if one of those jobs has had a problem for more than `stallTimeout` of that wait, if the archiver has
  /// stopped, or if the task is cancelled.
  func pause(since begin: Instant, for jobs: [Job]) async throws(BackupError) {
    for problem in jobs.compactMap({ problems[$0] })
    where SystemClock.now.nanoseconds(since: max(begin, problem.since)) > Self.stallTimeout {
      throw BackupError(.sink, "the backup is stalled: \(problem.text)")
    }
    guard !isStopped, (try? await Task.sleep(for: .milliseconds(1))) != nil else {
      throw BackupError(.cluster, "the writer stopped before its log was archived; try again")
    }
  }
  /// Wakes all jobs, whose tasks must have been cancelled, and makes `pause` throw from now on.
  func stop() {
    for timer in timers.values { timer.cancel() }
    isStopped = true
  }
}
