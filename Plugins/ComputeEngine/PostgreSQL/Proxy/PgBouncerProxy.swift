import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisSystem

/// The connection proxy of PostgreSQL, which runs the installed PgBouncer.
struct PgBouncerProxy: ConnectionProxy {
  let engine: PostgreSQLEngine

  var connectionLimitQuery: String {
    """
    SELECT pg_catalog.current_setting('max_connections')::int
      OPERATOR(pg_catalog.-) pg_catalog.current_setting('superuser_reserved_connections')::int
    """
  }
  func start(_ start: ProxyStart) async throws(ProxyError) -> any ConnectionPool {
    try await onThread(throwing: { () throws(ProxyError) in try PgBouncer(engine, start) })
  }
  func discardedState(in line: String) -> (role: String, state: String)? {
    // A client can write such a line itself, but that only causes a warning.
    let mark = "] client backend WARNING:  " + SessionReset.warning
    guard let rest = line.firstRange(of: mark).map({ line[$0.upperBound...] }),
      let middle = rest.firstRange(of: " of role ")
    else { return nil }
    let plain = { (text: Substring) in String(text.prefix(100).map { $0.isASCII && $0 >= " " ? $0 : "?" }) }
    return (plain(rest[middle.upperBound...]), plain(rest[..<middle.lowerBound]))
  }
}

extension PostgreSQLEngine: PoolingEngine {
  package var connectionProxy: any ConnectionProxy { PgBouncerProxy(engine: self) }
  /// Returns whether a role is the cluster's own, which no client of the proxy may use.
  package static func isReserved(role: String) -> Bool { role == ClusterRole.name }
  /// Throws unless a PgBouncer is installed that supports the settings; blocks.
  package static func checkPooler(for settings: ProxySettings) throws(ProxyError) {
    _ = try PgBouncerInstallation.find(for: settings)
  }
}

/// A PgBouncer that is installed on this machine.
struct PgBouncerInstallation: Sendable {
  let path: String
  /// The version, such as `[1, 24, 1]`.
  let version: [Int]
  var name: String { "PgBouncer " + version.map(String.init).joined(separator: ".") }
  /// Whether it can prepare a client's statements again on another server connection.
  var hasPreparedStatements: Bool { !version.lexicographicallyPrecedes([1, 21]) }

  /// Returns the newest installation on the `PATH`, in the directories of the packages or in `/opt/pgbouncer`; blocks.
  static func find(for settings: ProxySettings) throws(ProxyError) -> PgBouncerInstallation {
    let path = getenv("PATH").map { String(cString: $0) } ?? ""
    let places = path.split(separator: ":").map(String.init) + ["/usr/sbin", "/usr/local/bin", "/opt/pgbouncer/bin"]
    let chosen = getenv("BOREALIS_PGBOUNCER").map { [String(cString: $0)] }
    let found = (chosen ?? places.map { $0 + "/pgbouncer" }).filter { $0.hasPrefix("/") && Files.isExecutable($0) }
      .compactMap { path -> PgBouncerInstallation? in
        let lines = try? ChildProcess.run(Program(path: path, arguments: ["--version"]), milliseconds: 10_000)
        let version = lines?.first?.split(separator: " ").last?.split(separator: ".").compactMap { Int($0) } ?? []
        return version.lexicographicallyPrecedes([1, 18]) ? nil : PgBouncerInstallation(path: path, version: version)
      }
    let advice =
      "install the package pgbouncer 1.21 or later, which Debian 13, Ubuntu 24.04 and the PostgreSQL project's "
      + "repository have"
    guard let newest = found.max(by: { $0.version.lexicographicallyPrecedes($1.version) }) else {
      throw ProxyError(.notInstalled, "PgBouncer is not installed; \(advice)")
    }
    guard newest.hasPreparedStatements || settings.mode == .session else {
      throw ProxyError(
        .notInstalled,
        "\(newest.name) supports prepared statements, which most drivers use, only with session pooling; \(advice), "
          + "or choose the mode 'session'")
    }
    guard !settings.requiresIAM || Files.bytes(of: newest.path, bytesMax: 1 << 20).contains(text: "pam_authenticate")
    else { throw ProxyError(.notInstalled, "IAM tokens need a PgBouncer that was built with PAM; \(advice)") }
    return newest
  }
}
