/// Decides how long a base backup or a scrub pauses between two of its steps; times are in nanoseconds.
///
/// While clients are active, the work takes a tenth of the time, which bounds its use of both the CPU and the disks. In
/// the second half of the time until its deadline, that share rises evenly, and from the deadline on it never pauses.
package struct BackupPace: Sendable {
  /// A deliberate bug, which tests use to verify the checks of `PacingSimulation`.
  package enum Bug: Sendable, CaseIterable { case ignoresDeadline, ignoresLog, pacesExemptWork, forgetsEarlierAttempts }

  /// What the driver knows at the time of a decision.
  package struct Situation: Sendable {
    package var now: UInt64
    package var areClientsActive: Bool
    /// The size of the log since the newest complete base backup.
    package var logBytes: UInt64 = 0
    /// Whether a command waits for the work, or for other work that must follow it.
    package var isAwaited: Bool = false
    /// Whether the backup is damaged, is failing, or cannot restore the latest commit.
    package var isEndangered: Bool = false
    /// Whether the destination needs the space that the work frees.
    package var isSpaceLow: Bool = false

    package init(now: UInt64, areClientsActive: Bool) { (self.now, self.areClientsActive) = (now, areClientsActive) }
  }

  /// The longest pause after which the driver must ask again, because the situation may have changed.
  package static let pauseMax: UInt64 = 1_000_000_000
  private static let leastShare: Double = 0.1
  private static let idleScrubShare: Double = 0.25

  private let times: (begin: UInt64, deadline: UInt64)
  /// The size of the log at the beginning, and the size from which the work no longer pauses.
  private let log: (begin: UInt64, limit: UInt64)
  /// The shares of the time without and with active clients, while the deadline is far away.
  private let shares: (idle: Double, active: Double)
  /// The time and the size of the log from which no attempt pauses, however many earlier ones were abandoned.
  private var lastLimits: (time: UInt64, logBytes: UInt64) = (.max, .max)
  package var plantedBug: Bug?

  private init(times: (UInt64, UInt64), log: (UInt64, UInt64), shares: (Double, Double)) {
    (self.times, self.log, self.shares) = (times, log, shares)
  }

  /// Returns the pace of a base backup that begins now.
  ///
  /// It pauses for at most a quarter of the retention period, and only until the log that a restore reads has doubled.
  /// A log below `logBytesMin` may grow by that size.
  ///
  /// A restart of the writer abandons the work, so two further limits do not depend on the beginning: the previous base
  /// backup is a quarter older than the retention period, or the log is three times as large as the volume.
  package static func base(
    now: UInt64, retention: UInt64, logBytes: UInt64, logBytesMin: UInt64, previousAge: UInt64, volumeBytes: UInt64
  ) -> BackupPace {
    let (limit, overflows) = logBytes.addingReportingOverflow(max(logBytes, logBytesMin))
    var pace: BackupPace = BackupPace(
      times: (now, now + retention / 4), log: (logBytes, overflows ? .max : limit), shares: (1, leastShare))
    let (ageMax, size): (UInt64, UInt64) = (retention + retention / 4, max(volumeBytes, logBytesMin))
    pace.lastLimits = (now + ageMax - min(ageMax, previousAge), 3 * min(size, .max / 3))
    return pace
  }
  /// Returns the pace of the scrub that follows the one that began at `last`.
  package static func scrub(after last: UInt64, _ schedule: ScrubSchedule) -> BackupPace {
    BackupPace(
      times: (last + schedule.interval, last + schedule.lateInterval), log: (0, .max),
      shares: (idleScrubShare, leastShare))
  }
  /// The pace of a scrub of another cluster's backup, which is late already, and so does not yield further to clients.
  package static let sourceScrub: BackupPace = BackupPace(
    times: (0, .max), log: (0, .max), shares: (idleScrubShare, idleScrubShare))

  /// Returns the time to sleep before the next call, or zero if the next step begins now.
  ///
  /// - Parameters:
  ///   - worked: The duration of the last step.
  ///   - rested: The time since the end of that step.
  package func pause(worked: UInt64, rested: UInt64, _ situation: Situation) -> UInt64 {
    let isExempt: Bool = situation.isAwaited || situation.isEndangered || situation.isSpaceLow
    guard !isExempt || plantedBug == .pacesExemptWork else { return 0 }
    let last: (time: UInt64, logBytes: UInt64) = plantedBug == .forgetsEarlierAttempts ? (.max, .max) : lastLimits
    let urgency: Double = max(
      plantedBug == .ignoresDeadline ? 0 : Self.urgency(situation.now, times.begin, min(times.deadline, last.time)),
      plantedBug == .ignoresLog ? 0 : Self.urgency(situation.logBytes, log.begin, min(log.limit, last.logBytes)))
    let share: Double = max(
      situation.areClientsActive ? shares.active : shares.idle, 1 - (1 - Self.leastShare) * (1 - urgency))
    let left: Double = Double(worked) * (1 - share) / share - Double(rested)
    return UInt64(min(max(0, left), Double(Self.pauseMax)))
  }

  /// Returns 0 until a value is halfway from `begin` to `limit`, and then rises evenly to 1 at `limit`.
  private static func urgency(_ value: UInt64, _ begin: UInt64, _ limit: UInt64) -> Double {
    guard value < limit else { return 1 }
    return value > begin ? max(0, 2 * Double(value - begin) / Double(limit - begin) - 1) : 0
  }
}
