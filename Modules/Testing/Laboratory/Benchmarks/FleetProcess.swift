import BorealisSystem
import Foundation

/// A child process of a benchmark, which is killed when its parent exits.
final class FleetProcess: Sendable {
  private static let linesKept = 12

  private let name: String
  private let child: ChildProcess
  /// The most recent output lines, and the listening address that the process has printed.
  private let captured = Guarded<(lines: [String], address: String?)>(([], nil))

  /// Starts a `borealis` command, or another program if `path` is given.
  init(_ arguments: [String], program path: String? = nil, environment: [String] = []) throws {
    let path = path ?? SystemInfo.sibling(named: "borealis")
    let inherited = ["LD_LIBRARY_PATH", "PATH"].compactMap { name in
      ProcessInfo.processInfo.environment[name].map { "\(name)=\($0)" }
    }
    let program = Program(path: path, arguments: arguments, environment: inherited + environment)
    name = ([program.name] + arguments.prefix(2)).joined(separator: " ")
    child = try ChildProcess(program, failing: SystemError.self) { [captured] line in
      captured.withLock { captured in
        captured.lines = captured.lines.suffix(Self.linesKept - 1) + [line]
        if line.hasPrefix("The server listens on ") {
          captured.address = line.split(separator: " ").dropFirst(4).first.map { "\($0)" }
        }
      }
    }
  }
  /// Returns the path of a program in `PATH`, or nil if it is not installed.
  static func installed(_ name: String) -> String? {
    (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map { "\($0)/\(name)" }
      .first(where: Files.isExecutable)
  }

  var pid: pid_t { child.pid }
  /// The name and the most recent output of the process, for error messages.
  var recentOutput: String {
    "the last output of `\(name)` was:" + captured.withLock { $0.lines }.map { "\n  " + $0 }.joined()
  }
  /// Throws if the process has exited.
  func check() throws { if let ending = child.ending { throw BenchError("\(ending); \(recentOutput)") } }
  /// Waits until the process prints its listening address, and returns that address.
  func address(_ interruption: Interruption) throws -> String {
    try interruption.wait(for: "`\(name)` listens") {
      try check()
      return captured.withLock { $0.address }
    }
  }
  /// Waits until the process prints its listening address, and returns the port.
  func port(_ interruption: Interruption) throws -> UInt16 {
    guard let port = try address(interruption).split(separator: ":").last.flatMap({ UInt16($0) }) else {
      throw BenchError("a listening address has no port; \(recentOutput)")
    }
    return port
  }

  /// Requests a graceful shutdown.
  func terminate() { child.signal(SIGTERM) }
  /// Sends SIGKILL to the process and its descendants, unless it exits within `milliseconds`.
  func kill(after milliseconds: UInt64 = 0) {
    guard child.waitForEnd(milliseconds: milliseconds) == nil else { return }
    _ = child.whileRunning(ProcessTree.kill)
    _ = child.waitForEnd(milliseconds: 60_000)
  }
}

extension Program {
  /// Describes a program in `PATH`, and throws if it is not installed.
  init(_ name: String, _ arguments: [String]) throws {
    guard let path = FleetProcess.installed(name) else {
      throw BenchError("this benchmark requires the program \(name), which is not in PATH; install it")
    }
    self.init(path: path, arguments: arguments)
  }
}

extension Interruption {
  /// Runs a program and returns its output; an interruption, a cancellation or a timeout kills the program.
  func output(of program: Program, seconds: Int, onLine: @escaping @Sendable (String) -> Void = { _ in }) async throws
    -> [String]
  {
    let lines = Guarded<[String]>([])
    let child = try ChildProcess(
      program, failing: SystemError.self,
      onLine: { line in
        lines.withLock { $0.append(line) }
        onLine(line)
      })
    defer { child.signal(SIGKILL) }
    try await until("\(program.name) ends", seconds: seconds, everyMilliseconds: 50) { child.ending != nil }
    let ending = await onThread { child.waitForEnd(milliseconds: 1000) }
    let written = lines.withLock { $0 }
    guard ending == .exited(0) else {
      throw BenchError((["\(program.name) failed"] + written.suffix(8)).joined(separator: "\n  "))
    }
    return written
  }
  /// Polls `find` until it returns a value, and throws after two minutes.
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
