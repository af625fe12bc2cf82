#if MySQL
  import BorealisComputeEngine

  /// Whether replication from an external source should run, as stored in the database.
  ///
  /// The server stores only the source and the position. The procedures and `ExternalReplicationMonitor` keep this
  /// record in a view; Plugins/ComputeEngine/MySQL.md explains why it is not a table.
  struct SourceRecord: Equatable, Sendable {
    enum State: String, Sendable {
      case running, stopped, failed
    }
    static let view: String = "mysql.rds_borealis_source"
    static let query: String = "SELECT state, problem, can_skip FROM \(view)"
    static let running: SourceRecord = SourceRecord(.running)
    static let stopped: SourceRecord = SourceRecord(.stopped)

    let state: State
    /// Why the replication has failed, and what to do.
    let problem: String
    /// Whether the applier has stopped at a transaction that it could not apply.
    let canSkip: Bool

    init(_ state: State, problem: String = "", canSkip: Bool = false) {
      (self.state, self.problem, self.canSkip) = (state, problem, canSkip)
    }
    /// Reads a row of `query`; a state of a later release counts as stopped.
    init(_ row: SQLRow) {
      self.init(State(rawValue: "\(row[0])") ?? .stopped, problem: "\(row[1])", canSkip: row[2] == 1)
    }
    /// The statement that stores this record.
    var statement: String {
      """
      CREATE OR REPLACE SQL SECURITY INVOKER VIEW \(Self.view) AS SELECT '\(state.rawValue)' AS state, \
      \(BoundStatement.quoted(problem)) AS problem, \(canSkip ? 1 : 0) AS can_skip
      """
    }
  }

  /// The state of a writer's replication threads, from `SHOW REPLICA STATUS`.
  struct SourceStatus: Equatable, Sendable {
    enum Receiver: Sendable {
      case connected, connecting, stopped
    }
    static let query: String = "SHOW REPLICA STATUS"

    /// The address of the source.
    var name: String
    var receiver: Receiver = .stopped
    var isApplying: Bool = false
    /// The last error of the connection to the source, or nil if there was none.
    var receiverError: String?
    /// The number of the applier's last error, or 0; its message is left out, because it may contain values of rows.
    var applierError: Int = 0
    /// Whether the server knows a file of the source's binary log, which MariaDB learns at its first connection.
    var hasLogFile: Bool = false
    /// The place in the relay log before which all transactions have been applied.
    var relayFile: String = ""
    var relayPosition: UInt64 = 0

    /// Returns the record that describes the threads, given the one that is stored.
    func record(after stored: SourceRecord) -> SourceRecord {
      if isApplying, receiver != .stopped { return .running }
      // The server still shows an old error after the user has stopped the replication.
      guard stored.state != .stopped else { return stored }
      if !isApplying, applierError != 0 {
        let problem: String = """
          a transaction could not be applied (error \(applierError), see SHOW REPLICA STATUS or the writer's log); \
          remove the cause and call mysql.rds_start_replication, or call mysql.rds_skip_repl_error
          """
        return SourceRecord(.failed, problem: problem, canSkip: true)
      }
      if isApplying, let receiverError {
        return SourceRecord(.failed, problem: "\(receiverError); remove the cause and call mysql.rds_start_replication")
      }
      return stored.state == .failed ? stored : .stopped
    }
    /// Describes the replication for the cluster's status.
    func replication(stored: SourceRecord) -> ExternalReplication {
      let current: SourceRecord = record(after: stored)
      let (state, problem): (ExternalReplication.State, String?) =
        switch current.state {
        case .stopped: (.stopped, nil)
        // A failure is reported once it is stored, because it is only then certain to outlast a restart.
        case .failed: (current == stored ? .failed : .retrying, current.problem)
        case .running where receiver == .connected: (.running, nil)
        case .running: (.retrying, "\(receiverError ?? "the source does not answer"); the writer keeps trying")
        }
      return ExternalReplication(.source, name: name, state: state, problem: problem)
    }
  }

  extension SourceStatus {
    /// Reads the result of `query`, and returns nil if no source is configured.
    init?(_ rows: [SQLRow]) {
      guard let row = rows.first else { return nil }
      func text(_ column: String) -> String {
        let former: String = column.replacing("Source", with: "Master").replacing("Replica", with: "Slave")
        return (row[column] ?? row[former]).map { "\($0)" } ?? ""
      }
      name = "\(text("Source_Host")):\(text("Source_Port"))"
      receiver = ["Yes": .connected, "No": .stopped][text("Replica_IO_Running")] ?? .connecting
      isApplying = text("Replica_SQL_Running") == "Yes"
      if text("Last_IO_Errno") != "0" {
        receiverError = "error \(text("Last_IO_Errno")): \(text("Last_IO_Error").prefix(400))"
      }
      applierError = Int(text("Last_SQL_Errno")) ?? 0
      (relayFile, relayPosition) = (text("Relay_Log_File"), UInt64(text("Relay_Log_Pos")) ?? 0)
      hasLogFile = !text("Source_Log_File").isEmpty
    }
  }
#endif
