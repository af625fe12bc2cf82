#if API
  import Borealis
  import BorealisLifecycle
  import BorealisSystem

  extension MetricsPage.Family {
    static let backupVerified = Self(
      name: "borealis_backup_verified_timestamp_seconds",
      help: "The time since which every object of the backup has been read or written, or 0 if that is unknown.")
    static let damagedObjects = Self(
      name: "borealis_backup_damaged_objects", help: "The backup objects that are known to be damaged or missing.")
    static let unrestorable = Self(
      name: "borealis_backup_unrestorable", help: "Is 1 for each snapshot or hold that cannot be restored.")
    static let lostFrom = Self(
      name: "borealis_backup_lost_from_timestamp_seconds", help: "The start of a time that damage makes unrestorable.")
    static let lostTo = Self(
      name: "borealis_backup_lost_to_timestamp_seconds", help: "The end of a time that damage makes unrestorable.")
  }

  extension MetricsPage {
    /// Describes the backups of deleted clusters by their resource IDs, because their names can be in use again.
    init(ofDeletedClustersIn service: LifecycleService) {
      self.init()
      for record in service.clustersOfRetainedBackups {
        guard let backup = service.backupCondition(of: record) else { continue }
        addWithFindings(backup, ["cluster": record.id, "region": record.region])
      }
    }
    /// Adds the backup of a cluster that is not running, with the findings that `borealis check` has for it.
    mutating func addWithFindings(_ backup: BackupCondition, _ labels: Labels) {
      add(backup, labels)
      add(HealthCheck.findings(in: backup, now: SystemClock.wallClock), labels)
    }
    mutating func add(_ backup: BackupCondition, _ labels: Labels) {
      add(.backupVerified, Double(backup.verifiedAt ?? 0) / 1e9, labels)
      add(.damagedObjects, backup.damage.map(\.objectCount).reduce(0, +), labels)
      for name in Set(backup.damage.flatMap(\.snapshots).map { backup.snapshotNames[$0] ?? $0 }) {
        add(.unrestorable, true, labels + ["kind": "snapshot", "name": name])
      }
      for name in Set(backup.damage.flatMap(\.holds)) {
        add(.unrestorable, true, labels + ["kind": "hold", "name": name])
      }
      for (number, time) in backup.damage.flatMap(\.times).enumerated() {
        let own = labels + ["interval": String(number)]
        add(.lostFrom, Double(time.from) / 1e9, own)
        add(.lostTo, Double(time.to) / 1e9, own)
      }
    }
  }
#endif
