import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

// Support for benchmarks that compare a cluster with plain PostgreSQL servers on a local disk.
extension PostgreSQLServer {
  /// Creates a standby's data directory at `path` from this running server; blocks.
  ///
  /// - Throws: `.file`, `.timedOut`, or `.program` with the last lines of `pg_basebackup`.
  package func copy(to path: String, milliseconds: UInt64 = 600_000) throws(ServerError) {
    let owner = try ServiceUser.needed(configuration.serviceUser)
    try SystemFiles.makeDirectory(path, mode: 0o700, owner: owner)
    let address = configuration.address
    let source =
      "host=\(address.host) port=\(address.port) user=\(configuration.superuser) dbname=postgres sslmode=prefer"
    _ = try ChildProcess.run(
      Program(
        path: installation.program("pg_basebackup"),
        arguments: ["-D", path, "-d", source, "-X", "stream", "-c", "fast"], user: owner,
        environment: ["PGPASSWORD=\(configuration.password)"]), milliseconds: milliseconds)
    try SystemFiles.write("", to: path + "/standby.signal", mode: 0o600, owner: owner)
  }
}

extension PostgreSQLInstallation {
  /// Runs a client program such as `pgbench` or `psql` to completion, and returns the last 10,000 lines of its output.
  ///
  /// The program never outlives this process.
  ///
  /// - Parameters:
  ///   - name: The program's name.
  ///   - arguments: The arguments, which must not contain passwords, because other users can see them.
  ///   - password: The password, which is passed in the environment.
  ///   - milliseconds: The timeout.
  ///   - shouldContinue: A function that is called every 50 ms; if it returns false, the program is killed.
  /// - Throws: `.notInstalled` if the program is missing, `.program` if it fails or is killed, or `.timedOut`.
  package func run(
    _ name: String, _ arguments: [String], password: String, milliseconds: UInt64,
    while shouldContinue: @Sendable () -> Bool = { true }
  ) throws(ServerError) -> [String] {
    let path = program(name)
    guard SystemFiles.isExecutable(path) else {
      throw ServerError(.notInstalled, path, "the program was not found; run '\(Self.installLine)'")
    }
    let log = LastLines(Self.clientLinesKept)
    let child = try ChildProcess(
      Program(path: path, arguments: arguments, environment: ["PGPASSWORD=\(password)"]), onLine: { log.add($0) })
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    while true {
      if let ending = child.waitForEnd(milliseconds: 50) {
        // At its timeout, the first wait reports an exit even if output is still unread, so wait for that output.
        _ = child.waitForEnd(milliseconds: 2000)
        guard ending == .exited(0) else {
          let last = log.lines.suffix(8).map { "\n  " + $0 }.joined()
          throw ServerError(.program, path, "\(ending)\(last)")
        }
        return log.lines
      }
      let isLate = SystemClock.now >= deadline
      guard isLate || !shouldContinue() else { continue }
      child.signal(SIGKILL)
      _ = child.waitForEnd(milliseconds: 1000)
      throw ServerError(
        isLate ? .timedOut : .program, path, isLate ? "timed out after \(milliseconds) ms" : "was terminated")
    }
  }
  /// The number of output lines that are kept, which suffices for a summary or a small result.
  private static var clientLinesKept: Int { 10_000 }
}
