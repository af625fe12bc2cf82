import BorealisSystem

// These declarations adapt the file, process and user functions of `BorealisSystem` to throw `ServerError`.

package typealias SystemFiles = FileOperations<ServerError>

extension ServerError: SystemFailure {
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
  package convenience init(
    _ program: Program, onLine: @escaping @Sendable (String) -> Void,
    onEnd: @escaping @Sendable (pid_t, Ending) -> Void = { _, _ in }
  ) throws(ServerError) {
    try self.init(program, failing: ServerError.self, onLine: onLine, onEnd: onEnd)
  }
  package static func run(_ program: Program, milliseconds: UInt64) throws(ServerError) -> [String] {
    try run(program, milliseconds: milliseconds, failing: ServerError.self)
  }
}

extension ServiceUser {
  /// Returns the unprivileged user `name`, as whom a server must run, or nil if this process does not run as root.
  package static func needed(_ name: String) throws(ServerError) -> ServiceUser? {
    guard geteuid() == 0 else { return nil }
    guard let found = named(name) else {
      throw ServerError(
        .notInstalled, "user '\(name)'",
        "the database server cannot run as root, and this user does not exist; run 'useradd --system \(name)', "
          + "specify another user, or start this process as an unprivileged user")
    }
    guard found.user != 0 else {
      throw ServerError(
        .notInstalled, "user '\(name)'", "the database server cannot run as root; specify an unprivileged user")
    }
    return found
  }
}
