import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisPostgreSQL
import BorealisSQLShell
import BorealisService
import BorealisSystem
import CBorealisStandardFiles
import Foundation

/// PostgreSQL's own programs on an endpoint of a running cluster: psql for a prompt, for scripts and for what only it
/// can do (`\d`, `\copy`, `COPY … FROM stdin`, `\gx`), and pg_dump.
struct PSQL {
  private static let places = ["/usr/bin", "/usr/local/bin", "/opt/homebrew/bin"]
  private let folders: [String]
  private let engine: ServerEngine
  private let address: EngineAddress
  private let directory: String
  private let endpoint: String
  /// The database to connect to, or nil for the default one.
  var database: String?
  /// Whether results are printed as CSV.
  var isCSV = false

  /// nil where the endpoint has no address, as one that leads to nobody.
  init?(_ file: ClusterFile, in directory: String, endpoint: String) throws {
    var status: ClusterStatus?
    try ControlClient(directory: directory).ask(ControlRequest("status")) { reply in
      if case .status(let found) = reply { status = found }
    }
    let name = endpoint == "writer" ? "cluster" : endpoint
    let text =
      status?.endpoints.first { $0.name == name }?.address ?? status?.instances.first { $0.identifier == name }?.address
    guard let text, let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]),
      let engine = try ServerEngine(file, in: directory)
    else { return nil }
    (self.engine, self.directory, self.endpoint) = (engine, directory, endpoint)
    address = EngineAddress(host: String(text[..<colon]), port: port)
    folders = PostgreSQLInstallation.all().map(\.directory) + Self.places
  }

  /// The line that does the same in a terminal.
  var line: String { engine.psql(address) }
  private func program(_ name: String) -> String? {
    folders.map { "\($0)/\(name)" }.first { FileManager.default.isExecutableFile(atPath: $0) }
  }

  // MARK: psql

  /// Runs `sql`, or the prompt or the script that is meant where that is empty, with psql; nil where psql is not
  /// installed or the shell here does it as well.
  ///
  /// - Returns: whether it has ended without an error.
  func run(_ sql: [String]) throws -> Bool? {
    guard let program = program("psql") else { return nil }
    if sql.isEmpty {
      if isatty(STDIN_FILENO) != 0 { return try start(program, [promptTarget(program)]) }
      guard try Self.takesInput() else { return nil }
    } else if sql.count == 1, let path = Self.file(read: sql[0]) {
      try Self.take(file: path)
    } else if sql.contains(where: PSQLScript.copiesFromInput) {
      // The data is on standard input.
      return try start(program, [ownTarget()] + scriptOptions + sql.flatMap { ["-c", $0] })
    } else if database != nil || sql.contains(where: PSQLScript.isNeeded) {
      try Self.take(text: sql.joined(separator: "\n;\n") + "\n")
    } else {
      return nil
    }
    let target = try ownTarget()
    try translateInput()
    return try start(program, [target] + scriptOptions)
  }
  /// As the shell here: no tags, NULL can be seen, and the first error ends a script.
  private var scriptOptions: [String] {
    ["-X", "-q", "-v", "ON_ERROR_STOP=1", "-P", "pager=off"] + (isCSV ? ["--csv"] : ["-P", "null=[null]"])
  }
  /// The connection string of the endpoint; of two values for a key, libpq takes the later one.
  private var endpointTarget: String {
    engine.target(address) + (database.map { " dbname=\(ConnectionTarget.quoted($0))" } ?? "")
  }
  private func start(_ program: String, _ arguments: [String]) throws -> Bool {
    try ForegroundProcess(program, arguments).wait()
  }

  // MARK: Logging in

  /// The socket of the instance that the endpoint leads to now, where the cluster's user is the superuser without a
  /// password, as for the cluster's own connections: people may change the password, and so may the script itself.
  private func ownTarget() throws -> String {
    // The instance may be on another machine: there is only the way by the endpoint, and the password.
    if engine.isOfHost {
      setenv("PGPASSWORD", try engine.password(), 0)
      return endpointTarget
    }
    let question = "SELECT current_setting('unix_socket_directories'), current_setting('port')"
    let row = try ControlExecutor(directory: directory, endpoint: endpoint).rows(question).first
    guard case .text(let folder)? = row?.first, case .text(let port)? = row?.last else {
      throw ControlError(
        "could not determine the socket directory of endpoint '\(endpoint)'; connect over TCP instead: \(line)")
    }
    // What is set for other servers would lead elsewhere, or ask for a password.
    for name in ["PGHOSTADDR", "PGSERVICE", "PGCHANNELBINDING", "PGREQUIREAUTH", "PGREQUIREPEER"] { unsetenv(name) }
    // Of two values libpq takes the later one.
    return "\(endpointTarget) host=\(ConnectionTarget.quoted(folder)) port=\(port)"
  }
  /// The endpoint itself where a password is known that it takes, since psql then connects anew after a failover.
  private func promptTarget(_ psql: String) throws -> String {
    let given = ProcessInfo.processInfo.environment["PGPASSWORD"]
    for password in [try? engine.password(), given].compactMap({ $0 }) {
      let trial = Process()
      trial.executableURL = URL(fileURLWithPath: psql)
      trial.arguments = [endpointTarget, "-X", "-w", "-c", ""]
      trial.environment = ProcessInfo.processInfo.environment.merging(["PGPASSWORD": password]) { $1 }
      trial.standardOutput = FileHandle.nullDevice
      trial.standardError = FileHandle.nullDevice
      try trial.run()
      trial.waitUntilExit()
      guard trial.terminationStatus == 0 else { continue }
      setenv("PGPASSWORD", password, 1)
      return endpointTarget
    }
    let target = try ownTarget()
    let file = engine.engine.passwordFile(of: engine.cluster)
    tell(
      """
      note: this session is tied to one instance; to follow failovers, put the current password in PGPASSWORD or \
      in \(file)
      """)
    return target
  }

  // MARK: Input

  /// Whether psql can run the script on standard input; one that begins with settings which only the shell here has is
  /// for that.
  private static func takesInput() throws -> Bool {
    var head = [UInt8](repeating: 0, count: 4096)
    let count = borealis_peek(STDIN_FILENO, &head, UInt(head.count))
    guard count >= 0 else {
      // What cannot be looked at in advance can still be read.
      if errno == EINVAL || errno == ESPIPE { return true }
      throw ControlError("cannot read standard input: \(String(cString: strerror(errno)))")
    }
    var lines = ScriptLines()
    lines.add(Array(head[..<count]))
    while let line = lines.next() {
      let text = String(decoding: line, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
      if text.isEmpty || text.hasPrefix("--") { continue }
      guard text.hasPrefix(".") else { return true }
      guard PSQLScript.hasCommand(for: text) else { return false }
    }
    return true
  }
  /// The file of `.read FILE`.
  private static func file(read command: String) -> String? {
    guard let words = try? SQLShell.words(command), words.count == 2, [".read", "\\i"].contains(words[0]) else {
      return nil
    }
    return words[1]
  }
  private static func take(file path: String) throws {
    let opened = open(path, O_RDONLY)
    guard opened >= 0, dup2(opened, STDIN_FILENO) >= 0 else {
      throw ControlError("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    close(opened)
  }
  private static func take(text: String) throws {
    let path = NSTemporaryDirectory() + "/borealis-sql-\(UUID().uuidString)"
    // Foundation would set the mode only after it has written the statements, which may contain a password.
    try Files.write(text, to: path, mode: 0o600)
    defer { unlink(path) }
    try take(file: path)
  }
  /// Has standard input come from a process that makes psql's script of it.
  private func translateInput() throws {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else {
      throw ControlError("cannot create a pipe for psql: \(String(cString: strerror(errno)))")
    }
    // Neither program may hold the other one's end.
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    _ = try ForegroundProcess(
      SystemInfo.executable, [PSQLFeed.name, engine.engine.options.superuser], output: ends[1])
    dup2(ends[0], STDIN_FILENO)
    for end in ends { close(end) }
  }

  // MARK: pg_dump

  /// Writes the database, or one table, as SQL to standard output.
  func dump(_ table: String?, hasData: Bool) throws {
    guard let program = program("pg_dump") else {
      throw ControlError("pg_dump is not installed; install the PostgreSQL client programs")
    }
    var arguments = ["-d", try ownTarget()]
    if !hasData { arguments.append("--schema-only") }
    if let table { arguments += ["-t", table] }
    guard try start(program, arguments) else { throw ControlError("pg_dump failed; see its messages above") }
  }
}
