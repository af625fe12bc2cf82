import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// Collects the status of the cluster in a directory for a `HealthCheck`, without resuming a paused cluster.
package struct HealthProbe: Sendable {
  /// The status, or the reason why there is none.
  package enum Outcome: Sendable {
    case observed(HealthCheck.Observation)
    case failed(HealthCheck.Finding)
  }
  private let directory: String
  private let timeout: Duration
  /// Whether to spend up to half of the timeout on waiting for the end of a start or a failover.
  private let awaitsTransitions: Bool

  package init(directory: String, timeout: Duration, awaitsTransitions: Bool = true) {
    self.awaitsTransitions = awaitsTransitions
    self.directory = directory
    self.timeout = min(timeout, .days(1))
  }

  /// Returns the status, and blocks for at most the timeout plus one second, even if the directory's file system hangs.
  package func observe() -> Outcome {
    let (outcome, done) = (Guarded<Outcome?>(nil), ThreadSignal())
    _ = WorkerThread("health probe") {
      let found = collect()
      outcome.withLock { $0 = found }
      done.raise()
    }
    // The extra second lets `ControlClient` time out first, because its error can name the cause.
    _ = done.wait(milliseconds: UInt64(timeout / .milliseconds(1)) + 1000)
    let silence = "the cluster in \(directory) did not answer within \(duration(timeout / .seconds(1)))"
    return outcome.withLock { $0 } ?? .failed(HealthCheck.notResponding.finding(silence))
  }

  /// Returns the findings for the backup of a cluster that is not running, including a failure to read it in time.
  package func findingsInBackup() -> [HealthCheck.Finding] {
    let silence = Self.unreadableBackup("no answer within \(duration(timeout / .seconds(1)))")
    let (findings, done) = (Guarded([silence]), ThreadSignal())
    _ = WorkerThread("backup probe") {
      let found = examineBackup()
      findings.withLock { $0 = found }
      done.raise()
    }
    _ = done.wait(milliseconds: UInt64(timeout / .milliseconds(1)))
    return findings.withLock { $0 }
  }
  private func examineBackup() -> [HealthCheck.Finding] {
    do {
      guard let file = try ClusterFile.load(from: directory), file.backupTo != ClusterFile.noBackup else { return [] }
      var condition = BackupCondition(try BackupSource(directory, named: nil).summary())
      condition.schedule = ScrubSchedule(days: file[stored: "backupScrubDays"])
      return HealthCheck.findings(in: condition, now: SystemClock.wallClock)
    } catch { return [Self.unreadableBackup("\(error)")] }
  }
  private static func unreadableBackup(_ reason: String) -> HealthCheck.Finding {
    HealthCheck.backupStalled.finding("the backup cannot be read, so check its destination: \(reason)")
  }

  private func collect() -> Outcome {
    let start = ContinuousClock.now
    let seconds = Int((timeout / .seconds(1)).rounded(.up))
    do throws(ControlError) {
      let client = try ControlClient(directory: directory, duringStart: false, seconds: seconds)
      // An invalid `cluster.json` is reported as one more problem, so that the other checks still run.
      var (file, fileProblem) = (ClusterFile?.none, "\(ClusterFile.path(in: directory)) is missing")
      do throws(ControlError) { file = try ClusterFile.load(from: directory) } catch { fileProblem = error.description }
      var seen = try observation(client, isRegion: file?.region != nil, seconds: seconds)
      while awaitsTransitions, Self.isInTransition(seen.status), .now < start + timeout / 2 {
        Thread.sleep(forTimeInterval: 0.25)
        seen = try observation(client, isRegion: file?.region != nil, seconds: seconds)
      }
      // If the file is unreadable, the stricter rules for other clusters apply.
      seen.isInService = (try? ManagedNetwork.load(from: directory))?.service != nil
      if file == nil { seen.clusterFileProblem = fileProblem }
      return .observed(seen)
    } catch {
      let rule =
        switch error.reason {
        case .notRunning, .killed, .changing: HealthCheck.notRunning
        default: ContinuousClock.now < start + timeout * 0.9 ? HealthCheck.checkFailed : HealthCheck.notResponding
        }
      return .failed(rule.finding(error.description))
    }
  }

  /// Whether an instance is changing, or the status still lacks facts about the backup, the redundancy or a node's
  /// disk.
  ///
  /// Such states last for a moment after each start, pause, resumption and failover.
  private static func isInTransition(_ status: ClusterStatus) -> Bool {
    guard let backup = status.backup, status.redundancy != nil else { return true }
    return status.instances.contains { $0.state == .changing }
      || backup.place != nil && backup.trouble == nil && (backup.latest == nil || backup.contentsVerifiedAt == nil)
      || status.nodes.contains(where: \.lacksDiskMeasurement)
  }

  private func observation(_ client: ControlClient, isRegion: Bool, seconds: Int) throws(ControlError)
    -> HealthCheck.Observation
  {
    var (status, global) = (ClusterStatus?.none, GlobalStatus?.none)
    try client.ask(ControlRequest(.status), within: seconds) { if case .status(let found) = $0 { status = found } }
    if isRegion {
      try client.ask(ControlRequest(.global(.status)), within: seconds) {
        if case .reply(.global(let found)) = $0 { global = found }
      }
    }
    guard let status, isRegion == (global != nil) else {
      throw ControlError("the cluster in \(directory) sent no status; check that it runs the same release")
    }
    var seen = HealthCheck.Observation(status, now: SystemClock.wallClock)
    seen.global = global
    return seen
  }
}
