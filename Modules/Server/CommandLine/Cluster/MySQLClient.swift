#if MySQL
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisMySQL
  import BorealisSQLShell
  import BorealisService
  import Foundation

  /// The client programs of MySQL or MariaDB on an endpoint of a running cluster.
  struct MySQLClient: DatabaseClient {
    private static let sessionOptions = ["--default-character-set=utf8mb4", "--max-allowed-packet=1G"]
    let target: ClientTarget

    func run(_ sql: [String]) throws -> Bool? {
      if target.database != nil, let words = try Self.dumpCommand(sql) {
        try dump(words.dropFirst().first, hasData: words[0] == ".dump")
        return true
      }
      guard let client = target.engine.mySQLProgram(.shell, at: target.address) else { return nil }
      let printsFormat: Bool = target.format == .table
      if sql.isEmpty, isatty(STDIN_FILENO) != 0 { return printsFormat ? try start(client.path, options(client)) : nil }
      var script: ClientScript = try ClientScript(sql, .mysql, owner: target.engine.engine.options.superuser)
      if let command = script.shellCommands.first {
        guard target.database != nil else { return nil }
        throw ControlError("'\(command)' cannot be combined with --database; use SQL, such as SHOW TABLES")
      }
      guard script.isDump || printsFormat && (script.needsClient || target.database != nil) else { return nil }
      try script.survey()
      var arguments: [String] = try options(client) + ["--table", "--unbuffered"]
      // This option turns the client's commands off, and lets the statements contain any bytes.
      if script.isOnlyDumps { arguments.append("--binary-mode") }
      if client.isMariaDB { arguments.append("--abort-source-on-error") }
      try prepareEnvironment()
      return try script.feed { try start(client.path, arguments) }
    }
    private func options(_ client: MySQLProgram) throws -> [String] {
      var database: String? = target.database
      // The default database may have been dropped, and the client could then not connect with `--database`. This
      // query returns the name of that database only if it still exists.
      if database == nil,
        case .text(let name)? = try ControlExecutor(directory: target.directory, endpoint: target.endpoint)
          .rows("SELECT COALESCE(DATABASE(), '')").first?.first, !name.isEmpty
      {
        database = name
      }
      // By default, the client repeats a statement in a new session if its own was lost, even at the prompt.
      return login(client) + ["--comments", "--skip-reconnect"] + (database.map { ["--database=\($0)"] } ?? [])
    }
    private func login(_ program: MySQLProgram) -> [String] {
      program.arguments + Self.sessionOptions
        + (target.isTunneled && !program.isMariaDB ? ["--ssl-mode=VERIFY_CA"] : [])
    }

    func dump(_ table: String?, hasData: Bool) throws {
      guard let program = target.engine.mySQLProgram(.dump, at: target.address) else {
        throw ControlError(
          "neither mysqldump nor mariadb-dump is installed; install the \(target.engine.kind.title) client programs")
      }
      var options =
        login(program) + ["--single-transaction", "--no-tablespaces", "--hex-blob"]
      if !program.isMariaDB { options += ["--set-gtid-purged=OFF", "--column-statistics=0"] }
      if !hasData { options += ["--no-data", "--compact"] }
      if table == nil { options += ["--routines", "--events"] }
      options += ["--", target.database ?? program.defaultDatabase]
      if let table { options.append(table) }
      guard try start(program.path, options) else {
        throw ControlError("\(program.path) failed; see its messages above")
      }
    }

    /// Returns the words of the only argument if it is `.dump` or `.schema`.
    private static func dumpCommand(_ sql: [String]) throws -> [String]? {
      guard sql.count == 1, sql[0].hasPrefix(".") else { return nil }
      let words = try SQLShell.words(sql[0])
      return words.count <= 2 && [".dump", ".schema"].contains(words[0]) ? words : nil
    }
    /// Passes the cluster's stored password to the client programs, unless the user has set `MYSQL_PWD`.
    private func prepareEnvironment() throws {
      // MySQL's programs read the option file ~/.mylogin.cnf in spite of `--no-defaults`.
      setenv("MYSQL_TEST_LOGIN_FILE", target.directory + "/no-login-file", 1)
      if getenv("MYSQL_PWD") == nil { setenv("MYSQL_PWD", try target.engine.password(), 1) }
    }
    private func start(_ program: String, _ arguments: [String]) throws -> Bool {
      try prepareEnvironment()
      return try ForegroundProcess(program, arguments).wait()
    }
  }
#endif
