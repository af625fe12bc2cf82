import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolumeHost

/// Whether a cluster has been without commits, changes and failed health checks for a while.
struct Idleness: Sendable {
  /// The number of consecutive rounds of health checks without activity after which a cluster is idle.
  private static let idleRoundsMin = 20

  fileprivate var idleRounds = 0
  fileprivate var vdl: LSN?
  /// Whether a check has failed while the cluster was idle, and has not succeeded since.
  fileprivate var hasFailedCheck = false

  var isIdle: Bool { idleRounds >= Self.idleRoundsMin }
}

// An idle cluster checks its instances up to five times less often, without taking longer to detect a failure.
//
// An instance that terminates triggers a callback. The first check of a hung instance comes later, but the following
// checks make up for that by skipping the usual interval.
extension Cluster {
  /// Runs one round of health checks, and returns the time of the next one, or nil if the cluster has stopped.
  func checkAndSchedule() -> Instant? {
    let vdl = volume?.vdl ?? hosts?.writer?.vdl
    if idleness.isIdle, let before = idleness.vdl, vdl != before { noteFirstCommit(after: before) }
    let isInactive = vdl == idleness.vdl && !isChanging && abandoned.isEmpty && members.allSatisfy { watchIfHealthy($0) }
    if !isInactive { leaveIdleness() }
    if !hasUnansweredCheck { idleness.hasFailedCheck = false }
    (idleness.idleRounds, idleness.vdl) = (isInactive ? idleness.idleRounds + 1 : 0, vdl)
    guard tick() else { return nil }
    let checks = configuration.healthChecks
    guard idleness.isIdle else { return SystemClock.now.advanced(byMilliseconds: checks.intervalMilliseconds) }
    if let vdl { openedVolume?.whenVDLPasses(vdl, owner: "cluster") { [checkAlarm] in checkAlarm.ring() } }
    let interval = min(checks.intervalMilliseconds, 3_600_000)
    let longer = isPaused ? 1000 : min(5 * interval, checks.timeoutMilliseconds)
    return SystemClock.now.next(multipleOf: max(interval, longer) * 1_000_000)
  }
  /// Returns whether an instance needs no frequent checks, and if so, subscribes to its termination.
  private func watchIfHealthy(_ member: Member) -> Bool {
    guard member.state != .paused else { return true }
    guard member.state == .available, member.failureScore == 0, !member.isBeingChecked,
      let engine = member.run.flatMap(host.engine) as? any EndReportingEngineInstance
    else { return false }
    engine.whenEnded { [weak self] in Task { [self] in await self?.endIdleness() } }
    return true
  }
  /// Excludes the idle time since the last check from the lag of the readers that were up to date before this commit.
  private func noteFirstCommit(after vdl: LSN) {
    for i in members.indices {
      guard let position = members[i].run.flatMap(host.position), position.applied >= vdl else { continue }
      members[i].caughtUpAt = SystemClock.wallClock
    }
  }

  /// Returns to the configured intervals at once.
  func endIdleness() {
    if idleness.isIdle { checkAlarm.ring() }
    leaveIdleness()
  }
  private var hasUnansweredCheck: Bool { members.contains { $0.isBeingChecked || $0.failureScore > 0 } }
  private func leaveIdleness() {
    if idleness.isIdle {
      measuringAlarm.ring()
      idleness.hasFailedCheck = hasUnansweredCheck
    }
    idleness.idleRounds = 0
  }
  /// Starts the next check at once if idleness has delayed the first one that failed.
  ///
  /// A check that fails quickly is not repeated before the configured interval has passed.
  func noteFailedCheck(begunAt begin: Instant) {
    leaveIdleness()
    guard idleness.hasFailedCheck else { return }
    let due = begin.advanced(byMilliseconds: configuration.healthChecks.intervalMilliseconds)
    Task { [checkAlarm] in
      try? await Task.sleep(for: .nanoseconds(due.nanoseconds(since: SystemClock.now)))
      checkAlarm.ring()
    }
  }
}
