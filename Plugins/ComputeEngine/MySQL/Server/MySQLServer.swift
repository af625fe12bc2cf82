#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem

  /// Everything that a server is started with.
  ///
  ///     DIRECTORY/data-mount/FLAVOR/   the data directory
  ///     DIRECTORY/server/              the configuration, which the server can only read
  ///     DIRECTORY/local/               the socket, temporary files and a reader's relay log
  struct ServerConfiguration: Sendable {
    let instance: InstanceIdentifier
    let installation: MySQLInstallation
    let settings: ServerSettings
    let accounts: Accounts
    let directory: String
    let address: EngineAddress
    let serverID: UInt32
    let account: ServerAccount?
    var capacity: InstanceCapacity
    var certificates: ServerCertificates?
    /// The cgroup and the memory budget, or nil for a server that belongs to no instance.
    var resources: InstanceResources?
    /// The directories that are searched for the server program, to detect that a newer version was installed.
    var places: [String] = []
    var requiresTLS = false
    var access = AccessRules()
    /// The directory of the cluster's secrets if the cluster is encrypted; no plaintext may then reach the local disk.
    var encryptedFolder: SecretFolder?
    var parameters: [String: String] = [:]
    /// The directory of the slow query log, or nil to keep that log with the temporary files.
    var slowLogDirectory: String?
    /// Values that override all others: those that a reader takes from its writer, and those with which tests show what
    /// fails without `ServerSettings.fixed`.
    var overrides: [String: String] = [:]
    /// Whether the files leave Borealis after this server, as in an export.
    var isLastServer: Bool = false
    var onLog: @Sendable (String) -> Void = { _ in }

    var local: String { directory + "/local" }
    /// The folder of the mount that holds the temporary files of an encrypted cluster.
    static let encryptedTemporaryFolder = "temporary"
    /// The directory of temporary files and of a reader's relay log, relative to the data directory.
    var temporary: String { encryptedFolder == nil ? "../../local" : "../" + Self.encryptedTemporaryFolder }
    /// Returns the size of the buffer pool for a capacity, within the memory that the other instances leave.
    func reserveBufferPool(for capacity: InstanceCapacity) -> UInt64 {
      settings.bufferPoolBytes(for: capacity) { resources?.reserveBuffers($0) ?? $0 }
    }
    var slowLog: String { (slowLogDirectory ?? local) + "/slow.log" }
  }

  /// One server process, from its start to its exit; all methods but `beginStop` and `terminate` block.
  final class MySQLServer: Sendable {
    private struct Log: Sendable {
      var lastLines: [String] = []
      var isReady = false
      var hasAccessControl = false
    }
    let configuration: ServerConfiguration
    /// The cluster's connection for brief statements.
    let admin: KeptConnection
    /// Is called when the server has exited.
    let onExit = Callback<@Sendable () -> Void>()
    /// The variables that `reload` has set, or has tried to set, since the server started.
    let changedVariables = Guarded(Set<String>())
    /// The work that the comparisons of the readers in this process have caused on this server.
    let comparisonCost: Guarded<ComparisonCost> = Guarded(ComparisonCost())
    private let process: ChildProcess
    private let log = Guarded(Log())
    /// An open descriptor of the socket's directory, which provides a short path to the socket.
    ///
    /// The directory's real path may be too long for the address of a Unix socket.
    private let socketDirectory: SocketDirectory

    var pid: Int32 { process.pid }
    var isRunning: Bool { process.ending == nil }
    var hasExitedCleanly: Bool { process.ending == .exited(0) }
    var flavor: MySQLFlavor { configuration.settings.flavor }
    /// Whether the server has loaded the `AccessLibrary`, which checks clients' IP addresses and IAM tokens.
    var hasAccessControl: Bool { log.withLock { $0.hasAccessControl } }
    /// The last lines of the server's log, formatted to be appended to an error message.
    var logExcerpt: String {
      let lines = log.withLock { $0.lastLines }
      return lines.isEmpty ? "; its log is empty" : ":" + lines.map { "\n  " + $0 }.joined()
    }

    /// Starts a server, and returns when it accepts connections.
    ///
    /// - Parameters:
    ///   - configuration: The server's configuration.
    ///   - timeoutMilliseconds: The time without progress after which the server is terminated.
    ///   - onDelay: Is called once if the start takes more than five seconds.
    ///   - isWanted: Returns false to cancel the start.
    init(
      _ configuration: ServerConfiguration, timeoutMilliseconds: UInt64, onDelay: () -> Void = {},
      isWanted: () -> Bool = { true }
    ) throws(ServerError) {
      self.configuration = configuration
      let arguments = try configuration.writeFiles()
      defer { unlink(configuration.startupScript) }
      socketDirectory = try SocketDirectory(configuration.local)
      admin = KeptConnection(Self.target(socketDirectory, configuration, user: Accounts.clusterUser))
      var program = Program(
        path: configuration.installation.program, arguments: arguments, user: configuration.account?.user,
        directory: configuration.local,
        environment: configuration.environment + configuration.access.keepaliveEnvironment)
      program.group = configuration.resources?.group
      configuration.resources?.addServer()
      var hasProcess = false
      defer { if !hasProcess { configuration.resources?.removeServer() } }
      process = try ChildProcess(program) { [log] line in
        guard line != AccessLibrary.announcement else { return log.withLock { $0.hasAccessControl = true } }
        log.withLock { log in
          log.isReady = log.isReady || line.contains(": ready for connections.")
          log.lastLines = log.lastLines.suffix(11) + [line]
        }
        configuration.onLog(line)
      } onEnd: { [onExit] _, _ in
        configuration.resources?.removeServer()
        onExit.current?()
      }
      hasProcess = true
      _ = process.whileRunning(MemoryScore.expose)
      try waitForConnections(timeoutMilliseconds, onDelay, isWanted)
      do throws(ServerError) { try checkLibrary(for: configuration.access) } catch {
        terminate()
        throw error
      }
    }
    deinit { terminate() }

    private func waitForConnections(_ timeout: UInt64, _ onDelay: () -> Void, _ isWanted: () -> Bool)
      throws(ServerError)
    {
      let (subject, begin) = ("server of \(configuration.instance)", SystemClock.now)
      var (progress, isDelayed) = ((ticks: UInt64(0), at: begin), false)
      while !log.withLock({ $0.isReady }) {
        if let ending = process.waitForEnd(milliseconds: 5) {
          throw ServerError(.notStarted, subject, "\(ending)\(logExcerpt)\(confinementAdvice)")
        }
        let (now, ticks) = (SystemClock.now, ProcessTree.processorTicks(of: pid))
        // CPU time counts as progress only above a threshold, because an idle server uses a little CPU time for its
        // timers.
        if ticks > progress.ticks + 50 { progress = (ticks, now) }
        if !isDelayed, now.nanoseconds(since: begin) > 5_000_000_000 {
          isDelayed = true
          onDelay()
        }
        let isWanted = isWanted()
        guard !isWanted || now >= progress.at.advanced(byMilliseconds: timeout) else { continue }
        terminate()
        waitForEnd(milliseconds: 2000)
        throw ServerError(
          .timedOut, subject,
          isWanted
            ? "did not accept connections and made no progress for \(timeout) ms, so it was terminated\(logExcerpt)"
            : "was terminated before it accepted connections, because its writer failed or the cluster was stopped")
      }
    }
    private var confinementAdvice: String {
      guard logExcerpt.contains("Permission denied"),
        let profile = ["usr.sbin.mysqld", "mariadbd"].first(where: { SystemFiles.exists("/etc/apparmor.d/" + $0) })
      else { return "" }
      return "\nAppArmor may confine this server; allow the cluster's directory in /etc/apparmor.d/local/" + profile
    }

    /// Returns the target of a connection through the socket, as the cluster's account or as the master user.
    func target(asMaster: Bool = false) -> MySQLTarget {
      Self.target(socketDirectory, configuration, user: asMaster ? configuration.accounts.master : Accounts.clusterUser)
    }
    private static func target(_ directory: SocketDirectory, _ configuration: ServerConfiguration, user: String)
      -> MySQLTarget
    {
      MySQLTarget(
        place: .socket(directory.path + "/socket"), user: user, password: configuration.accounts.clusterPassword,
        instance: configuration.instance.name)
    }
    /// Opens a session of the cluster's account whose statements are not written to the binary log.
    func unloggedSession() throws(SQLError) -> MySQLSession {
      let session: MySQLSession = try MySQLSession(target(), connectSeconds: 60)
      try session.execute(KeptConnection.preamble + "; SET sql_log_bin = 0, lock_wait_timeout = 60")
      return session
    }
    /// Runs statements as the cluster's account without writing them to the binary log.
    func runUnlogged(_ statements: [String]) throws(ServerError) {
      do throws(SQLError) {
        let session = try unloggedSession()
        for statement in statements { try session.execute(statement) }
      } catch {
        // The statement is left out, because it may contain a password.
        throw ServerError(
          .notStarted, "server of \(configuration.instance)", "could not be set up: \(error.message)\(logExcerpt)")
      }
    }

    /// Requests a normal shutdown, and returns immediately.
    func beginStop() { process.signal(SIGTERM) }
    /// Kills the server without waiting for its end.
    func terminate() {
      process.signal(SIGKILL)
      admin.close()
    }
    /// Blocks until the process has exited or the timeout has expired, and returns whether it has exited.
    @discardableResult
    func waitForEnd(milliseconds: UInt64) -> Bool { process.waitForEnd(milliseconds: milliseconds) != nil }
  }
#endif
