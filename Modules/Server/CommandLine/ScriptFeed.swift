import ArgumentParser
import BorealisClusterDirectory
import BorealisParsing
import BorealisSQLShell
import BorealisService
import Foundation

/// `borealis script-feed`, which passes the input of `borealis sql` through a `ScriptFilter` to the engine's client.
///
/// It is a separate process, whose output is piped to the client. `borealis sql` forwards SIGTERM and SIGHUP to the
/// client and not to the feed. If a signal ended the feed in the middle of a statement, the client would reach the end
/// of its input and run the truncated statement as if it were complete.
struct ScriptFeed: ParsableCommand {
  static let name: String = "script-feed"
  static let configuration = CommandConfiguration(commandName: name, shouldDisplay: false)

  @Option(help: .hidden) var owner: String
  @Flag(help: .hidden) var mysql: Bool = false
  /// Whether psql has the command `\restrict`.
  @Flag(help: .hidden) var restricts: Bool = false
  /// The file that standard input was opened from.
  @Option(help: .hidden) var path: String?
  /// The statements and the commands that name files; standard input is read if there are none.
  @Argument(help: .hidden) var sql: [String] = []

  /// The client has exited, and has reported the reason itself.
  private struct ClientExit: Error {}
  private var dialect: StatementReader.Dialect { mysql ? .mysql : .postgresql }

  func run() throws {
    // Ctrl-C must not end the feed in the middle of a statement. SIGPIPE is ignored too, so that the client's exit
    // shows up as a failed write.
    signal(SIGINT, SIG_IGN)
    signal(SIGPIPE, SIG_IGN)
    do {
      if sql.isEmpty { try pass(path: path) { try Self.read(STDIN_FILENO) } }
      for argument in sql {
        if let file = ClientScript.file(in: argument, dialect) {
          let descriptor: Int32 = try ClientScript.open(file)
          defer { close(descriptor) }
          try pass(path: file) { try Self.read(descriptor) }
        } else {
          var text: [UInt8] = Array((argument + "\n").utf8)
          try pass(path: nil) { exchange(&text, with: []) }
        }
      }
    } catch is ClientExit {}
  }

  /// Passes one script to the client.
  private func pass(path: String?, reading next: () throws -> [UInt8]) throws {
    let key: String? = restricts ? UUID().uuidString.replacing("-", with: "") : nil
    var script: FilteredScript = FilteredScript(dialect, owner: owner, path: path, key: key) {
      printToStderr("note: \($0)")
    }
    var output: [UInt8] = []
    do {
      repeat {
        try script.add(next()) { _, translated in output += translated }
        try Self.write(exchange(&output, with: []))
      } while !script.isOver
    } catch let error where !(error is ClientExit) {
      try? Self.write(output + script.filter.abandonment)
      throw ControlError("the script was not run to its end: \(error)")
    }
    if !sql.isEmpty { try Self.write(script.filter.separator) }
  }
  /// Returns the next bytes of the input, or none at its end.
  private static func read(_ descriptor: Int32) throws -> [UInt8] {
    var both: [pollfd] = [
      pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0), pollfd(fd: STDOUT_FILENO, events: 0, revents: 0),
    ]
    while poll(&both, 2, -1) < 0, errno == EINTR {}
    guard both[1].revents == 0 else { throw ClientExit() }
    return try FilteredScript.part { Foundation.read(descriptor, $0, $1) }
  }
  private static func write(_ bytes: [UInt8]) throws {
    var rest: ArraySlice<UInt8> = bytes[...]
    while !rest.isEmpty {
      let count: Int = rest.withUnsafeBytes { Foundation.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      if count < 0, errno != EINTR { throw ClientExit() }
      rest = rest.dropFirst(max(0, count))
    }
  }
}

/// A script in UTF-16 or in any encoding that extends ASCII, which arrives in parts and passes through its filter.
struct FilteredScript {
  private(set) var filter: any ScriptFilter
  private(set) var lines: ScriptLines
  private(set) var isOver: Bool = false

  init(_ dialect: StatementReader.Dialect, owner: String, path: String?, key: String?, note: @escaping (String) -> Void)
  {
    let folder: String? = path.map { URL(fileURLWithPath: $0).deletingLastPathComponent().path }
    filter =
      dialect == .mysql ? MySQLScript(master: owner, note: note) : PSQLScript(owner: owner, folder: folder, key: key)
    lines = ScriptLines(for: dialect)
  }

  /// Adds the next bytes, or none at the end, and calls `body` with each complete line and the client's input for it.
  mutating func add(_ part: [UInt8], _ body: (ArraySlice<UInt8>, [UInt8]) -> Void) throws {
    isOver = part.isEmpty
    if isOver { lines.end() } else { lines.add(part) }
    guard !lines.isRefused else { throw ControlError("the input \(TextFile.refusal)") }
    while let line = lines.next() { body(line, try filter.translated(line)) }
    if isOver { body([], try filter.end()) }
  }
  /// Returns the bytes that a call such as `read` stores in a buffer of a given size.
  static func part(reading call: (UnsafeMutableRawPointer?, Int) -> Int) throws(ControlError) -> [UInt8] {
    var part: [UInt8] = [UInt8](repeating: 0, count: 1 << 18)
    while true {
      let count: Int = part.withUnsafeMutableBytes { call($0.baseAddress, $0.count) }
      if count >= 0 { return Array(part[..<count]) }
      guard errno == EINTR else { throw ControlError("cannot read the input: \(String(cString: strerror(errno)))") }
    }
  }
}
