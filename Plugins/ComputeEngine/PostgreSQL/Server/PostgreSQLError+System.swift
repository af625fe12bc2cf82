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
        "PostgreSQL cannot run as root, and this user does not exist; run 'useradd --system \(name)', "
          + "specify another user, or start this process as an unprivileged user")
    }
    guard found.user != 0 else {
      throw PostgreSQLError(
        .notInstalled, "user '\(name)'", "PostgreSQL cannot run as root; specify an unprivileged user")
    }
    return found
  }
}
