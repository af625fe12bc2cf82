import BorealisSystem

// Files, programs and users of the system, with this engine's error.

typealias SystemFiles = FileOperations<PostgreSQLError>

extension PostgreSQLError: SystemFailure {
  package init(_ error: SystemError) {
    let code: Code =
      switch error.kind {
      case .file: .file
      case .program: .program
      case .timedOut: .timedOut
      }
    self.init(code, error.subject, error.detail)
  }
}

extension ChildProcess {
  convenience init(
    _ program: Program, onLine: @escaping @Sendable (String) -> Void,
    onEnd: @escaping @Sendable (pid_t, Ending) -> Void = { _, _ in }
  ) throws(PostgreSQLError) {
    try self.init(program, failing: PostgreSQLError.self, onLine: onLine, onEnd: onEnd)
  }
  static func run(_ program: Program, milliseconds: UInt64) throws(PostgreSQLError) -> [String] {
    try run(program, milliseconds: milliseconds, failing: PostgreSQLError.self)
  }
}

extension ServiceUser {
  /// Whom to become: nobody, unless this process is root's, as whom PostgreSQL refuses to run.
  static func needed(_ name: String) throws(PostgreSQLError) -> ServiceUser? {
    guard geteuid() == 0 else { return nil }
    guard let found = named(name) else {
      throw PostgreSQLError(
        .notInstalled, "user '\(name)'",
        "PostgreSQL does not run as root, and there is no such user: run 'useradd --system \(name)', "
          + "name another user, or start this process as an ordinary one")
    }
    guard found.user != 0 else {
      throw PostgreSQLError(.notInstalled, "user '\(name)'", "is root, as whom PostgreSQL does not run: name another")
    }
    return found
  }
}
