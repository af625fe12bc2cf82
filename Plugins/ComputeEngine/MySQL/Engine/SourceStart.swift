#if MySQL
  import BorealisVolumeHost

  /// Decides whether a starting writer continues the replication from its external source.
  struct SourceStart {
    /// The record that the previous writer has left, or nil if that was release 0.5.0 or earlier, which kept none.
    var stored: SourceRecord?
    /// Without a stored record, the observation which suggests that the replication was not running.
    var signOfStop: String?
    var rewind: Rewind?
    /// The user's parameter `skip_replica_start`, which restores and clones set, or nil if it is not set.
    var skipsStart: Bool?

    /// The record with which the writer starts, and the explanation for an event if the replication ends here.
    var decision: (record: SourceRecord, ending: String?) {
      if let stored, stored.state != .running { return (stored, nil) }
      let remedy: String = "call mysql.rds_start_replication to continue it, or mysql.rds_reset_external_source"
      func failure(_ reason: String) -> (SourceRecord, String?) {
        (SourceRecord(.failed, problem: "\(reason); \(remedy)"), "\(reason); \(remedy)")
      }
      // For a copy, this is the intended state and not a failure. A copy keeps the parameter, which must therefore not
      // stop a replication that the user starts later.
      if skipsStart == true, rewind == .restore || stored == nil {
        return (.stopped, "it was not continued, because the parameter skip_replica_start is ON; \(remedy)")
      }
      // The user may have stopped the replication in the part of the history that is lost, and the original of a copy
      // may still replicate from the same source.
      if let rewind, rewind != .restore || skipsStart == nil {
        return failure("it was stopped because \(rewind.cause), and its position matches the data")
      }
      if stored == nil, let signOfStop {
        return failure("the previous release did not record whether it was running, and \(signOfStop)")
      }
      return (.running, nil)
    }
  }

  extension Rewind {
    /// A clause that says what has happened to the database.
    var cause: String {
      switch self {
      case .restore: "the database was restored or cloned"
      case .backtrack: "the database was backtracked"
      case .failover: "the global database has failed over, which can lose commits"
      case .detach: "the Region has left its global database"
      }
    }
  }

  /// Looks for the end of a migration in the row changes of a binary log.
  ///
  /// Applications must not write to replicated tables. If they have done so since the last replicated change, the user
  /// has stopped the replication.
  struct CutoverSearch {
    /// The `server_id` of the cluster's own changes.
    let ownServer: Int64
    private var replicated: (server: Int64, tables: Set<String>)?
    /// A replicated table that the cluster itself has changed since the last replicated change.
    private(set) var table: String?

    init(ownServer: Int64) { self.ownServer = ownServer }
    var hasReplicatedChanges: Bool { replicated != nil }

    /// Adds the next change of the log.
    mutating func add(changeOf name: String, by server: Int64) {
      guard server != ownServer else {
        if replicated?.tables.contains(name) == true { table = name }
        return
      }
      if replicated?.server != server { replicated = (server, []) }
      replicated?.tables.insert(name)
      table = nil
    }
  }
#endif
