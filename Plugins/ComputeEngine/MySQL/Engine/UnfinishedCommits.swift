#if MySQL
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem
  import BorealisVolumeHost

  // MariaDB writes XA statements and account statements, such as `GRANT`, to the binary log before it stores their
  // effect, and its recovery does not complete them. A server that starts on files from between the two steps would
  // have the statement's GTID without its effect.

  extension ServerStarter {
    /// The longest time for which the writer's commits are blocked while this reader waits for the volume's stream.
    private static let holdMilliseconds: UInt64 = 1000
    /// The number of attempts to find a read point; one may not suffice, because a busy machine can delay the stream
    /// by more than `holdMilliseconds`.
    private static let attempts = 3

    /// Opens the read point of a new view.
    ///
    /// On MariaDB, it tries to find a read point at which every statement in the binary log has also stored its effect.
    /// If all attempts fail, it logs a warning and uses the current read point.
    func settledReadPoint(of reader: VolumeReaderHost, writer: EngineAddress?) -> ReadPointSpace {
      guard engine.options.flavor == .mariadb, let writer else { return ReadPointSpace(reader) }
      for _ in 0..<Self.attempts {
        if let point = readPointWhileCommitsWait(of: reader, writer: writer) { return point }
      }
      start.log("[Warning] The view was opened during commits, so it can lack an account statement.")
      return ReadPointSpace(reader)
    }
    private func readPointWhileCommitsWait(of reader: VolumeReaderHost, writer: EngineAddress) -> ReadPointSpace? {
      do {
        let target = MySQLTarget(
          place: .network(writer, authority: engine.authorityFile(of: start.cluster)), user: Accounts.clusterUser,
          password: try engine.accounts(of: start.cluster).clusterPassword, timeoutSeconds: 10)
        // Commits resume when these sessions end, and `wait_timeout` ends them if this process hangs.
        let session = try MySQLSession(target, connectSeconds: 3)
        defer { session.close() }
        let accounts = try MySQLSession(target, connectSeconds: 3)
        defer { accounts.close() }
        let preamble = "\(KeptConnection.preamble); SET wait_timeout = 3"
        try session.execute("\(preamble), lock_wait_timeout = 5; BACKUP STAGE START; BACKUP STAGE BLOCK_DDL")
        // `BLOCK_COMMIT` alone can stop an account statement between its two steps. Every account statement needs a
        // write lock on this table, so the read lock waits for running statements and keeps new ones from starting.
        try accounts.execute("\(preamble), lock_wait_timeout = 1; LOCK TABLES mysql.global_priv READ")
        try session.execute(
          "SET lock_wait_timeout = 1; BACKUP STAGE BLOCK_COMMIT; FLUSH LOCAL ENGINE LOGS; FLUSH LOCAL BINARY LOGS")
        // The flush has started a new binary log file. A read point at which that file exists has all earlier changes.
        let path = "/mariadb/\(try session.query("SHOW MASTER STATUS").first?[0] ?? .null)"
        let deadline = SystemClock.now.advanced(byMilliseconds: Self.holdMilliseconds)
        while SystemClock.now < deadline {
          let point = ReadPointSpace(reader)
          if (try? VolumeFileSystem.readOnly(on: point).attributes(at: path)) != nil { return point }
          usleep(2000)
        }
        start.log("[Note] The storage of this reader lags behind the writer.")
      } catch {
        start.log("[Note] The writer could not hold its commits for this reader: \(error)")
      }
      return nil
    }
  }

  extension MySQLServer {
    /// The search of the binary log, which begins with the newest file, opens no further file after this many bytes.
    ///
    /// A limited search suffices, because only the latest statements can have been logged without taking effect.
    private static let searchedBytes: Int64 = 32 << 20

    /// Commits or rolls back each prepared XA transaction of MariaDB whose end is in the binary log; blocks.
    func finishLoggedXATransactions() throws {
      guard flavor == .mariadb else { return }
      let session = try MySQLSession(target(), connectSeconds: 60)
      try session.execute(KeptConnection.preamble + ", sql_log_bin = 0")
      var open = Set(try session.query("XA RECOVER").map(Self.identifier))
      var searched: Int64 = 0
      for log in try session.query("SHOW BINARY LOGS").reversed() where !open.isEmpty && searched < Self.searchedBytes {
        searched += try log.get(1)
        var last: [String: String] = [:]
        let query = "SHOW BINLOG EVENTS IN \(BoundStatement.quoted("\(log[0])"))"
        do throws(SQLError) {
          try session.forEachRow(query, parameters: []) { events in
            for event in events where event[2] == "Query" || event[2] == "XA_prepare" {
              let words = "\(event[5])".split(separator: " ", maxSplits: 2).map(String.init)
              if words.count == 3, words[0] == "XA", open.contains(words[2]) { last[words[2]] = words[1] }
            }
            return true
          }
        } catch {
          guard Self.isEndOfLog(error) else { throw error }
        }
        for (identifier, verb) in last.sorted(by: <) {
          open.remove(identifier)
          if verb == "COMMIT" || verb == "ROLLBACK" { try session.execute("XA \(verb) \(identifier)") }
        }
      }
    }
    /// Returns whether an error of `SHOW BINLOG EVENTS` only means that a file left by a crash has no further events.
    ///
    /// The server reports a truncated file with error 1220 after its complete events. A file that was being purged can
    /// be listed but missing, which is error 29 with `ENOENT`.
    static func isEndOfLog(_ error: SQLError) -> Bool {
      error.has(1220) || error.has(29) && error.message.contains(": \(ENOENT) \"")
    }
    /// Returns a row of `XA RECOVER` as the binary log spells it, such as `X'61',X'',1`.
    private static func identifier(_ row: SQLRow) throws -> String {
      let bytes: [UInt8] = if case .blob(let bytes) = row[3] { bytes } else { Array("\(row[3])".utf8) }
      let length: Int = try row.get(1)
      let parts = [bytes.prefix(length), bytes.dropFirst(length)].map {
        "X\("\(SQLValue.blob(Array($0)))".dropFirst())"
      }
      return "\(parts[0]),\(parts[1]),\(row[0])"
    }
  }
#endif
