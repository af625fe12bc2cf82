import BorealisClusterDirectory
import BorealisControl
import Foundation

/// A program that has this one's terminal, and is told when this one is to end.
struct ForegroundProcess {
  /// Whom a signal is passed on to: set before the handler is.
  nonisolated(unsafe) private static var waitedFor: pid_t = 0
  private let path: String
  private let number: pid_t

  /// Starts a program.
  ///
  /// - Parameter output: its standard output; nil: this one's.
  init(_ path: String, _ arguments: [String], output: Int32? = nil) throws {
    fflush(nil)
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    if let output { posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) }
    var texts = ([path] + arguments).map { strdup($0) } + [nil]
    defer { for text in texts { free(text) } }
    var number: pid_t = 0
    let code = posix_spawn(&number, path, &actions, nil, &texts, environ)
    guard code == 0 else { throw ControlError("cannot start \(path): \(String(cString: strerror(code)))") }
    (self.path, self.number) = (path, number)
  }

  /// Blocks until it has ended; whether that was without an error.
  func wait() -> Bool {
    Self.waitedFor = number
    // The terminal tells Ctrl-C to both, and the program knows what that means.
    signal(SIGINT) { _ in }
    for end in [SIGTERM, SIGHUP] { signal(end) { kill(ForegroundProcess.waitedFor, $0) } }
    defer { for end in [SIGINT, SIGTERM, SIGHUP] { signal(end, SIG_DFL) } }
    var status: Int32 = 0
    while waitpid(number, &status, 0) < 0, errno == EINTR {}
    return status == 0
  }
}
