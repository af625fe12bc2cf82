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
    self.engine = engine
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
    let options = [engine.target(address)] + Self.scriptOptions
    if sql.isEmpty {
      if isatty(STDIN_FILENO) != 0 { return try start(program, [engine.target(address)]) }
      guard try Self.takesInput() else { return nil }
    } else if sql.count == 1, let path = Self.file(read: sql[0]) {
      try Self.take(file: path)
    } else if sql.contains(where: PSQLScript.copiesFromInput) {
      // The data is on standard input.
      return try start(program, options + sql.flatMap { ["-c", $0] })
    } else if sql.contains(where: PSQLScript.isNeeded) {
      try Self.take(text: sql.joined(separator: "\n;\n") + "\n")
    } else {
      return nil
    }
    try translateInput()
    return try start(program, options)
  }
  /// As the shell here: no tags, NULL can be seen, and the first error ends a script.
  private static let scriptOptions = [
    "-X", "-q", "-v", "ON_ERROR_STOP=1", "-P", "null=[null]", "-P", "pager=off",
  ]
  private func start(_ program: String, _ arguments: [String]) throws -> Bool {
    setenv("PGPASSWORD", try engine.password(), 1)
    return try ForegroundProcess(program, arguments).wait()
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
      throw ControlError("standard input cannot be read: \(String(cString: strerror(errno)))")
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
      throw ControlError("\(path) cannot be read: \(String(cString: strerror(errno)))")
    }
    close(opened)
  }
  private static func take(text: String) throws {
    let path = NSTemporaryDirectory() + "/borealis-sql-\(UUID().uuidString)"
    let isMade = FileManager.default.createFile(
      atPath: path, contents: Data(text.utf8), attributes: [.posixPermissions: 0o600])
    defer { unlink(path) }
    guard isMade else { throw ControlError("\(path) cannot be written: \(String(cString: strerror(errno)))") }
    try take(file: path)
  }
  /// Has standard input come from a process that makes psql's script of it.
  private func translateInput() throws {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw ControlError("no pipe: \(String(cString: strerror(errno)))") }
    // Neither program may hold the other one's end.
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    _ = try ForegroundProcess(
      Machine.executable, [PSQLFeed.name, engine.engine.options.superuser], output: ends[1])
    dup2(ends[0], STDIN_FILENO)
    for end in ends { close(end) }
  }

  // MARK: pg_dump

  /// Writes the database, or one table, as SQL to standard output.
  func dump(_ table: String?, hasData: Bool) throws {
    guard let program = program("pg_dump") else { throw ControlError("pg_dump is not installed") }
    var arguments = ["-d", engine.target(address)]
    if !hasData { arguments.append("--schema-only") }
    if let table { arguments += ["-t", table] }
    guard try start(program, arguments) else { throw ControlError("pg_dump has failed") }
  }
}
