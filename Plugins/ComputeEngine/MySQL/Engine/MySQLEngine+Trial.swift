#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  // Only the server knows every rule for its parameters, so new values are tried on a server with an empty database.
  extension MySQLEngine {
    package func check(parameters: [String: String], of cluster: String) throws(ServerError) {
      try ServerError.checkEach(parameters, ServerSettings.check)
      if servers.contains(where: { $0.startParameters == parameters }) { return }
      let path = "\(directory)/\(cluster)/.trial"
      SystemFiles.removeAll(path)
      defer { SystemFiles.removeAll(path) }
      var configuration = try trialConfiguration(in: path, of: cluster)
      let (settings, log, title) = (configuration.settings, Guarded<[String]>([]), options.flavor.title)
      configuration.parameters = parameters
      configuration.onLog = { line in log.withLock { $0.append(line) } }
      func messages(with mark: String) -> String {
        let lines = log.withLock { $0 }.filter { $0.contains(mark) && !$0.hasSuffix("Aborting") }
        return lines.compactMap { $0.split(separator: "] ").last }.joined(separator: "; ")
      }
      let server: MySQLServer
      do throws(ServerError) {
        server = try MySQLServer(configuration, timeoutMilliseconds: options.progressMilliseconds)
      } catch {
        guard error.code == .notStarted, !MySQLServer.isAddressTaken(error) else { throw error }
        let causes = messages(with: "[ERROR]")
        throw ServerError(
          .refusedParameter, "\(title) does not start with this value", causes.isEmpty ? error.detail : causes)
      }
      defer {
        server.terminate()
        server.waitForEnd(milliseconds: 10_000)
      }
      if parameters["time_zone"]?.first?.isLetter == true { try server.loadTimeZones() }
      try server.applyTimeZone()
      let known: Set<String>
      do throws(SQLError) {
        let session = try MySQLSession(server.target(asMaster: true), connectSeconds: 60)
        known = Set(
          try session.query("SHOW GLOBAL VARIABLES").map { "\($0[0])" } + [settings.name("skip_replica_start")])
      } catch {
        throw ServerError(
          error.code == .unavailable ? .timedOut : .refusedParameter, "\(title) accepts no connection with this value",
          error.message)
      }
      try ServerError.checkEach(parameters) { name, _ throws(ServerError) in
        // A successful start does not prove that the name is a system variable, because the server also accepts
        // abbreviations and command-line options.
        guard known.contains(settings.name(name)) else {
          throw ServerError(.refusedParameter, name, "\(title) has no system variable of this name")
        }
        let adjustment =
          messages(with: "option '\(name)'") + messages(with: "option '\(name.replacing("_", with: "-"))'")
        guard adjustment.isEmpty else { throw ServerError(.refusedParameter, name, "invalid value: \(adjustment)") }
      }
    }

    /// Creates an empty database below `path`, and returns the configuration of a server for it.
    private func trialConfiguration(in path: String, of cluster: String) throws(ServerError) -> ServerConfiguration {
      let installation =
        if let running = servers.first { running.configuration.installation } else {
          try MySQLInstallation.find(options.flavor, in: options.places)
        }
      let account = try directories.account(of: cluster, options, mounter)
      try SystemFiles.makeDirectory(path, mode: 0o711)
      try account?.restrict(path)
      try installation.initialize(in: path + "/data-mount", owner: account?.user)
      guard let port = ListeningAddress.freePort(on: "127.0.0.1") else {
        throw ServerError(.notStarted, "the server that checks parameters", "no free port is available")
      }
      let capacity = InstanceClass.localSmall.capacity
      var configuration = ServerConfiguration(
        instance: "trial", installation: installation,
        settings: ServerSettings(flavor: options.flavor, isReader: false, bounds: capacity...capacity),
        accounts: Accounts(
          flavor: options.flavor, master: options.superuser, clusterPassword: ServerDirectories.randomPassword()),
        directory: path, address: EngineAddress(host: "127.0.0.1", port: port), serverID: 1, account: account,
        capacity: capacity)
      // The trial server gets certificates, because a server without TLS ignores invalid values of parameters such as
      // `tls_version`.
      configuration.certificates = try directories.certificates(
        of: cluster, names: [], in: path + "/certificates", owner: account?.user)
      return configuration
    }
  }
#endif
