import BorealisBackup

/// The known damage of a cluster's backup and the time of its last scrub, whether or not the cluster is running.
package struct BackupCondition: Sendable {
  /// The damage of each history that has any.
  package let damage: [BackupDamage]
  /// The time since which every object has been read or written, or nil if that is unknown.
  package let verifiedAt: UInt64?
  /// The time before which commits of the retention period were given up for lack of space, or nil if none were.
  package let givenUpBefore: UInt64?
  /// The names by which users know the snapshots, where they differ from the names in the backup.
  package var snapshotNames: [String: String] = [:]
  /// The schedule by which a scrub is overdue.
  package var schedule: ScrubSchedule = .standard

  package init(_ summary: BackupSummary) {
    (damage, verifiedAt) = (summary.damage.map { [$0] } ?? [], summary.contentsVerifiedAt)
    givenUpBefore = summary.givenUpBefore
  }
  /// Returns nil if backups are disabled, or if the cluster has not listed its backup since it started.
  package init?(_ status: BackupStatus) {
    guard status.place != nil, status.verifiedAt != nil else { return nil }
    (damage, verifiedAt) = (status.damage.map { [$0] } ?? [], status.contentsVerifiedAt)
    givenUpBefore = status.givenUpBefore
    schedule = ScrubSchedule(days: status.scrubDays)
  }
  /// Combines the histories of one cluster.
  package init(merging histories: [BackupCondition]) {
    let times = histories.compactMap(\.verifiedAt)
    (damage, verifiedAt) = (histories.flatMap(\.damage), times.count == histories.count ? times.min() : nil)
    givenUpBefore = histories.compactMap(\.givenUpBefore).max()
  }

  /// Describes all damage.
  package var problems: [String] { pinProblems + objectProblems }
  /// One sentence for each snapshot and hold that cannot be restored.
  var pinProblems: [String] {
    damage.flatMap(\.pinProblems).map { problem in
      problem.split(separator: "'").map { snapshotNames[String($0)] ?? String($0) }.joined(separator: "'")
    }
  }
  /// Names the damaged objects, and the times that cannot be restored because of them.
  package var objectProblems: [String] {
    damage.filter { $0.objectCount > 0 }.flatMap { damage -> [String] in
      let more = damage.objectCount - damage.objects.count
      let names = damage.objects.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
      let advice = "keep them, and run `borealis backups repair` if the cluster still exists"
      return ["backup objects are damaged or missing (\(names)); \(advice)"] + damage.timeProblems
    }
  }
  func scrubProblem(now: UInt64) -> String? {
    if let verifiedAt, now - min(now, verifiedAt) <= schedule.period { return nil }
    let period: String = schedule.days == 1 ? "one day" : "\(schedule.days) days"
    let state = verifiedAt.map { "were last verified at \(utc($0)), more than \(period) ago" }
    return
      "the checksums of the backup \(state ?? "are not known to have been verified"); run `borealis backups verify`"
  }
}
