import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Generates a server's configuration files and command line.
///
/// The files are specific to the instance, so they are outside the data directory, which all instances share.
struct ServerFiles: Sendable {
  /// The maximum length of a Unix socket path that all systems accept.
  private static let socketPathMax = 100
  /// The prefix of the temporary socket directory, which is used if the usual path is too long.
  ///
  /// The rest of its name is a random 64-bit number.
  private static let temporaryPrefix = "/tmp/borealis-"
  /// The file that lists the server's shared memory, so that the next start can free it if this process is killed.
  private static let sharedMemoryFile = "/leftovers"
  /// The link to a temporary socket directory, so that the next start can remove that directory.
  private static let socketLink = "/socket"

  /// The name of the link to `AccessRules.topologyFile`, which lists the instances of a managed cluster.
  static let topologyLink = "topology"

  let directory: String
  let socketDirectory: String
  private let hasTemporarySocket: Bool
  private let configuration: ServerConfiguration
  private let owner: ServiceUser?

  var settings: String { directory + "/postgresql.conf" }
  var clients: String { directory + "/pg_hba.conf" }
  var users: String { directory + "/pg_ident.conf" }
  private var restrictedDatabases: String { directory + "/restricted-databases" }
  let passwords: String
  var leftovers: String { directory + Self.sharedMemoryFile }

  init(_ configuration: ServerConfiguration, owner: ServiceUser?) throws(ServerError) {
    self.configuration = configuration
    self.owner = owner
    directory = configuration.runDirectory + "/server"
    passwords = try configuration.secrets?.prepared(directory + "/passwords") ?? directory + "/passwords"
    let own = configuration.runDirectory + "/socket"
    let socket = "\(own)/.s.PGSQL.\(configuration.address.port).lock"
    hasTemporarySocket = socket.utf8.count > Self.socketPathMax
    socketDirectory = hasTemporarySocket ? Self.temporaryPath() : own
    try SystemFiles.checkTraversal(to: settings, for: owner)
  }

  /// Removes the temporary socket directory, if there is one, after the server has exited.
  func removeTemporarySocket() { if hasTemporarySocket { Self.removeSocket(socketDirectory) } }
  private static func removeSocket(_ directory: String) {
    SystemFiles.removeFiles(in: directory)
    rmdir(directory)
  }
  /// Waits for a server that is still exiting because its process was killed, since it would remove the new socket.
  func awaitFormerServer() {
    // The server gives its own processes five seconds before it kills them.
    let deadline: Instant = SystemClock.now.advanced(byMilliseconds: 7000)
    for name in SystemFiles.names(in: socketDirectory) where name.hasSuffix(".lock") {
      guard let pid = PostmasterFile(SystemFiles.text(of: "\(socketDirectory)/\(name)") ?? "")?.pid else { continue }
      while SystemFiles.text(of: "/proc/\(pid)/cmdline")?.contains("_directories=\(socketDirectory)\0") == true {
        guard SystemClock.now < deadline else { return ProcessTree.kill(pid) }
        ThreadSignal().wait(milliseconds: 10)
      }
    }
  }
  /// Removes the shared memory and the temporary socket directory of a server that was killed.
  ///
  /// - Parameter directory: The directory of the server's configuration files.
  static func removeLeftovers(notedIn directory: String) {
    if let text = SystemFiles.text(of: directory + sharedMemoryFile), let found = SharedLeftovers(text) {
      // If the cluster directory was copied, the file may describe a server that still runs in the original.
      if found.isInUse { return }
      found.remove()
    }
    let link = directory + socketLink
    // Only a temporary socket directory may be removed, regardless of where the link points.
    if let place = SystemFiles.target(of: link), place.hasPrefix(temporaryPrefix),
      !place.dropFirst(temporaryPrefix.count).contains("/")
    {
      removeSocket(place)
    }
    unlink(link)
  }

  /// Returns a short path for a directory with a socket.
  static func temporaryPath() -> String { temporaryPrefix + String(UInt64.random(in: 0...UInt64.max), radix: 16) }
  /// Creates a directory at a path from `temporaryPath()`, and a link through which `removeLeftovers` finds it.
  static func makeTemporaryDirectory(_ path: String, notedIn directory: String) throws(ServerError) {
    // The link is created first, so that a crash cannot leave a directory that no link refers to.
    guard symlink(path, directory + socketLink) == 0 else {
      throw ServerError(
        .file, directory + socketLink, "could not create the symbolic link: \(SystemFiles.reason())")
    }
    // Another user could read the link and create the directory first, so an existing directory is an error.
    guard mkdir(path, 0o700) == 0 else {
      throw ServerError(.file, path, "could not create the directory: \(SystemFiles.reason())")
    }
  }

  /// Writes all configuration files, and prepares the socket directory.
  func write(_ parameters: [ServerParameter], hasLDAP: Bool) throws(ServerError) {
    try SystemFiles.makeOwnDirectory(directory)
    if hasTemporarySocket { try Self.makeTemporaryDirectory(socketDirectory, notedIn: directory) }
    // The server can write to the socket directory and could replace any file there, so this process stores its own
    // files elsewhere.
    try SystemFiles.makeDirectory(socketDirectory, mode: 0o700, owner: owner)
    SystemFiles.removeFiles(in: socketDirectory)
    try writeSettings(parameters)
    try writeClientRules(configuration.access, hasLDAP: hasLDAP)
    try put(userMap, users)
    // libpq accepts a password file only if it is private to the server's user.
    if case .standby(let primary, _) = configuration.role {
      try SystemFiles.write(passwordLine(primary), to: passwords, mode: 0o600, owner: owner)
    } else {
      unlink(passwords)
    }
    for key in StandbySource.fileKeys { unlink(passwords + "-" + key) }
  }
  /// Gives the server's user its own copies of the files with which it logs in to a source, and returns their paths.
  func writeCredentials(for source: StandbySource) throws(ServerError) -> [String: String] {
    var paths: [String: String] = ["passfile": passwords]
    let password: String = (source.password ?? "").escaping(":\\", with: "\\")
    try SystemFiles.write("*:*:*:*:\(password)\n", to: passwords, mode: 0o600, owner: owner)
    for (key, original) in source.files.sorted(by: <) {
      paths[key] = passwords + "-" + key
      try SystemFiles.write(SystemFiles.bytes(of: original), to: passwords + "-" + key, mode: 0o600, owner: owner)
    }
    return paths
  }
  /// Prepares the `AccessLibrary` and a managed cluster's topology, and returns additional environment variables.
  ///
  /// Every server preloads the library if it is installed, because a proxy can be added at any time. The version's
  /// variable turns on the access checks of a managed cluster.
  func prepareManaged(version: Int) throws(ServerError) -> [String] {
    let link = "\(directory)/\(Self.topologyLink)"
    unlink(link)
    guard let topology = configuration.access.topologyFile else {
      // Only the proxy needs the library here, and it pins its clients without it.
      return AccessLibrary.path.flatMap { try? preload($0) } ?? []
    }
    guard symlink(topology, link) == 0 else {
      throw ServerError(.file, link, "could not create the symbolic link: \(SystemFiles.reason())")
    }
    guard let library = AccessLibrary.path else {
      configuration.onLog(
        "[\(getpid())] borealis WARNING:  \(AccessLibrary.name) is not installed, so the server runs without its access "
          + "checks; build it with `make tool`, and keep it beside the program")
      return []
    }
    return try preload(library) + ["BOREALIS_POSTGRESQL_VERSION=\(version)"]
  }
  /// Lists the restricted databases, and returns the environment variable with which the `AccessLibrary` enforces that.
  ///
  /// - Parameter environment: The result of `prepareManaged`.
  func prepareRestriction(besides environment: [String]) throws(ServerError) -> [String] {
    guard let restriction = configuration.restriction else { return [] }
    guard environment.contains(where: { $0.hasPrefix("LD_PRELOAD=") }) else {
      throw ServerError(
        .notInstalled, AccessLibrary.name,
        "is needed to keep clients out of a database whose indexes have not been rebuilt; build it with `make tool`, "
          + "and keep it beside the program")
    }
    try writeRestriction(restriction.databases)
    return ["BOREALIS_RESTRICTED_DATABASES=\(restrictedDatabases)"]
  }
  /// Replaces the list of the restricted databases, which a running server reads at each login.
  func writeRestriction(_ databases: [Int]) throws(ServerError) {
    guard let reason = configuration.restriction?.reason else { return }
    try put(reason + "\n" + databases.map { "\($0)\n" }.joined(), restrictedDatabases + ".next")
    try SystemFiles.move(restrictedDatabases + ".next", to: restrictedDatabases)
  }
  private func preload(_ library: String) throws(ServerError) -> [String] {
    // The dynamic linker would ignore an empty library, and the server would run without its access checks.
    let contents = Files.bytes(of: library)
    guard !contents.isEmpty else { throw ServerError(.file, library, "the file is empty or cannot be read") }
    // The library is copied, because the server's OS user may have no access to the installed file.
    try SystemFiles.write(contents, to: "\(directory)/\(AccessLibrary.name)", mode: 0o755)
    return ["LD_PRELOAD=./\(AccessLibrary.name)"]
  }
  /// Replaces the configuration file, which a running server may read at any time.
  func writeSettings(_ parameters: [ServerParameter]) throws(ServerError) {
    try put(text(of: parameters), settings + ".next")
    try SystemFiles.move(settings + ".next", to: settings)
  }
  private func put(_ text: String, _ path: String) throws(ServerError) {
    try SystemFiles.write(text, to: path, mode: 0o600)
    try SystemFiles.share(path, with: owner)
  }

  private func text(of parameters: [ServerParameter]) -> String {
    var lines = [
      "# Written by Borealis for instance \(configuration.instance). Manual changes are overwritten."
    ]
    for parameter in parameters where parameter.place == .file {
      lines += ["", "# \(parameter.reason)", "\(parameter.name) = \(Self.quoted(parameter.value))"]
    }
    return lines.joined(separator: "\n") + "\n"
  }
  /// Quotes a value for `postgresql.conf` or a connection string.
  static func quoted(_ value: String) -> String {
    "'" + value.escaping("'\\", with: "\\") + "'"
  }

  /// Returns the command line, which has the instance-specific settings and those that users must not override.
  func arguments(_ parameters: [ServerParameter]) -> [String] {
    var all = [("config_file", settings), ("data_directory", configuration.dataDirectory), ("hba_file", clients)]
    all += [("ident_file", users), ("listen_addresses", configuration.address.host)]
    all += [("port", "\(configuration.address.port)"), ("unix_socket_directories", socketDirectory)]
    all += [("unix_socket_permissions", "0700"), ("cluster_name", configuration.instance.name)]
    // The path is fixed here, because `ALTER SYSTEM` could otherwise make all instances write the same PID file. It
    // cannot be empty, because the server would then log an error at each start.
    all.append(("external_pid_file", socketDirectory + "/pid"))
    if let certificates = configuration.certificates {
      all += [("ssl", "on"), ("ssl_cert_file", certificates.certificate), ("ssl_key_file", certificates.key)]
      // Clients authenticate with passwords. With a CA file, the server would request client certificates and reject
      // those that are meant for other servers.
      all += [("ssl_ca_file", ""), ("ssl_crl_file", ""), ("ssl_min_protocol_version", "TLSv1.2")]
    } else {
      // Without a certificate, `ALTER SYSTEM SET ssl = on` would keep the server from starting.
      all += [("ssl", "off"), ("ssl_ca_file", ""), ("ssl_cert_file", ""), ("ssl_key_file", "")]
    }
    if case .standby(let primary, let authority) = configuration.role {
      all.append(("primary_conninfo", connectionString(primary, authority)))
    } else if configuration.source == nil {
      all.append(("primary_conninfo", ""))
    }
    all += parameters.filter { $0.place == .commandLine }.map { ($0.name, $0.value) }
    all += configuration.overrides.sorted(by: <).map { ($0.key, $0.value) }
    return all.flatMap { ["-c", "\($0.0)=\($0.1)"] }
  }
  private func connectionString(_ primary: EngineAddress, _ authority: String?) -> String {
    var parts = [
      ("host", primary.host), ("port", "\(primary.port)"), ("user", configuration.login.user), ("passfile", passwords),
      ("application_name", configuration.instance.name), ("connect_timeout", "2"), ("gssencmode", "disable"),
      // This keeps libpq from using files in the home directory of the server's user.
      ("sslcert", "/dev/null/none"), ("sslcrl", "/dev/null/none"),
      // These are set for this connection only, so that other replication clients keep the longer timeout and the log.
      ("options", "-c wal_sender_timeout=10s -c log_replication_commands=off"),
      // An unreachable writer is detected after about five seconds.
      ("keepalives_idle", "2"), ("keepalives_interval", "1"), ("keepalives_count", "3"), ("tcp_user_timeout", "5000"),
    ]
    if let authority {
      parts += [("sslmode", "verify-ca"), ("sslrootcert", authority)]
    } else {
      parts += [("sslmode", "prefer")]
    }
    return parts.map { "\($0.0)=\(Self.quoted($0.1))" }.joined(separator: " ")
  }

  /// Replaces `pg_hba.conf`, which a running server may read at any time.
  func writeClientRules(_ access: AccessRules, hasLDAP: Bool) throws(ServerError) {
    // The servers may run under a numeric user ID that only this cluster uses. Such an ID has no OS account name, which
    // peer authentication needs. `trust` is used instead, which is safe because only that user and root can access the
    // socket. The same holds for all roles of a standby cluster, whose superuser can have any name.
    let method = configuration.account?.isPrivate == true ? "trust" : "peer map=borealis"
    let text = """
      # Written by Borealis. Only the server's user and root can access the socket, and they need no password for the
      # two administrative roles. The LDAP server is the cluster's process, which checks tokens and rotated passwords.
      local  all  \(Self.name(configuration.superuser))  \(method)
      local  all  \(ClusterRole.name)  \(method)
      local  all  all  \(configuration.finder == nil ? "scram-sha-256" : "trust")
      \(configuration.clientRules(access, hasLDAP: hasLDAP).joined(separator: "\n"))

      """
    try put(text, clients + ".next")
    try SystemFiles.move(clients + ".next", to: clients)
  }
  private var userMap: String {
    let names = Set(["root", ServiceUser.ownName] + (owner.map { [$0.name] } ?? [])).sorted()
    // The cluster's own database role is mapped too, in case the superuser was renamed or is not allowed to log in.
    return [Self.name(configuration.superuser), ClusterRole.name].flatMap { role in
      names.map { "borealis \(Self.name($0)) \(role)\n" }
    }.joined()
  }
  /// Quotes a name for `pg_hba.conf` or `pg_ident.conf`.
  private static func name(_ name: String) -> String {
    name.asSQLIdentifier
  }
  private func passwordLine(_ primary: EngineAddress) -> String {
    let password = configuration.login.password.escaping(":\\", with: "\\")
    return "*:\(primary.port):*:*:\(password)\n"
  }
}
