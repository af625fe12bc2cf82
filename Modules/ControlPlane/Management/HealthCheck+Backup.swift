import BorealisBackup
import BorealisCluster
import BorealisCore

// The rules for the backup.
extension HealthCheck {
  static let backupRules: [Rule] = [
    Rule("backup-unknown", .unknown) { _, seen in
      problem(if: seen.status.backup == nil, "the state of the backup is unknown, because no writer reports it")
    },
    Rule("backup-disabled", .warning) { _, seen in
      problem(
        if: seen.status.backup.map { $0.place == nil } ?? false,
        "backups are disabled; enable them with `borealis up --backup-to`")
    },
    backupStalled,
    backupRule("backup-not-restorable", .critical) { _, backup, _ in
      guard backup.earliest == nil || backup.latest == nil else { return nil }
      return "the backup has no point that is known to be restorable"
        + (backup.fullCopyBytes == nil ? "" : "; a base backup is in progress")
    },
    backupDamaged, objectsDamaged, scrubOverdue, windowShortened,
    backupRule("backup-behind", .critical) { check, backup, now in
      guard let age = backup.latest.map({ age(of: $0, now) }), age > check.maxBackupAge else { return nil }
      return "the latest restorable point is \(text(age)) old, and \(ByteCount(backup.backlogBytes)) of log is waiting"
    },
    backupRule("backup-unverified", .warning) { check, backup, now in
      guard let age = backup.verifiedAt.map({ age(of: $0, now) }) else {
        return "the contents of the backup destination have not been verified"
      }
      return age > check.maxVerificationAge ? "the backup destination was last verified \(text(age)) ago" : nil
    },
    backupRule("backup-gap", .warning) { _, backup, _ in
      backup.gaps == 0 ? nil : "the restorable window has \(backup.gaps) gap\(backup.gaps == 1 ? "" : "s")"
    },
  ]

  package static let backupStalled = backupRule("backup-stalled", .critical) { _, backup, _ in
    backup.trouble.map { "the backup is stalled: \($0)" }
  }
  private static let backupDamaged = Rule("backup-damaged", .critical) { _, seen in
    (seen.status.backup?.problems ?? []).map { (nil, $0) }
  }
  private static let objectsDamaged = Rule("backup-objects-damaged", .warning) { _, seen in
    (seen.status.backup.flatMap(BackupCondition.init)?.objectProblems ?? []).map { (nil, $0) }
  }
  private static let scrubOverdue = backupRule("backup-scrub-overdue", .warning) { _, backup, now in
    BackupCondition(backup)?.scrubProblem(now: now)
  }
  private static let windowShortened = backupRule("backup-window-shortened", .warning) { _, backup, _ in
    backup.givenUpBefore.map(BackupStatus.shortening)
  }

  /// Returns the findings for the backup of a cluster that is not running, the most severe first.
  package static func findings(in backup: BackupCondition, now: UInt64) -> [Finding] {
    let overdue = backup.scrubProblem(now: now).map { [scrubOverdue.finding($0)] } ?? []
    let shortened = backup.givenUpBefore.map { [windowShortened.finding(BackupStatus.shortening(before: $0))] } ?? []
    return backup.pinProblems.map { backupDamaged.finding($0) }
      + backup.objectProblems.map { objectsDamaged.finding($0) } + overdue + shortened
  }

  private static func age(of time: UInt64, _ now: UInt64) -> Duration { .nanoseconds(now - min(now, time)) }
  private static func backupRule(
    _ reason: String, _ severity: Severity,
    _ describe: @escaping @Sendable (HealthCheck, BackupStatus, _ now: UInt64) -> String?
  ) -> Rule {
    Rule(reason, severity) { check, seen in
      guard let backup = seen.status.backup, backup.place != nil, let message = describe(check, backup, seen.now) else {
        return []
      }
      return [(nil, message)]
    }
  }
}
