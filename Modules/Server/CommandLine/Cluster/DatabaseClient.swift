import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import BorealisSystem
import CBorealisStandardFiles
import Foundation

/// The client programs of a server engine, which `borealis sql` uses for prompts, scripts and dumps.
protocol DatabaseClient {
  var target: ClientTarget { get }
  /// Runs `sql`; if it is empty, runs the script on standard input or an interactive prompt.
  ///
  /// - Returns: Whether it succeeded, or nil if the caller should use the built-in `SQLShell` instead.
  func run(_ sql: [String]) throws -> Bool?
  /// Writes the database, or one table, as SQL to standard output.
  func dump(_ table: String?, hasData: Bool) throws
}

/// An endpoint of a running cluster, and the options with which a client connects to it.
struct ClientTarget {
  let engine: ServerEngine
  let address: EngineAddress
  let directory: String
  let endpoint: String
  /// The database to connect to, or nil for the default one.
  var database: String?
  /// Whether results are printed as CSV.
  var isCSV = false

  /// Returns nil if the endpoint has no address, or if the engine is not a server engine.
  init?(_ file: ClusterFile, in directory: String, endpoint: String) throws {
    var status: ClusterStatus?
    try ControlClient(directory: directory).ask(ControlRequest("status")) { reply in
      if case .status(let found) = reply { status = found }
    }
    let name = endpoint == "writer" ? "cluster" : endpoint
    let text =
      status?.endpoints.first { $0.name == name }?.address ?? status?.instances.first { $0.identifier == name }?.address
    guard let address = EngineAddress(reported: text), let engine = try ServerEngine(file, in: directory) else {
      return nil
    }
    (self.engine, self.address, self.directory, self.endpoint) = (engine, address, directory, endpoint)
  }

  /// The shell command that connects to the same address.
  var line: String { engine.command(address) }
  /// The client programs for the engine's dialect.
  var client: (any DatabaseClient)? {
    switch engine.kind.dialect {
    case .postgresql: return PSQL(target: self)
    #if MySQL
      case .mysql: return MySQLClient(target: self)
    #endif
    default: return nil
    }
  }
}

/// Prepares this process's standard input, which a client program inherits.
enum ClientInput {
  /// Returns false if the client lacks one of the dot commands with which the script on standard input begins.
  ///
  /// Dot commands, such as `.tables`, are the commands of the built-in `SQLShell`. Only the first 4 KiB are examined,
  /// and no input is consumed.
  ///
  /// - Parameter translates: Returns whether the client has an equivalent of a dot command.
  static func isForClient(translates: (String) -> Bool) throws -> Bool {
    var head = [UInt8](repeating: 0, count: 4096)
    let count = borealis_peek(STDIN_FILENO, &head, UInt(head.count))
    guard count >= 0 else {
      // Input that does not support peeking, such as a socket, is passed to the client unchecked.
      if errno == EINVAL || errno == ESPIPE { return true }
      throw ControlError("cannot read standard input: \(String(cString: strerror(errno)))")
    }
    var lines = ScriptLines()
    lines.add(Array(head[..<count]))
    while let line = lines.next() {
      let text = String(decoding: line, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
      if text.isEmpty || text.hasPrefix("--") { continue }
      guard text.hasPrefix(".") else { return true }
      guard translates(text) else { return false }
    }
    return true
  }
  /// Returns the path in a command `.read FILE` or `\i FILE`, or nil for any other text.
  static func file(read command: String) -> String? {
    guard let words = try? SQLShell.words(command), words.count == 2, [".read", "\\i"].contains(words[0]) else {
      return nil
    }
    return words[1]
  }
  static func take(file path: String) throws {
    let opened = open(path, O_RDONLY)
    guard opened >= 0, dup2(opened, STDIN_FILENO) >= 0 else {
      throw ControlError("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    close(opened)
  }
  static func take(text: String) throws {
    let path = NSTemporaryDirectory() + "/borealis-sql-\(UUID().uuidString)"
    // Foundation's functions are avoided, because they restrict the file mode only after writing, and the text may
    // contain a password.
    try Files.write(text, to: path, mode: 0o600)
    defer { unlink(path) }
    try take(file: path)
  }
  /// Starts a feed, which is a `borealis` subprocess that translates standard input for the client.
  ///
  /// Its output becomes this process's standard input.
  static func translate(with arguments: [String]) throws -> ForegroundProcess {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else {
      throw ControlError("cannot create a pipe for the client: \(String(cString: strerror(errno)))")
    }
    // The feed and the client must each inherit only their own end of the pipe, or neither would notice that the other
    // has exited.
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    let feed = try ForegroundProcess(SystemInfo.executable, arguments, output: ends[1])
    dup2(ends[0], STDIN_FILENO)
    for end in ends { close(end) }
    return feed
  }
  /// Waits for the feed after the client has exited, and returns whether the feed has succeeded.
  static func finish(_ feed: ForegroundProcess) -> Bool {
    // Replacing standard input closes the pipe's last read end. Otherwise the feed could block forever while it writes
    // input that the client has not read.
    try? take(file: "/dev/null")
    return feed.wait()
  }
}
