import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolumeHost

/// Whether a cluster has been inactive for a while.
///
/// Activity includes commits, failed health checks, and operations such as a failover.
struct Idleness: Sendable {
  /// The number of consecutive rounds of health checks without activity after which a cluster is idle.
  private static let idleRoundsMin = 20

  fileprivate var idleRounds = 0
  fileprivate var vdl: LSN?
  /// Whether a health check was pending or had failed when the idle period ended.
  ///
  /// It is reset by the first round that finds no instance with a pending or failed check.
  fileprivate var hasFailedCheck = false

  var isIdle: Bool { idleRounds >= Self.idleRoundsMin }
}

// An idle cluster checks its instances less often, without taking longer to detect a failure.
//
// An instance that terminates is noticed at once, through a callback. A hung instance is declared failed after several
// missed checks. In an idle cluster, the longer interval delays the first of those checks. The following checks make up
// for that delay by running without the usual wait between them.
extension Cluster {
  /// Runs one round of health checks, and returns the time of the next one, or nil if the cluster has stopped.
  func checkAndSchedule() -> Instant? {
    let vdl = volume?.vdl ?? hosts?.writer?.vdl
    if idleness.isIdle, let before = idleness.vdl, vdl != before { noteFirstCommit(after: before) }
    let areHealthy: Bool = members.allSatisfy { watchIfHealthy($0) }
    let isInactive = vdl == idleness.vdl && !isChanging && abandoned.isEmpty && areHealthy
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
    engine.whenEnded { [weak self, checkAlarm] in
      Task { [self] in
        await self?.endIdleness()
        checkAlarm.ring()
      }
    }
    return true
  }
  /// Marks the readers that had reached `vdl`, the VDL of the idle period, as up to date now.
  ///
  /// Otherwise, the long interval since the last check would count as replica lag after the first new commit.
  private func noteFirstCommit(after vdl: LSN) {
    for i in members.indices {
      guard let position = members[i].run.flatMap(host.position), position.applied >= vdl else { continue }
      members[i].caughtUpAt = SystemClock.wallClock
    }
  }

  /// Ends the idle period, so that health checks and load measurements return to their usual intervals at once.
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
  /// Schedules the next check early after a failed one, if the cluster was idle when the failures began.
  ///
  /// The next check starts one configured interval after `begin`, or immediately if that time has passed.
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
