#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisDatabaseServer
  import BorealisLifecycle
  import BorealisMySQL
  import BorealisPostgreSQL
  import BorealisSQLShell
  import BorealisService
  import BorealisSystem

  /// Runs the SQL from the web console's query editor on a new connection.
  ///
  /// The connection goes to the cluster, or to a temporary clone if the request names a snapshot or an earlier time.
  struct ConsoleQuery: Sendable {
    /// The result of one statement.
    private struct Outcome: Encodable, Sendable {
      var columns: [String] = []
      var rows: [[String?]] = []
      var changedRows: Int?
      var isTruncated = false
      var error: String?
    }
    private static let (statementsMax, rowsMax, bytesMax, timeoutSeconds) = (100, 1000, 1 << 20, 60)

    private let request: ConsoleRequest
    private let cluster: MonitoredCluster
    private let dialect: StatementReader.Dialect
    private let point: PointInTime?
    private var statements: [String] = []

    init(_ request: ConsoleRequest, on cluster: MonitoredCluster) throws {
      (self.request, self.cluster, dialect) = (request, cluster, try EngineKind.named(cluster.engine).dialect)
      try cluster.record?.checkIsCleaned()
      point = request.snapshot.map(PointInTime.snapshot) ?? request.time.map { .time(min($0, 1 << 43) * 1_000_000) }
      var reader = StatementReader(dialect)
      reader.add((request.sql ?? "") + "\n")
      while statements.count <= Self.statementsMax, let next = reader.next() ?? reader.rest() {
        statements.append(next.text)
      }
      guard (1...Self.statementsMax).contains(statements.count) else {
        throw ControlError("Enter from 1 to \(Self.statementsMax) statements; use `borealis sql` for longer scripts.")
      }
    }

    private var isReadOnly: Bool { request.allowsWrites != true || point != nil }
    private var database: String? { request.database.flatMap { $0.isEmpty ? nil : $0 } ?? cluster.record?.databaseName }

    /// The statement that reduces a superuser session to the master user's privileges, for managed PostgreSQL clusters.
    private var roleSetting: String? {
      guard dialect == .postgresql, let user = cluster.record?.masterUsername else { return nil }
      return "SET SESSION AUTHORIZATION \(user.asSQLIdentifier)"
    }

    /// Runs the statements up to the first error, and returns their results and the equivalent `borealis` command.
    func run() async throws -> JSON {
      let start = ContinuousClock.now
      let (results, isRolledBack) = try await onThread(throwing: {
        guard let point else { return try run(in: cluster.directory) }
        let source = try BackupSource(cluster.directory, named: nil, for: point)
        return try TemporaryClone.with(source, at: source.resolve(point), readers: 0) { try run(in: $0.directory) }
      })
      let when = try point.map { _ in try request.snapshot.map { "snapshot:" + $0 } ?? request.timestamp() }
      let words = when.map { ["at", cluster.directory, $0] } ?? ["sql", "--cluster", cluster.directory]
      let options = dialect == .sqlite ? [] : database.map { ["--database=" + $0] } ?? []
      return [
        "results": results, "isRolledBack": isRolledBack,
        "milliseconds": (ContinuousClock.now - start) / .milliseconds(1),
        "command": ConsoleStep.line(
          ["borealis"] + words + options + ["--", roleSetting, request.sql].compactMap(\.self)),
      ]
    }

    /// Returns the outcomes, and whether a transaction was left open and is therefore rolled back; blocks.
    private func run(in directory: String) throws -> ([Outcome], Bool) {
      let client = try ControlClient(directory: directory)
      // Connecting resumes a paused cluster.
      let instance = try client.ask(ControlRequest("connect", ["endpoint": "cluster"]), within: Self.timeoutSeconds)
      guard dialect != .sqlite else {
        var isOpen = false
        if isReadOnly { try client.ask(ControlRequest("sql", ["sql": "PRAGMA query_only = ON"])) }
        let outcomes = runAll(cancel: { [client = Shared(client)] in client.value.interrupt() }) {
          run($0, with: client, isOpen: &isOpen)
        }
        return (outcomes, isOpen)
      }
      let connection = try connect(to: instance, in: directory, client)
      defer { withExtendedLifetime(client) { connection.close() } }
      if let roleSetting {
        _ = try connection.run(roleSetting, [], limit: 0, describesSources: false)
        try applySettingsOfRole(on: connection)
      }
      if isReadOnly {
        let setting = dialect == .mysql ? "SET SESSION TRANSACTION READ ONLY" : "SET default_transaction_read_only = on"
        _ = try connection.run(setting, [], limit: 0, describesSources: false)
      }
      let outcomes = runAll {
        connection.cancel()
        connection.cut()
      } body: {
        run($0, with: connection)
      }
      return (outcomes, connection.isInTransaction)
    }
    /// Gives the session what `ALTER ROLE … SET` has stored for its new user, which the server applies only at a login.
    private func applySettingsOfRole(on connection: any UserConnection) throws(SQLError) {
      let list: String = """
        SELECT pg_catalog.unnest(setconfig) FROM pg_catalog.pg_db_role_setting
        WHERE setrole = (SELECT oid FROM pg_catalog.pg_roles WHERE rolname = session_user) AND setdatabase
          IN (0, (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database()))
        ORDER BY setdatabase
        """
      for row in try connection.run(list, [], limit: .max, describesSources: false).rows {
        let parts: [Substring] = String(decoding: row[0] ?? [], as: UTF8.self)
          .split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts[0] != "client_encoding" else { continue }
        // A login, too, skips a setting that is no longer valid.
        _ = try? connection.run(
          "SELECT pg_catalog.set_config($1, $2, false)", parts.map { .text(String($0), .text) }, limit: .max,
          describesSources: false)
      }
    }
    /// Runs the statements until one fails, and calls `cancel` if they take too long.
    private func runAll(cancel: @escaping @Sendable () -> Void, body: (String) -> Outcome) -> [Outcome] {
      let (done, isLate) = (ThreadSignal(), Guarded(false))
      defer { done.raise() }
      _ = WorkerThread {
        guard !done.wait(milliseconds: UInt64(Self.timeoutSeconds) * 1000) else { return }
        isLate.withLock { $0 = true }
        cancel()
      }
      var outcomes: [Outcome] = []
      for statement in statements where outcomes.last?.error == nil {
        var outcome = body(statement)
        if isLate.withLock({ $0 }) {
          let effect = isReadOnly ? "" : " Check whether it has taken effect."
          outcome.error =
            "The statement was canceled after \(Self.timeoutSeconds) s.\(effect) Use a client for long statements."
        }
        outcomes.append(outcome)
      }
      return outcomes
    }

    // MARK: SQLite

    /// Passes a client to the timeout thread, which is safe because `ControlClient.interrupt` is thread-safe.
    private struct Shared: @unchecked Sendable {
      let value: ControlClient
      init(_ value: ControlClient) { self.value = value }
    }
    private func run(_ sql: String, with client: ControlClient, isOpen: inout Bool) -> Outcome {
      var (outcome, bytes) = (Outcome(), 0)
      do throws(ControlError) {
        try client.ask(ControlRequest("sql", ["sql": sql])) { reply in
          switch reply {
          case .columns(let names): outcome.columns = names
          case .rows(let rows):
            for row in rows where !outcome.isTruncated {
              let texts = row.map(Self.text)
              bytes += texts.reduce(0) { $0 + ($1?.utf8.count ?? 0) }
              outcome.isTruncated = outcome.rows.count == Self.rowsMax || bytes > Self.bytesMax
              if !outcome.isTruncated { outcome.rows.append(texts) }
            }
            // Interrupting closes the connection, so no later statement, not even an identical one, may need it.
            if outcome.isTruncated, isReadOnly, !statements.dropLast().contains(sql) { client.interrupt() }
          case .statement(let changes, let isInTransaction): (outcome.changedRows, isOpen) = (changes, isInTransaction)
          default: break
          }
        }
      } catch { outcome.error = outcome.isTruncated && isReadOnly ? nil : error.description }
      return outcome
    }
    private static func text(of value: ControlValue) -> String? {
      switch value {
      case .null: nil
      case .integer(let number): "\(number)"
      case .real(let number): "\(number)"
      case .text(let text): text
      case .blob(let bytes): hexadecimal(bytes)
      }
    }
    private static func hexadecimal(_ bytes: [UInt8]) -> String {
      "0x" + Array(bytes.prefix(bytesMax)).hexDigits
    }

    // MARK: Database servers

    /// Connects to an instance as the cluster's superuser, as `borealis sql` does.
    private func connect(to instance: String, in directory: String, _ client: ControlClient) throws
      -> any UserConnection
    {
      var status: ClusterStatus?
      try client.ask(ControlRequest(.status), within: ControlClient.timeoutSeconds) {
        if case .status(let found) = $0 { status = found }
      }
      guard let address = EngineAddress(reported: status?.instances.first { $0.identifier == instance }?.address),
        let authority = (cluster.isOnMachines ? cluster.authority : nil) ?? status?.certificateAuthority,
        let file = try ClusterFile.load(from: directory),
        let server = try ServerEngine(file, in: directory)
      else { throw ControlError("The cluster has no available writer. Try again in a moment.") }
      let login = UserLogin(
        host: address.host, port: address.port, authority: authority, user: server.engine.options.superuser,
        password: try server.password(),
        database: database ?? (dialect == .mysql && cluster.record == nil ? file.database ?? "main" : nil))
      #if MySQL
        if dialect == .mysql { return try MySQLUserConnection(login, seconds: 10) }
      #endif
      return try PQUserConnection(login, application: "Borealis console", seconds: 10)
    }
    private func run(_ sql: String, with connection: any UserConnection) -> Outcome {
      do throws(SQLError) {
        let result = try connection.run(sql, [], limit: Self.bytesMax, describesSources: false)
        // The connection cancels a statement whose result exceeds the limit, possibly after it has committed.
        let doubt = "The result exceeds 1 MiB, so the statement was canceled. Check whether it has taken effect."
        return Outcome(
          columns: result.columns?.map(\.label) ?? [],
          rows: result.rows.prefix(Self.rowsMax).map {
            $0.map { $0.map { String(validating: $0, as: UTF8.self) ?? Self.hexadecimal($0) } }
          },
          changedRows: result.columns == nil ? result.changedRows : nil,
          isTruncated: result.isTooLarge || result.rows.count > Self.rowsMax,
          error: result.isTooLarge && !isReadOnly ? doubt : nil)
      } catch { return Outcome(error: error.description) }
    }
  }
#endif
