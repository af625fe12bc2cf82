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
      guard !target.isCSV, let client = target.engine.mySQLProgram(.shell, at: target.address) else { return nil }
      func options() throws -> [String] {
        // The default database may have been dropped, and the client could then not connect with `--database`. This
        // query returns the name of that database only if it still exists.
        let query = "SELECT COALESCE(DATABASE(), '')"
        var database = target.database
        if database == nil,
          case .text(let name)? = try ControlExecutor(directory: target.directory, endpoint: target.endpoint)
            .rows(query).first?.first, !name.isEmpty
        {
          database = name
        }
        return client.arguments + Self.sessionOptions + ["--comments"] + (database.map { ["--database=\($0)"] } ?? [])
      }
      if sql.isEmpty {
        if isatty(STDIN_FILENO) != 0 { return try start(client.path, try options()) }
        guard try ClientInput.isForClient(translates: { _ in false }) else { return nil }
      } else if sql.count == 1, let path = ClientInput.file(read: sql[0]) {
        try ClientInput.take(file: path)
      } else if target.database != nil {
        if let command = sql.first(where: { $0.hasPrefix(".") }) {
          throw ControlError("'\(command)' cannot be combined with --database; use SQL, such as SHOW TABLES")
        }
        try ClientInput.take(text: sql.joined(separator: "\n;\n") + "\n")
      } else {
        return nil
      }
      let arguments = try options() + ["--binary-mode", "--table", "--unbuffered", "--skip-reconnect"]
      try providePassword()
      let feed = try ClientInput.translate(with: [MySQLFeed.name])
      // If the connection is lost, `--skip-reconnect` makes the client fail. It would otherwise run the rest of the
      // script on a new connection, without the script's transaction and session settings.
      guard try start(client.path, arguments) else {
        return false
      }
      return ClientInput.finish(feed)
    }

    func dump(_ table: String?, hasData: Bool) throws {
      guard let program = target.engine.mySQLProgram(.dump, at: target.address) else {
        throw ControlError(
          "neither mysqldump nor mariadb-dump is installed; install the \(target.engine.kind.title) client programs")
      }
      var options =
        program.arguments + Self.sessionOptions + ["--single-transaction", "--no-tablespaces", "--hex-blob"]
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
    private func providePassword() throws {
      if getenv("MYSQL_PWD") == nil { setenv("MYSQL_PWD", try target.engine.password(), 1) }
    }
    private func start(_ program: String, _ arguments: [String]) throws -> Bool {
      try providePassword()
      return try ForegroundProcess(program, arguments).wait()
    }
  }
#endif
