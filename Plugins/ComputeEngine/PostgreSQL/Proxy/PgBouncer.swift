import BorealisClusterModel
import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisSystem

/// A running PgBouncer, which this process controls through the console on its Unix socket.
final class PgBouncer: ConnectionPool {
  /// Whatever the console is used for; one call at a time holds it.
  private final class Console: @unchecked Sendable {
    // @unchecked: it is only used under the lock of `console`.
    var session: PQSession?
    var configured: (settings: ProxySettings, inputs: [String])?
    var formerRoles: Set<String> = []
    /// The databases whose connections were closed because a role had lost its access, by that role.
    var closed: [String: Set<String>] = [:]
    var limits = ["default_pool_size": "1"]
  }
  private let files: PgBouncerFiles
  private let process: ChildProcess
  private let socket: SocketDirectory
  private let console = Guarded(Console())
  private let lastLines = Guarded<[String]>([])

  var name: String { files.installation.name }
  var address: EngineAddress { files.address }

  /// Starts the program, and blocks until it accepts clients.
  init(_ engine: PostgreSQLEngine, _ start: ProxyStart) throws(ProxyError) {
    let installation = try PgBouncerInstallation.find(for: start.settings)
    let (host, secrets) = (start.host ?? engine.options.host, engine.directories.secrets(of: start.cluster))
    // A host must not create secrets of its own before it has received those of the cluster.
    guard Files.exists(secrets + "/cluster-password") else {
      throw ProxyError(.failed, "this host has not received the cluster's secrets yet")
    }
    guard let port = ListeningAddress.freePort(on: host, start.port) else {
      throw ProxyError(
        .failed, "cannot listen on \(host):\(start.port); choose another port, or stop the process that uses it")
    }
    OpenFileLimit.raise()
    do throws(ServerError) {
      let files = PgBouncerFiles(
        engine: engine, start: start, address: EngineAddress(host: host, port: port), installation: installation,
        account: try engine.directories.account(of: start.cluster, engine.options, engine.mounter))
      try files.prepare()
      try console.withLock { console throws(ServerError) in _ = try Self.write(files, start.settings, console) }
      (self.files, socket) = (files, try SocketDirectory(files.directory + "/socket"))
      process = try ChildProcess(Self.program(files)) { [lastLines] line in
        lastLines.withLock { $0 = $0.suffix(19) + [line] }
        engine.directories.log(line, of: start.cluster, files.name)
      }
    } catch { throw ProxyError(error.code == .notInstalled ? .notInstalled : .failed, "\(error)") }
    try awaitStart()
  }
  deinit { process.signal(SIGKILL) }

  private static func program(_ files: PgBouncerFiles) -> Program {
    var program = Program(
      path: files.installation.path, arguments: ["pgbouncer.ini"], user: files.account?.user, directory: files.directory
    )
    guard files.start.settings.requiresIAM else { return program }
    program.environment = [
      "LD_PRELOAD=./\(AccessLibrary.name)", "BOREALIS_REPLACES_PAM=1",
      "BOREALIS_LOGIN_PORT=\(files.engine.access.current.loginPort ?? 0)",
    ]
    return program
  }
  private func awaitStart() throws(ProxyError) {
    var hasLibrary = false
    for _ in 0..<6000 {
      let lines = lastLines.withLock { $0 }
      hasLibrary = hasLibrary || lines.contains(AccessLibrary.announcement)
      if lines.contains(where: { $0.contains(" LOG process up: ") }) {
        // Without the library, the machine's own accounts would be checked.
        guard hasLibrary || !files.start.settings.requiresIAM else {
          throw ProxyError(.notInstalled, "\(AccessLibrary.absence(on: name))")
        }
        // PgBouncer only warns if it cannot listen on TCP.
        guard lines.contains(where: { $0.contains("cannot listen on") }) else { return }
        break
      }
      if process.waitForEnd(milliseconds: 10) != nil { break }
    }
    throw ProxyError(.failed, "\(name) could not be started" + lastWords)
  }
  private var lastWords: String { ":" + lastLines.withLock { $0.suffix(4) }.map { "\n  " + $0 }.joined() }

  /// Writes the files if anything has changed, and returns whether it has.
  private static func write(_ files: PgBouncerFiles, _ settings: ProxySettings, _ console: Console) throws(ServerError)
    -> Bool
  {
    let inputs = files.inputs
    guard console.configured.map({ $0 != (settings, inputs) }) ?? true else { return false }
    try files.write(settings, formerRoles: console.formerRoles, limits: console.limits.sorted { $0.key < $1.key })
    console.configured = (settings, inputs)
    console.formerRoles.formUnion(settings.sessionRoles)
    return true
  }

  func configure(_ settings: ProxySettings) async throws(ProxyError) {
    try await withConsole { [files] console, session in
      guard try Self.write(files, settings, console) else { return }
      // After a failure, the next call reloads again.
      let written = exchange(&console.configured, with: nil)
      _ = try session.execute("RELOAD", parameters: [])
      console.configured = written
    }
  }
  /// Makes the next client of a role wait for a new server connection, unless it wants one of the `allowed` databases.
  ///
  /// A connection that is in use is closed when its client releases it.
  func closeConnections(of role: String, except allowed: [String]) async throws(ProxyError) {
    try await withConsole { console, session in
      var closed: Set<String> = []
      for row in try session.query("SHOW POOLS", parameters: []) where row["user"] == .text(role) {
        let database: String = try row.get("database")
        guard database != "pgbouncer", !allowed.contains(database) else { continue }
        closed.insert(database)
        let isUsed = try ["sv_active", "sv_idle", "sv_used", "sv_tested"].contains { try row.get($0, as: Int.self) > 0 }
        // The command also affects the other roles, so it is not repeated without need.
        guard isUsed || console.closed[role]?.contains(database) != true else { continue }
        _ = try session.execute("RECONNECT \"\(database.replacing("\"", with: "\"\""))\"", parameters: [])
      }
      console.closed[role] = closed.isEmpty ? nil : closed
    }
  }
  func limit(serverConnections: Int, reusing: Bool) async throws(ProxyError) {
    // A pool of readers moves to new readers, and away from those that are leaving, as its connections expire.
    let lifetime = !reusing ? 0 : files.start.endpoint == "reader" ? 30 : 600
    try await withConsole { console, session in
      for (name, value) in [("server_lifetime", "\(lifetime)"), ("default_pool_size", "\(serverConnections)")]
      where console.limits[name] != value {
        _ = try session.execute("SET \(name) = \(value)", parameters: [])
        console.limits[name] = value
      }
    }
  }
  func statistics() async throws(ProxyError) -> ProxyStatistics {
    try await withConsole { _, session in
      var statistics = ProxyStatistics()
      for row in try session.query("SHOW POOLS", parameters: []) where row["database"] != .text("pgbouncer") {
        func sum(_ columns: String...) throws -> Int { try columns.reduce(0) { try $0 + row.get($1, as: Int.self) } }
        let role: String = try row.get("user")
        statistics.clients += try sum("cl_active", "cl_waiting")
        statistics.waitingClients += try sum("cl_waiting")
        guard role != ClusterRole.name else { continue }
        if try sum("cl_waiting", "sv_active", "sv_idle", "sv_used", "sv_tested") > 0 { statistics.activePools += 1 }
        if try sum("sv_login") > 0 { statistics.connectingRoles.append(role) }
      }
      return statistics
    }
  }
  func stop() async {
    await onThread { [process] in
      process.signal(SIGKILL)
      _ = process.waitForEnd(milliseconds: 10_000)
    }
  }

  private func withConsole<T: Sendable>(_ body: @escaping @Sendable (Console, PQSession) throws -> T)
    async throws(ProxyError) -> T
  {
    try await onThread(throwing: { [self] () throws(ProxyError) in
      do {
        return try console.withLock { console in
          var target = ConnectionTarget(
            host: socket.path, port: address.port, user: ClusterRole.name, password: "unused", database: "pgbouncer")
          target.isConsole = true
          let session = try console.session.flatMap { $0.isLost ? nil : $0 } ?? PQSession(target)
          console.session = session
          return try body(console, session)
        }
      } catch {
        guard let ending = process.waitForEnd(milliseconds: 100) else { throw ProxyError(.failed, "\(name): \(error)") }
        throw ProxyError(.exited, "\(name) \(ending), and is being restarted")
      }
    })
  }
}
