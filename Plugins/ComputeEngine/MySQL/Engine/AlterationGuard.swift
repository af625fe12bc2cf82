#if MySQL
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem

  /// Stops a reader before a statement that could give it other rows, indexes or definitions than the writer has.
  ///
  /// The binary log has only the text of DDL, which a reader runs again, so a default such as `UUID()` would differ. To
  /// fill in such values, the server rebuilds the table in a new, initially empty file. Whenever an empty file is about
  /// to grow, the guard therefore checks the statements that replication is running. If one of them could give
  /// different values, or if the server does not show the statement of a rebuild, the guard refuses the write. That
  /// stops replication, and the reader gets a new server, which starts from the writer's files.
  ///
  /// MySQL rebuilds a table in the system tablespace without a new file. The access library therefore writes a file of
  /// its own before replicated DDL, and refuses the statement if that write fails.
  ///
  /// The guard also refuses DDL that the writer has run under other `DDLSettings` than the reader has, and the first
  /// full-text index of a reader with several workers.
  final class AlterationGuard: Sendable {
    /// A row of the process list that belongs to replication.
    struct ReplicationThread: Equatable {
      let id: String?
      let state: String
      let statement: String?

      /// Whether the thread could be running DDL although it shows no statement.
      ///
      /// A MySQL worker shows none for the first change that it applies.
      var mayHideStatement: Bool {
        statement == nil && !["waiting for", "row"].contains(where: { state.lowercased().contains($0) })
      }
    }
    /// What is needed to compare the settings of the writer's DDL with those of the reader's replication threads.
    private struct SettingsCheck: Sendable {
      let writer: KeptConnection
      let own: DDLSettings
      /// The end of the writer's binary log in the view, which has the results of all earlier DDL.
      let position: UInt64
      /// Whether the server applies transactions in parallel only because it has no full-text index.
      let refusesFullText: Bool
      /// Returns the variables that have been set since the server started.
      let changedVariables: @Sendable () -> Set<String>
    }
    private struct State: Sendable {
      var processList: PreparedQuery?
      var settings: SettingsCheck?
      /// The last DDL that the access library has reported for each replication thread, by the thread's ID.
      var reportedStatements: [String: String] = [:]
      var log: @Sendable (String) -> Void = { _ in }
      var refusal: String?
    }
    private let state = Guarded(State())
    /// The positions of the columns `Id`, `User`, `State` and `Info` in the process list.
    private static let columns = (id: 0, user: 1, state: 6, info: 7)

    /// Why the guard has stopped replication, if it has.
    var refusal: String? { state.withLock { $0.refusal } }

    /// Installs the guard in the options of a reader's mount.
    ///
    /// The guard uses the mount's protection against a full disk: all growth is refused with `ENOSPC` unless
    /// `alwaysGrows` allows it. Nonempty files, logs and system tablespaces (see `isEssential`) may always grow.
    func install(in options: inout MountOptions, of data: DataDirectory) {
      options.growingFreely = ByteCount(0)
      options.refusesGrowth = { true }
      options.alwaysGrows = { [self] inode in
        ((try? data.files.attributes(of: inode).size) ?? 0) > 0 || data.isEssential(inode)
          || allowsNewFile(named: data.name(of: inode), in: data)
      }
    }
    /// Begins to watch a server after its crash recovery and before it replicates; until then, every file may grow.
    ///
    /// The query is prepared now to avoid a deadlock. Replication can run an account statement in parallel with the
    /// DDL, and that statement blocks logins and ordinary queries while it waits for the DDL to commit first.
    func watch(_ server: MySQLServer, writer: KeptConnection, refusesFullText: Bool) throws(ServerError) {
      guard ReaderGuards.areOn else { return server.configuration.onLog(ReaderGuards.warning) }
      let settings: SettingsCheck
      do throws(SQLError) {
        let own = DDLSettings(try server.admin.query(DDLSettings.sessionQuery).first.map { "\($0[1])" } ?? "")
        // The server has begun the last file itself.
        let position = try server.admin.query("SHOW BINARY LOGS").dropLast().last.flatMap {
          DDLSettings.position(file: "\($0[0])", bytes: UInt64("\($0[1])") ?? 0)
        }
        settings = SettingsCheck(writer: writer, own: own, position: position ?? 0, refusesFullText: refusesFullText) {
          [weak server] in
          server?.changedVariables.withLock { $0 } ?? []
        }
      } catch {
        throw ServerError(.notStarted, "server of \(server.instance)", "did not report its settings: \(error.message)")
      }
      let processList = PreparedQuery("SHOW FULL PROCESSLIST", on: server.target())
      state.withLock { ($0.processList, $0.settings, $0.log) = (processList, settings, server.configuration.onLog) }
    }
    func end() { state.withLock { $0.processList }?.close() }

    /// Returns whether an empty file may grow; `name` is nil if the file was not found.
    private func allowsNewFile(named name: String?, in data: DataDirectory) -> Bool {
      guard let (processList, settings) = state.withLock({ state in state.processList.map { ($0, state.settings) } })
      else { return true }
      // Replication continues after a failed `OPTIMIZE TABLE`, so the library asks whether there was a refusal.
      if name?.hasPrefix("#refusal-check") == true { return refusal == nil }
      let reason: String
      do throws(SQLError) {
        var (objection, statements): (String?, [String]) = (nil, [])
        if name?.hasPrefix("#versioned-check") == true {
          objection = Self.versioningObjection
        } else if let name, name.hasPrefix("#ddl-check") {
          guard let text = try? data.text(ofFile: name.replacing(".ibd", with: ".sql")) else {
            throw SQLError(.engine, "its text cannot be read")
          }
          statements = [text]
          state.withLock { $0.reportedStatements[name.filter(\.isNumber)] = text }
        } else {
          objection = try Self.objection(isRebuild: { name?.hasPrefix("#sql") != false }) { () throws(SQLError) in
            let threads = try Self.replicationThreads(in: processList.rows())
            statements = threads.compactMap(\.statement)
            let reported = state.withLock { $0.reportedStatements }
            return threads.map { thread in
              guard thread.mayHideStatement, let text = reported[thread.id ?? ""] else { return thread }
              return ReplicationThread(id: thread.id, state: thread.state, statement: text)
            }
          }
        }
        if objection == nil, settings?.refusesFullText == true, Self.createsFullText(statements, file: name ?? "") {
          objection = "the writer created the first full-text index, for which a reader needs a single worker"
        }
        if objection == nil, let settings {
          objection = try Self.objection(to: Self.settings(affecting: statements, file: name ?? ""), settings)
        }
        guard let objection else { return true }
        reason = objection
      } catch { reason = "its DDL could not be checked: \(error.message)" }
      let (log, isFirst) = state.withLock { ($0.log, exchange(&$0.refusal, with: reason) == nil) }
      if isFirst {
        log("[Warning] [Borealis] Replication stops, because \(reason). The server may misreport this as a full disk.")
      }
      return false
    }
    /// The reason for the file that the access library writes before MariaDB commits a change of such a table.
    private static let versioningObjection: String =
      "the writer changed a table that is versioned by transaction IDs, which a reader cannot repeat; to avoid a "
      + "replacement after each change, give the table's ROW START and ROW END columns the type TIMESTAMP(6)"

    /// Returns whether the statements of replication create a full-text index, while one of them creates a file.
    static func createsFullText(_ statements: [String], file: String) -> Bool {
      file.lowercased().starts(with: #/fts_[0-9a-f]{16}_/#)
        || statements.contains { words(of: $0).contains("fulltext") }
    }
    /// Returns the settings that can affect the statements of replication while one of them creates a file.
    static func settings(affecting statements: [String], file: String) -> [String] {
      (file.lowercased().hasPrefix("fts_") ? DDLSettings.ofFullText : [])
        + statements.flatMap { DDLSettings.names(affecting: words(of: $0)) }
    }
    /// Returns an objection if one of the settings has had another value in the writer's DDL; blocks.
    private static func objection(to names: [String], _ check: SettingsCheck) throws(SQLError) -> String? {
      guard !names.isEmpty else { return nil }
      // A replication thread keeps the session's values from its start, and the global ones can be newer than the DDL.
      if let name = names.first(where: check.changedVariables().subtracting([DDLSettings.loggedMode]).contains) {
        return "the parameter \(name), which affects DDL, has changed since the server started"
      }
      guard !check.own.entries.isEmpty else { return nil }
      // The connection has a short timeout, which a busy writer can exceed.
      var rows: [SQLRow]?
      for _ in 0..<3 where rows == nil { rows = try? check.writer.query(DDLSettings.loggedQuery) }
      if rows == nil { rows = try check.writer.query(DDLSettings.loggedQuery) }
      let logged = DDLSettings(rows?.first.map { "\($0[1])" } ?? "")
      return logged.difference(from: check.own, after: check.position, among: names).map {
        $0 == DDLSettings.loggedMode
          ? "the writer created a table under an sql_mode that omits the table's options from the binary log"
          : "the writer ran DDL under another value of \($0), which the binary log does not carry"
      }
    }
    private static func replicationThreads(in rows: [[String?]]) throws(SQLError) -> [ReplicationThread] {
      // The list has at least the guard's own connection.
      guard let first = rows.first, first.count > columns.info else {
        throw SQLError(.engine, "the process list is incomplete")
      }
      return rows.filter { $0[columns.user] == "system user" }.map {
        ReplicationThread(id: $0[columns.id], state: $0[columns.state] ?? "", statement: $0[columns.info])
      }
    }

    /// Returns why a new file must not grow, or nil if it may; blocks.
    ///
    /// The thread that writes the file waits for this answer, so its state cannot change. A thread without a statement
    /// is therefore ruled out as soon as a later reading of the process list shows it in another state.
    static func objection(isRebuild: () -> Bool, threads: () throws(SQLError) -> [ReplicationThread])
      throws(SQLError) -> String?
    {
      var unexplained: [ReplicationThread]?
      for _ in 0..<10 {
        let current = try threads()
        if current.contains(where: { mayDiffer($0.statement ?? "") }) {
          return "the writer ran an ALTER TABLE that could give other rows if it were repeated"
        }
        let remaining = current.filter { $0.mayHideStatement && unexplained?.contains($0) != false }
        guard !remaining.isEmpty, unexplained != nil || isRebuild() else { return nil }
        unexplained = remaining
        usleep(20_000)
      }
      return "the server does not show the text of an ALTER TABLE, which could give other rows if it were repeated"
    }

    /// Returns whether a statement alters a table in a way that computes values or depends on the order of the rows.
    static func mayDiffer(_ statement: String) -> Bool {
      let words = words(of: statement)
      guard words.contains("alter"), words.contains("table") else { return false }
      return words.indices.contains { index in
        let (before, after) = (index > 0 ? words[index - 1] : "", words[(index + 1)...].prefix(2))
        switch words[index] {
        case "ignore", "serial", "stored", "persistent", "versioning": return true
        case "auto_increment": return after.first != "=" && after.first?.first?.isNumber != true
        case "default": return before != "drop" && before != "=" && !isConstant(after)
        default: return false
        }
      }
    }
    /// Returns whether the two words after `DEFAULT` begin a constant, the current time or a character set.
    ///
    /// The current time is safe, because the binary log has the writer's timestamp of each statement.
    private static func isConstant(_ words: ArraySlice<Substring>) -> Bool {
      let known: [Substring] = [
        "'", "-", "+", ".", "null", "true", "false", "current_timestamp", "now", "character", "charset", "collate",
      ]
      guard let first = words.first else { return true }
      return known.contains(first) || first.allSatisfy(\.isNumber) || first != "(" && words.last == "'"
    }
    /// Splits a statement into lowercase words and punctuation; a string or a quoted name becomes its opening quote.
    ///
    /// Whether a backslash escapes a quote depends on the SQL mode. In a statement that has a backslash, the contents
    /// of strings and comments therefore count as words too, so that no keyword is missed.
    private static func words(of statement: String) -> [Substring] {
      let quoted = #/'[^']*'|"[^"]*"|`[^`]*`|/\*(?!m?!)(?s:.*?)\*/|(?:#|--(?=\s))[^\n]*|\d+|[\w$]+|\S/#
      let pattern = statement.utf8.contains(UInt8(ascii: "\\")) ? #/\d+|[\w$]+|\S/# : quoted
      return statement.lowercased().matches(of: pattern.matchingSemantics(.unicodeScalar)).compactMap { match in
        let scalars = match.output.unicodeScalars
        if scalars.first == "#" || scalars.count > 1 && "/-".unicodeScalars.contains(where: { $0 == scalars.first }) {
          return nil
        }
        return "'\"`".unicodeScalars.contains { $0 == scalars.first } ? Substring(scalars.prefix(1)) : match.output
      }
    }
  }
#endif
