import BorealisCluster
import BorealisCore
import BorealisCost

// The rules for the inside of the database servers. The master user of a managed cluster can apply every remedy.
extension HealthCheck {
  /// The ages that are reported, and the age near which PostgreSQL refuses to assign further IDs.
  private static let (warningAge, criticalAge, wraparoundAge): (Int, Int, Int) = (
    1_000_000_000, 1_800_000_000, 2_147_000_000
  )
  /// The WAL of a slot that is reported even if it is less than half of the slot's limit.
  private static let slotBytesMax: UInt64 = 10 << 30
  /// The beginning of the names of the slots that blue/green deployments create.
  private static let deploymentSlots: String = "borealis_blue_green_"

  static let databaseRules: [Rule] = [
    Rule("wraparound-imminent", .critical) { _, seen in wraparounds(in: seen.status, criticalAge..<Int.max) },
    Rule("wraparound-near", .warning) { _, seen in wraparounds(in: seen.status, warningAge..<criticalAge) },
    Rule("slot-retains-wal", .warning) { _, seen in
      (seen.status.writerDatabase?.slots ?? []).compactMap { slot -> Problem? in
        guard slot.retainedBytes >= min(slotBytesMax, (slot.limitBytes ?? .max) / 2) else { return nil }
        let limit: String = slot.limitBytes.map { ", and becomes invalid above \(ByteCount($0))" } ?? ""
        let size = ByteCount(slot.retainedBytes)
        return (slot.name, "replication slot \(slot.name) retains \(size) of WAL\(limit); \(remedy(for: slot))")
      }
    },
    Rule("transaction-old", .warning) { check, seen in
      seen.status.instances.compactMap { instance -> Problem? in
        // Readers repeat the writer's prepared transactions, which only the writer can end.
        guard let oldest = instance.database?.oldestTransaction, oldest.session != nil || instance.isWriter,
          .seconds(oldest.seconds) > check.maxTransactionAge ?? .seconds(6 * 3600)
        else { return nil }
        return (instance.identifier, message(for: oldest, on: instance, engine: seen.status.engine))
      }
    },
    Rule("database-unknown", .unknown) { _, seen in
      seen.status.instances.compactMap { instance -> Problem? in
        guard let problem = instance.database?.problem else { return nil }
        return (instance.identifier, "the transactions of \(instance.title) were not read for a minute: \(problem)")
      }
    },
  ]

  private static func wraparounds(in status: ClusterStatus, _ ages: Range<Int>) -> [Problem] {
    guard let condition = status.writerDatabase else { return [] }
    let kinds: [(name: String, age: DatabaseCondition.Age?)] = [
      ("transaction", condition.transactionIDs), ("multixact", condition.multixactIDs),
    ]
    return kinds.compactMap { kind -> Problem? in
      guard let age = kind.age, ages.contains(age.ids) else { return nil }
      let holders: [DatabaseCondition.Slot] = (condition.slots ?? []).filter {
        kind.name == "transaction" && $0.heldIDs >= age.ids / 2
      }
      let sentences: [String] =
        [
          "the oldest \(kind.name) ID of database \(age.database) has the age \(age.ids / 1_000_000) million, and "
            + "PostgreSQL refuses writes near \(wraparoundAge / 1_000_000) million",
          "End all old and prepared transactions, also on the readers, so that autovacuum can freeze the tables",
        ] + holders.map { "Replication slot \($0.name) also prevents that; \(remedy(for: $0))" }
      return (age.database, sentences.joined(separator: ". "))
    }
  }
  private static func remedy(for slot: DatabaseCondition.Slot) -> String {
    slot.name.hasPrefix(deploymentSlots)
      ? "let the blue/green deployment catch up, or delete the deployment"
      : "let its consumer catch up, or stop the consumer and run `SELECT pg_drop_replication_slot('\(slot.name)')`"
  }
  private static func message(
    for transaction: DatabaseCondition.Transaction, on instance: ClusterStatus.Instance, engine: String
  ) -> String {
    let origin: String =
      (transaction.user.map { " of user \($0)" } ?? "") + (transaction.database.map { " in database \($0)" } ?? "")
    let age: String = "for \(duration(Double(transaction.seconds))), which keeps old rows from being removed"
    guard let session = transaction.session else {
      let remedy: String =
        transaction.preparedAs.map { "as that user, run `COMMIT PREPARED \($0)` or `ROLLBACK PREPARED \($0)` there" }
        ?? "find it with `XA RECOVER`, and end it with `XA COMMIT` or `XA ROLLBACK`"
      return "a prepared transaction\(origin) has been open \(age); \(remedy)"
    }
    let statement: String =
      engine == "postgresql" ? "SELECT pg_terminate_backend(\(session))" : "CALL mysql.rds_kill(\(session))"
    return "a transaction\(origin) has been open on \(instance.title) \(age); end it, or run `\(statement)` there"
  }
}

extension ClusterStatus {
  /// The last sample of the writer's server.
  package var writerDatabase: DatabaseCondition? { instances.first(where: \.isWriter)?.database }
}

extension ClusterStatus.Instance {
  fileprivate var title: String { "\(role) \(identifier)" }
}
