import ArgumentParser
import BorealisClusterDirectory
import BorealisParsing
import BorealisService
import BorealisSQLShell
import Foundation

/// `borealis psql-script`, which translates standard input into a script for psql.
struct PSQLFeed: ParsableCommand {
  static let name = "psql-script"
  static let configuration = CommandConfiguration(commandName: name, shouldDisplay: false)

  @Argument(help: .hidden) var owner: String

  func run() throws {
    var script = PSQLScript(owner: owner)
    _ = try ScriptFeed.copy { Array(script.translated($0)) }
  }
}

/// `borealis mysql-script`, which translates standard input into a script for the mysql client.
struct MySQLFeed: ParsableCommand {
  static let name = "mysql-script"
  static let configuration = CommandConfiguration(commandName: name, shouldDisplay: false)

  func run() throws {
    var script = MySQLScript { printToStderr("note: \($0)") }
    guard try ScriptFeed.copy(translating: { script.translated($0) }) else { return }
    _ = ScriptFeed.write(try script.end())
  }
}

/// Passes a script in UTF-8 or UTF-16 with any line endings to a client program such as psql.
///
/// `borealis sql` runs this code in a separate process, the feed, whose output is piped to the client. `borealis sql`
/// forwards SIGTERM and SIGHUP to the client and not to the feed. If a signal ended the feed in the middle of a
/// statement, the client would reach the end of its input and run the truncated statement as if it were complete.
private enum ScriptFeed {
  /// Writes the translation of each line of standard input, and returns false if the client has exited first.
  static func copy(translating translate: (ArraySlice<UInt8>) -> [UInt8]) throws -> Bool {
    // Ctrl-C must not end the feed in the middle of a statement. SIGPIPE is ignored too, so that the client's exit
    // shows up as a failed write.
    signal(SIGINT, SIG_IGN)
    signal(SIGPIPE, SIG_IGN)
    var lines = ScriptLines()
    var part = [UInt8](repeating: 0, count: 1 << 18)
    var isAtEnd = false
    while !isAtEnd {
      guard Self.waitForInput() else { return false }
      let count = read(STDIN_FILENO, &part, part.count)
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw ExitCode(1) }
      isAtEnd = count == 0
      if isAtEnd { lines.end() } else { lines.add(Array(part[..<count])) }
      var out: [UInt8] = []
      while let line = lines.next() { out += translate(line) }
      guard Self.write(out) else { return false }
      guard !lines.isRefused else { throw ControlError("the input \(TextFile.refusal)") }
    }
    return true
  }
  /// Blocks until input is available, and returns false if the output was closed.
  private static func waitForInput() -> Bool {
    var both = [
      pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0), pollfd(fd: STDOUT_FILENO, events: 0, revents: 0),
    ]
    while poll(&both, 2, -1) < 0, errno == EINTR {}
    return both[1].revents == 0
  }
  static func write(_ bytes: [UInt8]) -> Bool {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Foundation.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      if count < 0, errno != EINTR { return false }
      rest = rest.dropFirst(max(0, count))
    }
    return true
  }
}
