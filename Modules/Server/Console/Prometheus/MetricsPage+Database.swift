#if API
  import Borealis

  extension MetricsPage.Family {
    static let transactionIDAge = Self(
      name: "borealis_transaction_id_age", help: "The age of PostgreSQL's oldest transaction ID that is not frozen.")
    static let multixactIDAge = Self(
      name: "borealis_multixact_id_age", help: "The age of PostgreSQL's oldest multixact ID that is not frozen.")
    static let slotRetained = Self(
      name: "borealis_replication_slot_retained_bytes", help: "The WAL that the writer keeps for the `slot`.")
    static let oldestTransaction = Self(
      name: "borealis_oldest_transaction_seconds", help: "The age of the instance's oldest transaction, or 0.")
  }

  extension MetricsPage {
    /// Adds the last samples of the database servers, and omits the servers that have no recent one.
    mutating func addDatabases(in status: ClusterStatus, of cluster: MonitoredCluster, _ labels: Labels) {
      add(.transactionIDAge, status.writerDatabase?.transactionIDs?.ids, labels)
      add(.multixactIDAge, status.writerDatabase?.multixactIDs?.ids, labels)
      for slot in status.writerDatabase?.slots ?? [] {
        add(.slotRetained, slot.retainedBytes, labels + ["slot": slot.name])
      }
      for instance in status.instances {
        guard let database = instance.database, database.problem == nil else { continue }
        let own: Labels = labels + ["db_instance": cluster.name(ofInstance: instance.identifier)]
        add(.oldestTransaction, database.oldestTransaction?.seconds ?? 0, own)
      }
    }
  }
#endif
