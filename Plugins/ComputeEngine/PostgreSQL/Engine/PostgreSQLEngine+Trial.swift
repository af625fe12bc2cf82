import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

// Only PostgreSQL knows every rule for its parameters, so new values are tried on a server with an empty database.
extension PostgreSQLEngine {
  /// Checks that a server starts and accepts a connection with `parameters`; blocks for a few seconds.
  ///
  /// The cluster's own servers are not affected. Calls for one cluster must not overlap.
  ///
  /// - Throws: `.refusedParameter` with PostgreSQL's explanation, or another code if the check could not be made.
  package func check(parameters: [String: String], of cluster: String) throws(ServerError) {
    try ServerError.checkEach(parameters) { name, value throws(ServerError) in
      try ServerParameter.check(name, value)
      // These are refused only in changes, so that a cluster that has stored one still starts.
      guard ["include", "include_dir", "include_if_exists"].contains(name) else { return }
      throw ServerError(
        .refusedParameter, name, "this is not a parameter, and its file is on one machine; set the values in that file")
    }
    let running = servers
    if running.contains(where: { $0.configuration.parameters == parameters }) { return }
    let path = "\(directory)/\(cluster)/.trial"
    SystemFiles.removeAll(path)
    defer { SystemFiles.removeAll(path) }
    var configuration = try trialConfiguration(in: path, of: cluster)
    if let bounds = running.first?.configuration.bounds { configuration.bounds = bounds }
    // The WAL of the empty database must not reach the user's archive.
    var omitted = ["archive_command", "archive_library"]
    // After a change of the major version, the running servers omit the parameters that their version rejects. The
    // trial omits them too unless their values are being changed, so that they do not block other changes.
    let current = self.parameters.current
    let unchanged = parameters.filter { current[$0.key] == $0.value }
    omitted += running.first?.installation.unsupported(among: unchanged, in: options.places) ?? []
    configuration.parameters = parameters.filter { !omitted.contains($0.key) }
    let server: PostgreSQLServer
    do throws(ServerError) {
      server = try PostgreSQLServer(configuration, startMilliseconds: options.startMilliseconds)
    } catch {
      // A failure to bind is not blamed on the parameters, because another process may have taken the chosen port.
      guard error.code == .notStarted, !error.detail.contains("could not bind") else { throw error }
      throw ServerError(
        .refusedParameter, "PostgreSQL does not start with this value", Self.causes(in: error.detail))
    }
    defer { server.stop() }
    do throws(SQLError) { try PQSession(server.ownTarget(), timeoutMilliseconds: 60_000).close() } catch {
      throw ServerError(
        error.isAnswer ? .refusedParameter : .timedOut, "PostgreSQL accepts no connection with this value",
        error.message)
    }
  }

  /// Creates an empty database below `path`, and returns the configuration of a server for it.
  private func trialConfiguration(in path: String, of cluster: String) throws(ServerError) -> ServerConfiguration {
    let version = hints.version(of: cluster)
    let places = [
      try PostgreSQLInstallation.find(version: version == 0 ? options.majorVersion : version, in: options.places)
        .directory
    ]
    let password = (0..<3).map { _ in String(UInt64.random(in: 0...UInt64.max), radix: 36) }.joined()
    // The trial uses the OS user of the cluster's servers, so it can load the same files and has the same isolation.
    let account = try directories.account(of: cluster, options, mounter)
    try SystemFiles.makeDirectory(path, mode: 0o711)
    try account?.restrict(path)
    try PostgreSQLServer.initialize(
      at: path + "/data", superuser: options.superuser, password: password, workDirectory: path + "/initdb",
      serviceUser: account?.named.name ?? options.serviceUser, group: account?.user.group, places: places)
    if let user = account?.user {
      var chown = Program(path: "/bin/sh", arguments: ["-c", #"chown -hR "$0" "$1""#, "\(user.user)", path + "/data"])
      chown.environment = ["PATH=/usr/bin:/bin:/usr/sbin"]
      _ = try ChildProcess.run(chown, milliseconds: 60_000)
    }
    guard let port = ListeningAddress.freePort(on: "127.0.0.1") else {
      throw ServerError(.notStarted, "the server that checks parameters", "no free port is available")
    }
    var configuration = ServerConfiguration(
      "trial", dataDirectory: path + "/data", runDirectory: path, address: EngineAddress(host: "127.0.0.1", port: port),
      password: password)
    (configuration.superuser, configuration.serviceUser) = (options.superuser, options.serviceUser)
    (configuration.places, configuration.account) = (places, account)
    if case .ownAuthority = options.encryption {
      // The trial server gets certificates, because a server without TLS ignores invalid values of parameters such as
      // `ssl_ciphers`.
      configuration.certificates = try directories.certificates(
        of: cluster, names: [], in: path + "/certificates", owner: account?.user)
    }
    return configuration
  }

  /// Extracts the messages that explain a failed start from the last lines of a server's log.
  private static func causes(in log: String) -> String {
    let routine = ["database system is shut down", "starting PostgreSQL", "listening on", "configuration file \""]
    let messages = log.split(separator: "\n").compactMap { line in
      line.firstRange(of: ":  ").map { line[$0.upperBound...] }
    }.filter { message in !routine.contains { message.hasPrefix($0) } }
    // The name of the configuration file is removed from the messages, because that file exists only for the trial.
    let causes = messages.map { message in
      message.firstRange(of: " in file \"").map { message[..<$0.lowerBound] } ?? message
    }
    return causes.isEmpty ? log : causes.map { $0.hasSuffix(".") ? $0.dropLast() : $0 }.joined(separator: "; ")
  }
}
