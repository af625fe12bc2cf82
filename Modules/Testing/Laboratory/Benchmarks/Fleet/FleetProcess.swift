import BorealisSystem
import Foundation

/// A process of a cluster that is measured; it dies with this one.
final class FleetProcess: Sendable {
  private static let linesKept = 12

  private let name: String
  private let child: ChildProcess
  /// Its last lines, and the address that it has said it listens on.
  private let told = Guarded<(lines: [String], address: String?)>(([], nil))

  /// Starts a `borealis` command, or another program if `path` is given.
  init(_ arguments: [String], program path: String? = nil, environment: [String] = []) throws {
    let path = path ?? SystemInfo.sibling(named: "borealis")
    let inherited = ["LD_LIBRARY_PATH", "PATH"].compactMap { name in
      ProcessInfo.processInfo.environment[name].map { "\(name)=\($0)" }
    }
    let program = Program(path: path, arguments: arguments, environment: inherited + environment)
    name = ([program.name] + arguments.prefix(2)).joined(separator: " ")
    child = try ChildProcess(program, failing: SystemError.self) { [told] line in
      told.withLock { told in
        told.lines = told.lines.suffix(Self.linesKept - 1) + [line]
        if line.hasPrefix("The server listens on ") {
          told.address = line.split(separator: " ").dropFirst(4).first.map { "\($0)" }
        }
      }
    }
  }
  /// The path of a program that the PATH has.
  static func installed(_ name: String) -> String? {
    (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map { "\($0)/\(name)" }
      .first(where: Files.isExecutable)
  }

  /// Its name and its last lines, for an error.
  var lastWords: String {
    "the last output of `\(name)` was:" + told.withLock { $0.lines }.map { "\n  " + $0 }.joined()
  }
  /// Throws where it has ended.
  func check() throws { if let ending = child.ending { throw BenchError("\(ending); \(lastWords)") } }
  /// Waits until it says where it listens.
  func address(_ interruption: Interruption) throws -> String {
    try interruption.wait(for: "`\(name)` listens") {
      try check()
      return told.withLock { $0.address }
    }
  }

  /// Lets it stand still, which those who talk to it are not told.
  func freeze() { child.signal(SIGSTOP) }
  /// The same for all that it has started; it is frozen already, and so reaps none of them.
  func freezeDescendants() {
    _ = child.whileThere { for pid in ProcessTree.descendants(of: $0) { _ = ProcessTree.signal(pid, SIGSTOP) } }
  }
  /// Asks it to end in good order.
  func terminate() { child.signal(SIGTERM) }
  /// Ends it and all that it has started, as kill -9 does, unless it has ended by itself within so many milliseconds.
  func kill(after milliseconds: UInt64 = 0) {
    guard child.waitForEnd(milliseconds: milliseconds) == nil else { return }
    _ = child.whileThere(ProcessTree.kill)
    _ = child.waitForEnd(milliseconds: 60_000)
  }
}

extension Interruption {
  /// Runs a program and returns its output; an interruption, a cancellation or a timeout kills the program.
  func output(of program: Program, seconds: Int) async throws -> [String] {
    let lines = Guarded<[String]>([])
    let child = try ChildProcess(
      program, failing: SystemError.self, onLine: { line in lines.withLock { $0.append(line) } })
    defer { child.signal(SIGKILL) }
    try await until("\(program.name) ends", seconds: seconds, everyMilliseconds: 50) { child.ending != nil }
    let ending = await onThread { child.waitForEnd(milliseconds: 1000) }
    let written = lines.withLock { $0 }
    guard ending == .exited(0) else {
      throw BenchError((["\(program.name) failed"] + written.suffix(8)).joined(separator: "\n  "))
    }
    return written
  }
  /// Blocks until `find` gives something, for two minutes at most.
  func wait<T>(for what: String, everyMilliseconds pause: UInt32 = 10, _ find: () throws -> T?) throws -> T {
    let deadline = ContinuousClock.now + .seconds(120)
    while true {
      try check()
      if let found = try find() { return found }
      guard ContinuousClock.now < deadline else {
        throw BenchError("timed out after two minutes waiting until \(what)")
      }
      usleep(pause * 1000)
    }
  }
}
