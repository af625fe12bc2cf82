import BorealisSystem

/// A data directory on which no server runs, and the repairs that need no login; all calls block.
///
/// The changes are made by other processes, because the directory may be a mount that this process serves.
struct StoppedData {
  /// The result of administering a server, which has shut down cleanly afterward.
  enum Outcome {
    case done
    /// No superuser could log in to the server that this program has run.
    case lockedOut(Program, any Error)
  }
  /// Makes the superuser that `initdb` has created usable, without reviving a password that could not be used.
  static let unlocking: String = """
    UPDATE pg_authid SET rolsuper = true, rolcanlogin = true, rolvaliduntil = NULL, rolpassword = CASE WHEN \
    rolcanlogin AND coalesce(rolvaliduntil, 'infinity') > now() THEN rolpassword END \
    WHERE oid = 10 AND NOT (rolsuper AND rolcanlogin AND coalesce(rolvaliduntil, 'infinity') = 'infinity')
    """
  private static let opening: String = """
    UPDATE pg_database SET datallowconn = true WHERE datname = current_database() \
    AND NOT EXISTS (SELECT FROM pg_database WHERE datallowconn AND datconnlimit <> -2)
    """
  private static let singleUserSettings: [String] = [
    "exit_on_error=on", "shared_preload_libraries=", "session_preload_libraries=", "local_preload_libraries=",
    "search_path=pg_catalog", "default_transaction_read_only=off", "statement_timeout=0", "lock_timeout=1min",
  ]
  private static let timeoutMilliseconds: UInt64 = 600_000

  let path: String
  let owner: ServiceUser?
  let read: CatalogNames.Reader

  /// Replaces the first bytes of a file durably.
  func overwrite(_ name: String, with bytes: [UInt8]) throws(ServerError) {
    try run(Program(path: "/bin/dd", arguments: ["of=\(path)/\(name)", "conv=notrunc,fsync"], user: owner), on: bytes)
  }

  /// Calls `administer`, and if no superuser could log in, again after unlocking the first one.
  func unlockingIfNeeded(_ administer: () throws -> Outcome) throws {
    guard case .lockedOut(let server, _) = try administer() else { return }
    try unlock(with: server)
    if case .lockedOut(_, let error) = try administer() { throw error }
  }
  /// Uses the server's single-user mode, which needs no role and admits closed databases.
  private func unlock(with server: Program) throws(ServerError) {
    var reason: String = "no database was found"
    for database in CatalogNames.databases(read) {
      let arguments: [String] = server.arguments + Self.singleUserSettings.flatMap { ["-c", $0] }
      let program: Program = Program(
        path: server.path, arguments: ["--single"] + arguments + ["--", database], user: owner,
        directory: server.directory,
        environment: server.environment.filter { $0.hasPrefix("LD_PRELOAD=") } + ["BOREALIS_NAMES_USER=1"])
      do { return try run(program, on: Array("\(Self.unlocking)\n\(Self.opening)\n".utf8)) } catch {
        reason = error.detail
      }
    }
    throw ServerError(
      .notStarted, "the source's first superuser",
      "cannot log in, and could not be unlocked in single-user mode: \(reason)\nUnder root, that needs "
        + "\(AccessLibrary.name) beside the program, and a directory that is not mounted noexec")
  }

  /// Runs a program whose input is so short that it fits into a pipe.
  private func run(_ program: Program, on input: [UInt8]) throws(ServerError) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else {
      throw ServerError(.program, program.path, "could not create a pipe: \(SystemFiles.reason())")
    }
    defer { close(ends[0]) }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    _ = write(ends[1], input, input.count)
    close(ends[1])
    // `Program.files` would keep the output out of the error. The shell must not get the environment, from which the
    // access library removes itself.
    let command: [String] = program.environment + [program.path] + program.arguments
    var shell: Program = Program(
      path: "/bin/sh", arguments: ["-c", "exec env \"$@\" <&3", "sh"] + command, user: program.user,
      directory: program.directory)
    shell.inheritedDescriptors = [ends[0]]
    _ = try ChildProcess.run(shell, milliseconds: Self.timeoutMilliseconds)
  }
}
