import ArgumentParser
import BorealisSQLShell
import Foundation

/// `borealis psql-script`: makes psql's script of standard input, whatever encoding and line ends it has.
///
/// A process of its own, so that psql is the one that is started, waited for and killed: it never takes the half of a
/// statement that a killed writer has left for a whole one.
struct PSQLFeed: ParsableCommand {
  static let name = "psql-script"
  static let configuration = CommandConfiguration(commandName: name, shouldDisplay: false)

  @Argument(help: .hidden) var owner: String

  func run() throws {
    // psql ends, and with it this.
    signal(SIGINT, SIG_IGN)
    signal(SIGPIPE, SIG_IGN)
    var (lines, script) = (ScriptLines(), PSQLScript(owner: owner))
    var part = [UInt8](repeating: 0, count: 1 << 18)
    var isOver = false
    while !isOver {
      guard Self.waitForInput() else { return }
      let count = read(STDIN_FILENO, &part, part.count)
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw ExitCode(1) }
      isOver = count == 0
      if isOver { lines.end() } else { lines.add(Array(part[..<count])) }
      var out: [UInt8] = []
      while let line = lines.next() { out += script.translated(line) }
      guard Self.write(out) else { return }
    }
  }
  /// Blocks until there is something to read; false where nobody takes it any more.
  private static func waitForInput() -> Bool {
    var both = [
      pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0), pollfd(fd: STDOUT_FILENO, events: 0, revents: 0),
    ]
    while poll(&both, 2, -1) < 0, errno == EINTR {}
    return both[1].revents == 0
  }
  private static func write(_ bytes: [UInt8]) -> Bool {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Foundation.write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      if count < 0, errno != EINTR { return false }
      rest = rest.dropFirst(max(0, count))
    }
    return true
  }
}
