import BorealisSystem

/// A child process that shares this process's terminal, and to which SIGTERM and SIGHUP are forwarded.
struct ForegroundProcess {
  /// The process to which signals are forwarded, which is set before the handlers are installed.
  nonisolated(unsafe) private static var waitedFor: pid_t = 0
  private let child: ChildProcess

  init(_ path: String, _ arguments: [String], output: Int32 = STDOUT_FILENO) throws {
    fflush(nil)
    var program = Program.inheriting(path, arguments)
    program.files = (STDIN_FILENO, output, STDERR_FILENO)
    program.keepsTerminal = true
    program.signalAtDeath = 0
    child = try ChildProcess(program, failing: SystemError.self)
  }

  /// Blocks until the program has ended, and returns whether it has succeeded.
  func wait() -> Bool {
    Self.waitedFor = child.pid
    // The terminal sends Ctrl-C to both processes. This process ignores it, so that the child decides whether to exit.
    signal(SIGINT) { _ in }
    for end in [SIGTERM, SIGHUP] { signal(end) { kill(ForegroundProcess.waitedFor, $0) } }
    defer { for end in [SIGINT, SIGTERM, SIGHUP] { signal(end, SIG_DFL) } }
    while child.waitForEnd(milliseconds: 60_000) == nil {}
    return child.ending == .exited(0)
  }
}
