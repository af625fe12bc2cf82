import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSystem
import Foundation

/// The engine of a cluster whose instances are servers.
package struct ServerEngine: Sendable {
  package let engine: any DatabaseServerEngine
  package let kind: EngineKind
  /// The cluster's name.
  package let cluster: String
  /// Whether its endpoints also route to the servers of other machines.
  package let isOfHost: Bool
  let adapter: any ServerAdapter
  let storageLimit = StorageLimit()
  /// The addresses of a managed cluster as they were at the start, or nil if no service manages it.
  let network: ManagedNetwork?
  /// The address on which the endpoints listen.
  let endpointHost: String
  /// The names by which clients reach the address of the setting `listen`, if the cluster has one.
  let listenNames: [String]
  /// The default database, or nil for the engine's own.
  let database: String?
  /// The cluster's directory if the password file is encrypted.
  private let encryptedDirectory: String?

  /// The adapters of the engines in this build, by the name of the engine.
  private static var adapters: [String: any ServerAdapter] {
    #if MySQL
      return ["postgresql": PostgreSQLAdapter(), "mysql": MySQLAdapter.mysql, "mariadb": MySQLAdapter.mariadb]
    #else
      return ["postgresql": PostgreSQLAdapter()]
    #endif
  }

  /// Creates the engine that is specified in a cluster file, or returns nil for SQLite.
  ///
  /// - Parameters:
  ///   - showsLog: Whether to show every line of the servers' logs instead of only the failures.
  ///   - externalFreeSpace: Reports the free space of a volume that is not in the directory, if that is known.
  ///   - audit: Receives the lines of the servers' audit plugins.
  package init?(
    _ file: ClusterFile, in directory: String, showsLog: Bool = false, audit: AuditTrail? = nil,
    externalFreeSpace: (@Sendable () -> MountCapacity)? = nil
  ) throws {
    let kind = try EngineKind.named(file.engine)
    guard kind.isServer else { return nil }
    guard let adapter = Self.adapters[kind.name] else {
      throw ControlError(
        "this build of borealis does not include the \(kind.title) engine; rebuild it with the trait MySQL")
    }
    let path = URL(fileURLWithPath: directory).standardizedFileURL.path
    var freeSpace = externalFreeSpace
    if file.storage == nil, file.nodes == nil, externalFreeSpace == nil {
      let copies = (BuiltInPolicies.named(file.replication) ?? .standard).copies
      freeSpace = { MountCapacity(ofDiskWith: path, copies: copies) }
    }
    let (isFailure, audited) = (adapter.makeLogFilter(), adapter.makeAuditFilter())
    let network = try ManagedNetwork.load(from: directory)
    try file.keyring(in: directory)
    // An encrypted managed cluster prints no server errors, because the errors can contain user data and the process's
    // output goes to an unencrypted file.
    let showsFailures = network == nil || file.key == nil
    encryptedDirectory = file.key == nil ? nil : directory
    // The servers need no externally reachable address if the cluster does not listen for other hosts or Regions. The
    // same holds for a managed Region that listens on a loopback address, because all Regions then share one machine.
    let isLocal = file.listeningHost.map { network != nil && file.host == nil && $0.hasPrefix("127.") } ?? true
    let settings = ServerSettings(
      file: file, folder: kind.folder(in: path), host: isLocal ? nil : file.serverHost(in: directory),
      network: network, freeSpace: freeSpace.map(storageLimit.applied),
      onLog: { instance, line in
        // This runs on the thread that reads the server's output, so a delay here can block the server.
        if let audit, let record = audited(instance, line) { audit.add(record) }
        if showsLog || showsFailures && isFailure(instance, line) { LineWriter.errors.add("\(instance)  \(line)") }
      })
    engine = try adapter.makeEngine(settings)
    self.kind = kind
    self.adapter = adapter
    cluster = file.identifier
    isOfHost = !isLocal
    self.network = network
    database = file.database
    listenNames = file.listenNames
    endpointHost = (listenNames.isEmpty ? nil : file.listen) ?? engine.options.host
    try ClusterFile.check(serverNames: file.serverNames ?? [])
    try engine.updateCertificates(of: cluster, names: file.knownServerNames + (network?.certificateNames ?? []))
  }

  /// The superuser's password.
  package func password() throws -> String {
    guard standbySource == nil else {
      throw ControlError("a standby cluster has the passwords of its source; use those")
    }
    let path = engine.passwordFile(of: cluster)
    guard let password = try engine.storedPassword(of: cluster) else {
      if Files.exists(Files.parent(of: path) + "/" + ServerSecrets.unknownMark) {
        throw ControlError(
          "the superuser's password was not given when this cluster was restored; write it into \(path) with mode 0600")
      }
      throw ControlError("cannot read \(path); run this command as the user that runs the cluster")
    }
    return password
  }
  /// Returns the shell command that connects the engine's client to an address.
  package func command(_ address: EngineAddress) -> String { adapter.command(self, address, connectionString: nil) }
  /// Runs the engine's integrity check on the server at an address, and returns the problems that it finds; blocks.
  package func integrityProblems(at address: EngineAddress) throws -> [String] {
    try adapter.integrityProblems(self, at: address)
  }

  /// The shell expression that yields the superuser's password.
  var passwordExpression: String {
    encryptedDirectory.map { "$(borealis secrets password \(ShellWord.quoted($0)))" }
      ?? "$(cat \(ShellWord.quoted(engine.passwordFile(of: cluster))))"
  }
  /// Returns whether a client can verify the host name in a server's certificate.
  ///
  /// An endpoint may route to a server on another machine. That server's certificate has the names of all machines but
  /// not all their IP addresses, so verification works only if the client connects by such a name.
  func verifiesHost(hasMachineNames: Bool = false) -> Bool { !isOfHost || hasMachineNames }
}

extension DatabaseServerEngine {
  /// The options that all server engines have.
  package var options: (superuser: String, host: String, parameters: [String: String]) {
    (serverOptions.superuser, serverOptions.host, parameters.current)
  }
}

extension EngineAddress {
  /// Parses `host:port`, as a status reports it.
  package init?(reported text: String?) {
    guard let text, let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]) else {
      return nil
    }
    self.init(host: String(text[..<colon]), port: port)
  }
}
