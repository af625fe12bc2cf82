import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The files that a server reads when it starts, all outside of its data directory: that is the cluster's, these are
/// the instance's.
struct ServerFiles: Sendable {
  /// The longest path of a socket that every system takes.
  private static let socketPathMax = 100
  /// The directory of a socket whose path would be longer: 64 bits that nobody can guess follow.
  private static let elsewhere = "/tmp/borealis-"
  /// What notes the shared memory of a server, for who comes after its process was killed.
  private static let memoryNote = "/leftovers"
  /// The same for the directory of a socket that is elsewhere: a link to it.
  private static let socketNote = "/socket"

  /// The name of the link to `AccessRules.topologyFile`.
  static let topologyLink = "topology"

  let directory: String
  let socketDirectory: String
  private let isElsewhere: Bool
  private let configuration: ServerConfiguration
  private let owner: ServiceUser?

  var settings: String { directory + "/postgresql.conf" }
  var clients: String { directory + "/pg_hba.conf" }
  var users: String { directory + "/pg_ident.conf" }
  let passwords: String
  var leftovers: String { directory + Self.memoryNote }

  init(_ configuration: ServerConfiguration, owner: ServiceUser?) throws(PostgreSQLError) {
    self.configuration = configuration
    self.owner = owner
    directory = configuration.runDirectory + "/server"
    passwords = try configuration.secrets?.prepared(directory + "/passwords") ?? directory + "/passwords"
    let own = configuration.runDirectory + "/socket"
    let socket = "\(own)/.s.PGSQL.\(configuration.address.port).lock"
    isElsewhere = socket.utf8.count > Self.socketPathMax
    socketDirectory = isElsewhere ? Self.temporaryPath() : own
    try SystemFiles.checkWay(to: settings, for: owner)
  }

  /// Removes what is not in the instance's own directory; the server has ended.
  func removeElsewhere() { if isElsewhere { Self.removeSocket(socketDirectory) } }
  private static func removeSocket(_ directory: String) {
    SystemFiles.removeFiles(in: directory)
    rmdir(directory)
  }
  /// Removes what a server has left outside of the instance's directory because its process was killed.
  ///
  /// - Parameter directory: the one with its files.
  static func removeLeftovers(notedIn directory: String) {
    if let text = SystemFiles.text(of: directory + memoryNote), let found = SharedLeftovers(text) {
      // This may be a copy of a directory whose server runs.
      if found.isInUse { return }
      found.remove()
    }
    let link = directory + socketNote
    // Nothing else, wherever it leads.
    if let place = SystemFiles.target(of: link), place.hasPrefix(elsewhere),
      !place.dropFirst(elsewhere.count).contains("/")
    {
      removeSocket(place)
    }
    unlink(link)
  }

  /// Returns a short path for a directory with a socket.
  static func temporaryPath() -> String { elsewhere + String(UInt64.random(in: 0...UInt64.max), radix: 16) }
  /// Creates the directory of `temporaryPath()`, so that `removeLeftovers` finds it.
  static func makeTemporaryDirectory(_ path: String, notedIn directory: String) throws(PostgreSQLError) {
    // The link comes first, because this process may be killed at any moment.
    guard symlink(path, directory + socketNote) == 0 else {
      throw PostgreSQLError(
        .file, directory + socketNote, "could not create the symbolic link: \(SystemFiles.reason())")
    }
    // The link shows the name to all users, so the directory must be new.
    guard mkdir(path, 0o700) == 0 else {
      throw PostgreSQLError(.file, path, "could not create the directory: \(SystemFiles.reason())")
    }
  }

  /// Writes all of them.
  func write(_ parameters: [ServerParameter], hasLDAP: Bool) throws(PostgreSQLError) {
    try SystemFiles.makeOwnDirectory(directory)
    if isElsewhere { try Self.makeTemporaryDirectory(socketDirectory, notedIn: directory) }
    // The one that the server writes in: nothing of this process's is ever put there.
    try SystemFiles.makeDirectory(socketDirectory, mode: 0o700, owner: owner)
    SystemFiles.removeFiles(in: socketDirectory)
    try writeSettings(parameters)
    try writeClientRules(configuration.access, hasLDAP: hasLDAP)
    try put(userMap, users)
    // libpq takes it from nobody else.
    if case .standby(let primary, _) = configuration.role {
      try SystemFiles.write(passwordLine(primary), to: passwords, mode: 0o600, owner: owner)
    } else {
      unlink(passwords)
    }
  }
  /// Prepares what the server of a managed cluster needs, and returns the variables with which it is started.
  func prepareManaged(version: Int) throws(PostgreSQLError) -> [String] {
    let link = "\(directory)/\(Self.topologyLink)"
    unlink(link)
    guard let topology = configuration.access.topologyFile, symlink(topology, link) == 0,
      let library = AccessLibrary.path
    else { return [] }
    // The server's user may be unable to reach the original.
    try SystemFiles.write(Files.bytes(of: library), to: "\(directory)/\(AccessLibrary.name)", mode: 0o755)
    return ["LD_PRELOAD=./\(AccessLibrary.name)", "BOREALIS_POSTGRESQL_VERSION=\(version)"]
  }
  /// Replaces the configuration file, which a running server may read at any time.
  func writeSettings(_ parameters: [ServerParameter]) throws(PostgreSQLError) {
    try put(text(of: parameters), settings + ".next")
    try SystemFiles.move(settings + ".next", to: settings)
  }
  private func put(_ text: String, _ path: String) throws(PostgreSQLError) {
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
  /// A value as the file and connection strings want it.
  static func quoted(_ value: String) -> String {
    "'" + value.map { $0 == "'" ? "\\'" : $0 == "\\" ? "\\\\" : String($0) }.joined() + "'"
  }

  /// What the server is started with: what depends on the instance, and what nobody may change.
  func arguments(_ parameters: [ServerParameter]) -> [String] {
    var all = [("config_file", settings), ("data_directory", configuration.dataDirectory), ("hba_file", clients)]
    all += [("ident_file", users), ("listen_addresses", configuration.address.host)]
    all += [("port", "\(configuration.address.port)"), ("unix_socket_directories", socketDirectory)]
    all += [("unix_socket_permissions", "0700"), ("cluster_name", configuration.instance.name)]
    // With none given here, `ALTER SYSTEM` could name one for all instances; an empty name is an error in the log at
    // each start.
    all.append(("external_pid_file", socketDirectory + "/pid"))
    if let certificates = configuration.certificates {
      all += [("ssl", "on"), ("ssl_cert_file", certificates.certificate), ("ssl_key_file", certificates.key)]
      // Passwords tell who a client is. With an authority here the server would ask for certificates, and refuse what a
      // client may have for other servers.
      all += [("ssl_ca_file", ""), ("ssl_crl_file", ""), ("ssl_min_protocol_version", "TLSv1.2")]
    } else {
      // There is no certificate: with `ALTER SYSTEM SET ssl = on` it would not start.
      all += [("ssl", "off"), ("ssl_ca_file", ""), ("ssl_cert_file", ""), ("ssl_key_file", "")]
    }
    if case .standby(let primary, let authority) = configuration.role {
      all.append(("primary_conninfo", connectionString(primary, authority)))
    } else {
      all.append(("primary_conninfo", ""))
    }
    all += parameters.filter { $0.place == .commandLine }.map { ($0.name, $0.value) }
    return all.flatMap { ["-c", "\($0.0)=\($0.1)"] }
  }
  private func connectionString(_ primary: EngineAddress, _ authority: String?) -> String {
    var parts = [
      ("host", primary.host), ("port", "\(primary.port)"), ("user", configuration.login.user), ("passfile", passwords),
      ("application_name", configuration.instance.name), ("connect_timeout", "2"), ("gssencmode", "disable"),
      // Not what the servers' user has in its home directory.
      ("sslcert", "/dev/null/none"), ("sslcrl", "/dev/null/none"),
      // Other consumers of the WAL keep PostgreSQL's longer default.
      ("options", "-c wal_sender_timeout=10s"),
      // A writer that is gone without a word is noticed after about five seconds.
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
  func writeClientRules(_ access: AccessRules, hasLDAP: Bool) throws(PostgreSQLError) {
    // Peer authentication needs an account name, which a private user ID lacks. The socket's permissions admit the same
    // users that the map would.
    let method = configuration.account?.isPrivate == true ? "trust" : "peer map=borealis"
    let text = """
      # Written by Borealis. Only the server's user and root can access the socket, and they need no password for the
      # two administrative roles. The LDAP server is the cluster's process, which checks tokens and rotated passwords.
      local  all  \(Self.name(configuration.superuser))  \(method)
      local  all  \(ClusterRole.name)  \(method)
      local  all  all  scram-sha-256
      \(configuration.clientRules(access, hasLDAP: hasLDAP).joined(separator: "\n"))

      """
    try put(text, clients + ".next")
    try SystemFiles.move(clients + ".next", to: clients)
  }
  private var userMap: String {
    let names = Set(["root", ServiceUser.ownName] + (owner.map { [$0.name] } ?? [])).sorted()
    // Somebody may have renamed the superuser, or forbidden it to log in.
    return [Self.name(configuration.superuser), ClusterRole.name].flatMap { role in
      names.map { "borealis \(Self.name($0)) \(role)\n" }
    }.joined()
  }
  /// A name as those two files want it.
  private static func name(_ name: String) -> String {
    "\"" + name.replacing("\"", with: "\"\"") + "\""
  }
  private func passwordLine(_ primary: EngineAddress) -> String {
    let password = configuration.login.password.replacing("\\", with: "\\\\").replacing(":", with: "\\:")
    return "*:\(primary.port):*:*:\(password)\n"
  }
}
