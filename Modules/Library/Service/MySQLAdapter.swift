#if MySQL
  import Borealis
  import BorealisClusterDirectory
  import BorealisDatabaseServer
  import BorealisMount
  import BorealisMySQL
  import BorealisRouter
  import BorealisSystem
  import Foundation

  /// The operations for running a cluster directory that are specific to MySQL and MariaDB.
  struct MySQLAdapter: ServerAdapter {
    static var mysql: MySQLAdapter { MySQLAdapter(flavor: .mysql) }
    static var mariadb: MySQLAdapter { MySQLAdapter(flavor: .mariadb) }

    let flavor: MySQLFlavor
    /// Returns the database that is created with the cluster.
    func database(of server: ServerEngine) -> String { server.database ?? MySQLOptions(flavor: flavor).database }

    func makeEngine(_ settings: ServerSettings) throws -> any DatabaseServerEngine {
      // A missing server is reported before the volume of a new cluster is created.
      if settings.file.isBegun == true { _ = try MySQLInstallation.find(flavor) }
      var options = MySQLOptions(flavor: flavor)
      options.hasAddressForEach = settings.hasAddressForEach
      options.encryptsLocally = settings.encryptsLocally
      options.host = settings.host ?? options.host
      options.superuser = settings.file.superuser ?? options.superuser
      options.database = settings.file.database ?? options.database
      if let ports = settings.ports { options.ports = ports }
      options.parameters = settings.file.engineParameters
      options.freeSpace = settings.freeSpace
      options.onLog = settings.onLog
      return try MySQLEngine(at: settings.folder, mounter: FUSEMounter(), options: options)
    }
    func makeLogFilter() -> @Sendable (InstanceIdentifier, String) -> Bool {
      { _, line in
        // A reader logs an error for each attempt to reconnect to its writer, once a second. Only the first is shown.
        if line.contains("This was attempt "), !line.contains("This was attempt 1/") { return false }
        return line.contains("[ERROR]") || line.contains("[Borealis]")
      }
    }

    func connectionString(_ server: ServerEngine, _ addresses: [EngineAddress], hasMachineNames: Bool) -> String {
      let hosts = addresses.map { $0.host.contains(":") ? "[\($0.host)]:\($0.port)" : "\($0)" }.joined(separator: ",")
      let (user, database) = (server.engine.options.superuser, database(of: server))
      let mode = server.verifiesHost(hasMachineNames: hasMachineNames) ? "VERIFY_IDENTITY" : "VERIFY_CA"
      guard addresses.count == 1 else {
        // MySQL's JDBC driver, Connector/J, would apply `user@` to one host only, so the user is passed as a parameter.
        // Without `failOverReadOnly=false`, it would also make sessions read-only on every host but the first.
        return "mysql://\(hosts)/\(database)?user=\(user)&sslMode=\(mode)&failOverReadOnly=false&connectTimeout=5000"
      }
      let unreserved = CharacterSet.alphanumerics.union(CharacterSet(charactersIn: "-._~"))
      let authority = server.engine.authorityFile(of: server.cluster)
      let encoded = authority.addingPercentEncoding(withAllowedCharacters: unreserved) ?? authority
      return "mysql://\(user)@\(hosts)/\(database)?ssl-mode=\(mode)&ssl-ca=\(encoded)"
    }
    func command(_ server: ServerEngine, _ address: EngineAddress, connectionString: String?) -> String {
      let client = MySQLInstallation.client(.shell, for: flavor)
      // MySQL's and MariaDB's clients take different options, so the shell must not pick another client of the same
      // name from its search path. A client outside /usr/bin is therefore named by its full path.
      let program = String((client?.path ?? flavor.name).trimmingPrefix("/usr/bin/"))
      let words = [program] + server.mySQLLogin(address, client: client?.flavor ?? flavor) + [database(of: server)]
      let line = "MYSQL_PWD=\(server.passwordExpression) " + words.map { ShellWord.quoted($0) }.joined(separator: " ")
      // The command-line client takes only one host, so the connection string with all hosts is shown as well.
      return line + (connectionString.map { "\n  \($0)" } ?? "")
    }

    func integrityProblems(_ server: ServerEngine, at address: EngineAddress) throws -> [String] {
      guard let check = server.mySQLProgram(.check, at: address) else {
        throw ControlError(
          "neither mysqlcheck nor mariadb-check is installed; install the \(flavor.title) client programs")
      }
      let program = Program(
        path: check.path, arguments: check.arguments + ["--all-databases", "--check"],
        environment: ["MYSQL_PWD=\(try server.password())"])
      do throws(SystemError) {
        return Self.problems(in: try ChildProcess.run(program, milliseconds: 8_640_000, failing: SystemError.self))
      } catch {
        return ["\(error)"]
      }
    }
    /// Extracts the failures from the output of the check program, which exits with 0 even if tables are damaged.
    ///
    /// A table's name is followed either by its status on the same line, or by lines of the form `kind : message`.
    private static func problems(in lines: [String]) -> [String] {
      var (table, problems) = ("", [String]())
      for line in lines {
        if let match = line.wholeMatch(of: /(\w+) *: (.*)/) {
          let kind = match.1.lowercased()
          if kind == "error" || kind == "status" && match.2 != "OK" { problems.append("\(table): \(match.2)") }
        } else if let match = line.wholeMatch(of: /(.*?) +(Corrupt|Operation failed)/) {
          problems.append("\(match.1): \(match.2)")
        } else {
          table = line
        }
      }
      return problems
    }

    var longTransactionsQuery: String {
      """
      SELECT trx_mysql_thread_id FROM information_schema.innodb_trx
      WHERE trx_mysql_thread_id > 0 AND trx_started < NOW() - INTERVAL 1 SECOND
      """
    }
    /// No parameter can be overridden in the database, because the master user lacks the privilege for `SET PERSIST`.
    var overriddenParametersQuery: String? { nil }
    /// Accepts all parameters, because none that users may set can conflict with the database's contents.
    func checkData(allows parameters: [String: String], changed: [String], ask: (String) async -> [SQLRow]?) async {}

    #if Router
      func refusalDialogue(_ server: ServerEngine, reason: String, isDenied: Bool) -> any RefusalDialogue {
        MySQLRefusal(
          message: "\(reason). \(isDenied ? ServerEngine.denialHint : ServerEngine.refusalHint)", isDenied: isDenied)
      }
    #endif
  }

  /// An installed client program with the arguments that connect it to a server; the password is in `MYSQL_PWD`.
  package struct MySQLProgram {
    package let path: String
    package let arguments: [String]
    /// Whether the program belongs to MariaDB, whose options differ from those of MySQL's programs.
    package let isMariaDB: Bool
    /// The database that is created with the cluster.
    package let defaultDatabase: String
  }

  // The client programs of a MySQL or MariaDB cluster.
  extension ServerEngine {
    /// Returns a client program that logs in at `address` as the master user, or nil if it is not installed.
    package func mySQLProgram(_ tool: MySQLInstallation.Client, at address: EngineAddress) -> MySQLProgram? {
      guard let adapter = adapter as? MySQLAdapter, let client = MySQLInstallation.client(tool, for: adapter.flavor)
      else { return nil }
      return MySQLProgram(
        path: client.path, arguments: ["--no-defaults", "--protocol=TCP"] + mySQLLogin(address, client: client.flavor),
        isMariaDB: client.flavor == .mariadb, defaultDatabase: adapter.database(of: self))
    }
    fileprivate func mySQLLogin(_ address: EngineAddress, client: MySQLFlavor) -> [String] {
      let mode = verifiesHost() ? "VERIFY_IDENTITY" : "VERIFY_CA"
      return [
        "-h", address.host, "-P", "\(address.port)", "-u", engine.options.superuser,
        client == .mariadb ? "--ssl-verify-server-cert" : "--ssl-mode=\(mode)",
        "--ssl-ca=\(engine.authorityFile(of: cluster))",
      ]
    }
  }
#endif
