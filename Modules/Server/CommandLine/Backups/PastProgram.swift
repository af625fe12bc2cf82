import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSQLShell
import BorealisService
import BorealisSystem
import Foundation

/// The program of `borealis at --exec`, which finds the connection to a temporary clone in its environment.
struct PastProgram {
  /// The variables with which a client would connect elsewhere, or refuse the clone.
  private static let conflicting: Set<String> = [
    "PGHOSTADDR", "PGSERVICE", "PGTARGETSESSIONATTRS", "PGREQUIREAUTH", "PGSSLCRL", "PGSSLCRLDIR", "PGSSLNEGOTIATION",
    "PGGSSENCMODE", "PGCLUSTER", "MYSQL_UNIX_PORT", "MYSQL_GROUP_SUFFIX",
  ]

  private let path: String
  private let arguments: [String]

  /// Finds the program as a shell would, and throws the shell's exit code if there is none.
  init(_ words: [String]) throws {
    let name: String = words[0]
    let search: String = ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin"
    let candidates: [String] = name.contains("/") ? [name] : search.split(separator: ":").map { "\($0)/\(name)" }
    guard let found = candidates.first(where: { Files.isExecutable($0) && !Files.exists($0 + "/.") }) else {
      printToStderr("Error: cannot find the program '\(printable(name))'; install it, or specify its path")
      throw ExitCode(127)
    }
    (path, arguments) = (found, Array(words.dropFirst()))
  }

  /// Runs the program with the standard streams of this process, and throws its exit code unless that is 0.
  ///
  /// `SignalTrap` must be installed.
  func run(on target: ClientTarget) throws {
    let isPostgreSQL: Bool = target.engine.kind.dialect == .postgresql
    var variables: [String: String] = try isPostgreSQL ? libpqVariables(target) : mySQLVariables(target)
    // Frameworks prefer this variable to those of the clients, and read it from a file if it is missing.
    variables["DATABASE_URL"] = try url(of: target, scheme: isPostgreSQL ? "postgresql" : "mysql")
    var program: Program = Program.inheriting(path, arguments, adding: variables.map { "\($0.key)=\($0.value)" })
    program.environment.removeAll { Self.conflicting.contains(String($0.prefix { $0 != "=" })) }
    program.files = (STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO)
    (program.keepsTerminal, program.signalAtDeath) = (true, SIGTERM)
    try SignalTrap.check()
    let child: ChildProcess = try ChildProcess(program, failing: SystemError.self)
    while true {
      switch child.waitForEnd(milliseconds: 50) {
      case .exited(0)?: return
      case .exited(let code)?: throw ExitCode(code)
      case .killed(let number)?: throw ExitCode(128 + number)
      case nil: if let number = SignalTrap.takeSignalToForward() { child.signal(number) }
      }
    }
  }

  private func url(of target: ClientTarget, scheme: String) throws -> String {
    let server: ServerEngine = target.engine
    let database: String = target.database ?? (scheme == "postgresql" ? "postgres" : "")
    let parts: [String] = [server.engine.options.superuser, try server.password(), database].map {
      $0.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? $0
    }
    return "\(scheme)://\(parts[0]):\(parts[1])@\(target.address)/\(parts[2])"
  }
  private func libpqVariables(_ target: ClientTarget) throws -> [String: String] {
    let server: ServerEngine = target.engine
    return [
      "PGHOST": target.address.host, "PGPORT": "\(target.address.port)", "PGUSER": server.engine.options.superuser,
      "PGPASSWORD": try server.password(), "PGDATABASE": target.database ?? "postgres", "PGSSLMODE": "verify-full",
      "PGSSLROOTCERT": server.engine.authorityFile(of: server.cluster), "PSQLRC": "/dev/null",
    ]
  }
  /// Writes an option file, because MySQL's clients have no variables for the user and the certificate authority.
  private func mySQLVariables(_ target: ClientTarget) throws -> [String: String] {
    let (server, folder): (ServerEngine, String) = (target.engine, target.directory + "/client")
    let (host, port, user) = (target.address.host, "\(target.address.port)", server.engine.options.superuser)
    func line(_ name: String, _ value: String) -> String { "\(name) = \"\(value.escaping("\\\"", with: "\\"))\"\n" }
    var text: String = "[client]\n" + line("protocol", "tcp") + line("host", host) + line("port", port)
    text += line("user", user) + line("ssl-ca", server.engine.authorityFile(of: server.cluster))
    if let database = target.database { text += "[mysql]\n" + line("database", database) }
    try Files.makeDirectory(folder, mode: 0o700)
    try Files.write(text, to: folder + "/my.cnf", mode: 0o600)
    var variables: [String: String] = [
      "MYSQL_HOST": host, "MYSQL_TCP_PORT": port, "MYSQL_USER": user, "MYSQL_PWD": try server.password(),
      "MYSQL_HOME": folder, "MARIADB_HOME": folder, "MYSQL_TEST_LOGIN_FILE": folder + "/no-login-file",
    ]
    // The clients read ~/.my.cnf last, so it could lead them to the present database instead of the past one. The new
    // home does not exist, because what the program stored there would be deleted with the clone.
    if let home = ProcessInfo.processInfo.environment["HOME"], Files.exists(home + "/.my.cnf") {
      variables["HOME"] = folder + "/no-home"
      let name: String = URL(fileURLWithPath: path).lastPathComponent
      if !name.hasPrefix("mysql"), !name.hasPrefix("mariadb") {
        printToStderr("\(printable(name)) runs without its HOME, because \(home)/.my.cnf could lead to another server")
      }
    }
    return variables
  }
}
