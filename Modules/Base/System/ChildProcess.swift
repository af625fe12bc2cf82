import CBorealisSystem
import Synchronization

/// A program to run.
package struct Program: Sendable {
  /// Its path.
  package let path: String
  /// Its arguments, without its name.
  package let arguments: [String]
  /// The user as which it runs, or nil for the user of this process.
  package var user: ServiceUser?
  /// Its working directory.
  package var directory = "/"
  /// Environment variables as `NAME=value`, which override the default `PATH`, `LC_ALL` and `TZ`; none are inherited.
  package var environment: [String] = []
  /// The descriptors that it gets as 3, 4 and so on, at most 8.
  package var inheritedDescriptors: [Int32] = []
  /// The signal that it receives when this process dies (Linux only), or 0 to let it outlive this process.
  package var signalAtDeath = SIGKILL
  /// The control group in which it runs, or nil for that of this process.
  package var group: ResourceGroup?
  /// The descriptors of its standard input, output and error.
  ///
  /// Without an `input`, the program reads `/dev/null`. If `files` is nil, its output goes to the `onLine` callback of
  /// `ChildProcess`.
  package var files: (input: Int32?, output: Int32, error: Int32)?
  /// Whether it keeps the terminal of this process, instead of leading a session of its own.
  package var keepsTerminal = false
  fileprivate var hasDefaultEnvironment = true

  package init(
    path: String, arguments: [String], user: ServiceUser? = nil, directory: String = "/", environment: [String] = []
  ) {
    (self.path, self.arguments, self.user) = (path, arguments, user)
    (self.directory, self.environment) = (directory, environment)
  }
  /// Describes a program that has the environment and the working directory of this process.
  package static func inheriting(_ path: String, _ arguments: [String], adding variables: [String] = []) -> Program {
    var program = Program(path: path, arguments: arguments, directory: ".")
    var entry = environ
    while let text = entry.pointee {
      program.environment.append(String(cString: text))
      entry += 1
    }
    program.environment += variables
    program.hasDefaultEnvironment = false
    return program
  }
  /// The last part of the path.
  package var name: String { path.split(separator: "/").last.map(String.init) ?? path }
}

/// A running child process.
///
/// A dedicated thread starts the child, waits for its exit and reaps it. On Linux, the child receives
/// `Program.signalAtDeath` when that thread ends, and therefore whenever this process dies.
package final class ChildProcess: Sendable {
  /// How it ended.
  package enum Ending: Hashable, Sendable, CustomStringConvertible {
    case exited(Int32)
    case killed(Int32)
    package var description: String {
      switch self {
      case .exited(let code): "exited with code \(code)"
      case .killed(let signal): "was terminated by signal \(signal)"
      }
    }
  }
  private struct State: Sendable {
    var pid: pid_t = 0
    var failure: Int32 = 0
    var isStarted = false
    var ending: Ending?
    var isOutputOver = false
  }
  private let state = Mutex(State())
  private let started = ThreadSignal()
  private let changed = ThreadSignal()

  /// The process ID.
  package var pid: pid_t { state.withLock { $0.pid } }
  /// How it ended; nil while it runs.
  package var ending: Ending? { state.withLock { $0.ending } }

  /// Starts a program, and blocks until it is running.
  ///
  /// Both callbacks run on threads of this object. `onLine` receives each line of standard output and standard error.
  /// `onEnd` is called once after the program has exited, before `ending` is set.
  package init<Failure: SystemFailure>(
    _ program: Program, failing: Failure.Type, onLine: @escaping @Sendable (String) -> Void = { _ in },
    onEnd: @escaping @Sendable (pid_t, Ending) -> Void = { _, _ in }
  ) throws(Failure) {
    var ends: [Int32] = [-1, -1]
    guard borealis_pipe(&ends) == 0 else {
      throw Failure(SystemError(.program, program.path, "could not create a pipe for the output: \(Files.reason())"))
    }
    let (output, input) = (ends[0], ends[1])
    // A program can open /dev/stderr only if its user owns the pipe.
    if let user = program.user { _ = fchown(input, user.user, user.group) }
    _ = WorkerThread { [self] in superviseProgram(program, input, onEnd) }
    started.wait()
    let code = state.withLock { $0.failure }
    guard code == 0 else {
      close(output)
      throw Failure(SystemError(.program, program.path, "could not start the program: \(Files.reason(code))"))
    }
    _ = WorkerThread { [self] in
      ChildProcess.readLines(output, onLine)
      state.withLock { $0.isOutputOver = true }
      changed.raise()
    }
  }

  private func superviseProgram(_ program: Program, _ output: Int32, _ onEnd: (pid_t, Ending) -> Void) {
    var pid: pid_t = 0
    let code = ChildProcess.spawn(program, output, &pid)
    close(output)
    state.withLock { state in
      state.pid = pid
      state.failure = code
      state.isStarted = code == 0
    }
    started.raise()
    guard code == 0 else { return }
    _ = borealis_await_end(pid)
    state.withLock { $0.isStarted = false }
    // Reaping allows the PID to be reused, so `isStarted` was cleared first, which keeps `signal` from using the PID.
    let status = borealis_reap(pid)
    let ending: Ending = status >= 256 ? .killed(status - 256) : .exited(status)
    onEnd(pid, ending)
    state.withLock { $0.ending = ending }
    changed.raise()
  }

  private static func spawn(_ program: Program, _ output: Int32, _ pid: inout pid_t) -> Int32 {
    let nothing = open("/dev/null", O_RDONLY | O_CLOEXEC)
    guard nothing >= 0 else { return errno }
    defer { close(nothing) }
    // The locale is fixed because callers parse the child's output.
    let defaults = ["PATH=/usr/local/bin:/usr/bin:/bin", "LC_ALL=C.UTF-8", "TZ=UTC"]
    let entries = (program.hasDefaultEnvironment ? defaults : []) + program.environment
    // A later entry must override an earlier one, but the C library uses the first, so duplicates are removed.
    var names: Set<Substring> = []
    let environment = Array(entries.reversed().filter { names.insert($0.prefix { $0 != "=" }).inserted }.reversed())
    let inherited = UnsafeMutableBufferPointer<Int32>.allocate(capacity: program.inheritedDescriptors.count)
    defer { inherited.deallocate() }
    _ = inherited.initialize(from: program.inheritedDescriptors)
    return withCStrings([program.path] + program.arguments) { arguments in
      withCStrings(environment) { environment in
        program.path.withCString { path in
          program.directory.withCString { directory in
            var child = borealis_child()
            child.path = path
            child.arguments = arguments
            child.environment = environment
            child.directory = directory
            child.input = program.files?.input ?? nothing
            child.output = program.files?.output ?? output
            child.error = program.files?.error ?? output
            child.inherited = UnsafePointer(inherited.baseAddress)
            child.inherited_count = Int32(inherited.count)
            child.keeps_session = program.keepsTerminal ? 1 : 0
            if let user = program.user {
              child.changes_user = 1
              (child.user, child.group) = (user.user, user.group)
            }
            child.dies_with_thread = program.signalAtDeath
            return withCStrings(program.group?.prepare() ?? []) { groups in
              child.groups = groups
              return borealis_spawn(&child, &pid)
            }
          }
        }
      }
    }
  }
  private static func withCStrings<T>(
    _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> T
  ) -> T {
    var pointers = strings.map { strdup($0) }
    pointers.append(nil)
    defer { for pointer in pointers { free(pointer) } }
    return pointers.withUnsafeBufferPointer { buffer in
      guard let base = buffer.baseAddress else { preconditionFailure("an array with an element has an address") }
      return body(base)
    }
  }

  /// The length in bytes above which an unfinished line is delivered in parts.
  private static let lineMax = 64 << 10

  private static func readLines(_ output: Int32, _ onLine: (String) -> Void) {
    defer { close(output) }
    var rest: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 16 << 10)
    while true {
      let count = read(output, &buffer, buffer.count)
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { break }
      rest += buffer[..<count]
      while let end = rest.firstIndex(of: 10) {
        onLine(String(decoding: rest[..<end], as: UTF8.self))
        rest.removeSubrange(...end)
      }
      if rest.count > lineMax {
        onLine(String(decoding: rest, as: UTF8.self))
        // The next part begins with a tab, which marks a continuation line in a database server's log. Without the tab,
        // a client could forge a log entry by placing its text at this point of a long statement that is logged.
        rest = [9]
      }
    }
    if !rest.isEmpty { onLine(String(decoding: rest, as: UTF8.self)) }
  }

  /// Sends a signal, and returns whether the process was still running.
  @discardableResult
  package func signal(_ number: Int32) -> Bool { state.withLock { $0.isStarted && kill($0.pid, number) == 0 } }

  /// Calls `body` with the PID, which cannot be reused during the call, or returns false if the process has exited.
  package func whileRunning(_ body: (pid_t) -> Void) -> Bool {
    state.withLock { state in
      if state.isStarted { body(state.pid) }
      return state.isStarted
    }
  }

  /// Blocks until the process has exited and its output is read, or until the timeout, and returns `ending`.
  package func waitForEnd(milliseconds: UInt64) -> Ending? {
    let deadline = SystemClock.monotonic(after: milliseconds)
    while true {
      let (ending, isOutputOver) = state.withLock { ($0.ending, $0.isOutputOver) }
      if ending != nil, isOutputOver { return ending }
      // At the deadline, `ending` is returned even if the output has not ended, because a surviving descendant may keep
      // the pipe open.
      if SystemClock.monotonic >= deadline { return ending }
      changed.wait(untilMonotonic: min(deadline, SystemClock.monotonic(after: 20)))
    }
  }

  /// The maximum number of timeout periods for a program that keeps using CPU time.
  private static let timeoutPeriodsMax = 10

  /// Runs a program to completion, and returns the lines of its output.
  ///
  /// - Parameter milliseconds: The timeout for an idle program. One that keeps using CPU time may take up to ten times
  ///   as long, which allows for a busy machine.
  /// - Throws: `.program` with the last lines of output unless the exit code is 0, or `.timedOut`.
  package static func run<Failure: SystemFailure>(_ program: Program, milliseconds: UInt64, failing: Failure.Type)
    throws(Failure) -> [String]
  {
    let lines = Mutex<[String]>([])
    let child = try ChildProcess(program, failing: failing, onLine: { line in lines.withLock { $0.append(line) } })
    var (ending, ticks) = (child.waitForEnd(milliseconds: milliseconds), UInt64(0))
    for _ in 1..<timeoutPeriodsMax where ending == nil {
      let now = ProcessTree.descendants(of: child.pid).reduce(ProcessTree.processorTicks(of: child.pid)) {
        $0 + ProcessTree.processorTicks(of: $1)
      }
      if now == ticks { break }
      ticks = now
      ending = child.waitForEnd(milliseconds: milliseconds)
    }
    guard let ending else {
      child.signal(SIGKILL)
      _ = child.waitForEnd(milliseconds: 1000)
      throw Failure(SystemError(.timedOut, program.name, "timed out after \(milliseconds) ms and was killed"))
    }
    let written = lines.withLock { $0 }
    guard ending == .exited(0) else {
      let last = written.suffix(8).map { "\n  " + $0 }.joined()
      throw Failure(SystemError(.program, program.path, "\(ending)\(last)"))
    }
    return written
  }
}
