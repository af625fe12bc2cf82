#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  // Work on the binary log of a writer that has just started. All methods block.
  extension MySQLServer {
    /// The search for a cutover, which begins with the newest file, opens no further file after this many bytes.
    private static let cutoverSearchBytes: Int64 = 64 << 20

    /// The statement that deletes the binary log and its GTIDs.
    var resetStatement: String {
      flavor == .mariadb || configuration.installation.version.lexicographicallyPrecedes([8, 2])
        ? "RESET MASTER" : "RESET BINARY LOGS AND GTIDS"
    }

    /// Replaces the binary log with one from which no existing replica can continue, and returns the former position.
    ///
    /// A new server identity does not suffice, because a source accepts a replica that has GTIDs of other servers. The
    /// new log therefore counts a made-up GTID as purged, which no replica has. Its files get random numbers, so that
    /// no file name of another history is valid in it.
    ///
    /// - Parameter withEmptyFile: Calls a function while the data directory has an empty file of a name.
    func restartBinaryLog(withEmptyFile: (String, () throws -> Void) throws -> Void) throws -> String {
      let session: MySQLSession = try unloggedSession()
      let number: Int = .random(in: 100_000_000..<900_000_000)
      let last: SQLRow? = try session.query("SHOW BINARY LOGS").last
      let history: String = "\(try session.query(flavor.historyQuery).first?[0] ?? .text(""))"
      let marker: String =
        flavor == .mysql
        ? "\(try session.query("SELECT UUID()").first?[0] ?? .null):1" : "\(UInt32.random(in: 1...UInt32.max))-1-1"
      let gtids: String = BoundStatement.quoted(history.isEmpty ? marker : "\(history),\(marker)")
      let statements: String =
        flavor == .mysql
        ? "\(resetStatement) TO \(number); SET GLOBAL gtid_purged = \(gtids)"
        : "\(resetStatement); SET GLOBAL gtid_binlog_state = \(gtids)"
      // Setting the state resets MariaDB's log once more, and numbers it after the highest file in the directory.
      try withEmptyFile("binlog.\(number - 1)") {
        var attempts: Int = 100
        // A replica that connects to the instance's own address, or a scheduled event that commits, fails an attempt.
        while true {
          for row in try session.query(
            "SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
          {
            // The session may have ended meanwhile.
            _ = try? session.execute("KILL CONNECTION \(row[0])")
          }
          do throws(SQLError) {
            try session.execute(statements)
            return
          } catch {
            attempts -= 1
            guard error.isAnswer, attempts > 0 else { throw error }
            usleep(50_000)
          }
        }
      }
      return "\(last?[0] ?? .null):\(last?[1] ?? .null), with the GTIDs '\(history.replacing("\n", with: ""))'"
    }

    /// Returns a clause with the evidence that the cluster has taken over from its source, or nil if there is none.
    func signOfCutover(_ session: MySQLSession) throws -> String? {
      var (files, bytes): ([String], Int64) = ([], 0)
      for log in try session.query("SHOW BINARY LOGS").reversed() where bytes < Self.cutoverSearchBytes {
        bytes += try log.get(1)
        files.insert("\(log[0])", at: 0)
      }
      var search: CutoverSearch = CutoverSearch(ownServer: Int64(configuration.serverID))
      for file in files {
        do throws(SQLError) {
          try session.forEachRow("SHOW BINLOG EVENTS IN \(BoundStatement.quoted(file))", parameters: []) { events in
            for event in events where event[2] == "Table_map" {
              // The description has the form `table_id: 19 (shop.orders)`.
              let table: Substring = "\(event[5])".drop { $0 != "(" }.dropFirst().dropLast()
              search.add(changeOf: String(table), by: Int64("\(event[3])") ?? 0)
            }
            return true
          }
        } catch {
          guard Self.isEndOfLog(error) else { throw error }
        }
      }
      if let table = search.table { return "the cluster's clients have since changed the replicated table \(table)" }
      guard !search.hasReplicatedChanges, bytes >= Self.cutoverSearchBytes else { return nil }
      return "the last \(bytes >> 20) MiB of the binary log have no change from the source"
    }
  }

  extension MySQLFlavor {
    /// Selects the GTIDs that a new binary log takes over.
    ///
    /// On MySQL, it omits those of the server's new identity, which scheduled events may be assigning again.
    fileprivate var historyQuery: String {
      self == .mysql
        ? "SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, CONCAT(@@GLOBAL.server_uuid, ':1-1000000000000'))"
        : "SELECT @@GLOBAL.gtid_binlog_state"
    }
  }
#endif
