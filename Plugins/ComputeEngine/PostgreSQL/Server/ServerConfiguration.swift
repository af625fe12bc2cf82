import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// All that a server needs to know; its data directory may be anywhere, a mount or not.
package struct ServerConfiguration: Sendable {
  /// What the server does.
  package enum Role: Hashable, Sendable {
    /// Reads and writes.
    case primary
    /// Replays what a primary writes: where that listens, and the file with its CA; nil: unencrypted.
    case standby(of: EngineAddress, authority: String?)
  }
  /// The instance's name.
  package var instance: InstanceIdentifier
  /// The data directory, made by `initialize`.
  package var dataDirectory: String
  /// The server's own directory, for what only this instance needs: its configuration and its socket.
  package var runDirectory: String
  /// Where it listens.
  package var address: EngineAddress
  /// The least and the most that it may use.
  package var bounds = InstanceClass.localSmall.capacity...InstanceClass.localSmall.capacity
  /// The control group and the memory budget, or nil for a server that belongs to no instance.
  var resources: InstanceResources?
  var features = EngineFeatures()
  /// What it does.
  package var role = Role.primary
  /// Whether its data directory is thrown away when it ends.
  package var isTransient = false
  /// The superuser's name.
  package var superuser = "postgres"
  /// The superuser's password.
  package var password: String
  /// As whom a standby streams from its primary; nil: as the superuser.
  package var streamingLogin: (user: String, password: String)?
  /// Who this server is to its primary.
  var login: (user: String, password: String) { streamingLogin ?? (superuser, password) }
  /// Certificates; nil: no TLS.
  package var certificates: ServerCertificates?
  /// Whether clients on this machine have to encrypt as others do.
  package var encryptsLocally = false
  var access = AccessRules()
  /// The cluster's folder, which decides where files with a secret in plaintext are kept.
  var secrets: SecretFolder?
  /// Parameters of the user.
  package var parameters: [String: String] = [:]
  /// The lowest values with which a server starts on its data directory; they override `parameters`.
  var requirements = DataRequirements()
  /// What one copy of its volume may take on the disks, from which follows how much log is kept; nil: not known.
  package var room: ByteCount?
  /// How often it says how far it is while it recovers, in milliseconds; from version 15 on.
  var progressMilliseconds = 10_000
  /// As whom it runs where this process is root's.
  package var serviceUser = "postgres"
  /// The cluster's identity, which takes the place of `serviceUser`.
  var account: ServerAccount?
  /// Reads a file of the data directory by its name there; default: by its path.
  ///
  /// For who serves the mount on which the directory is: a process that waits for itself cannot even be killed.
  package var readData: (@Sendable (String) -> String?)?
  /// Databases for the cluster's own connections, the first that lets in.
  var databases: @Sendable () -> [String] = { [PostgreSQLServer.ownDatabase, "template1"] }
  /// The threads that serve its data directory, where that is a mount.
  var mountThreads: @Sendable () -> [Int32] = { [] }
  /// Where servers are looked for.
  package var places = PostgreSQLInstallation.places
  /// Whether its data directory has tablespaces within itself (`LOCATION ''`).
  package var hasOwnTablespaces = false
  /// Called with every line of its log, on a thread of its own; must not block for long.
  package var onLog: @Sendable (String) -> Void = { _ in }
  /// Called with what its start waits for, where that takes long.
  package var onWait: @Sendable (String) -> Void = { _ in }

  /// A primary.
  package init(
    _ instance: InstanceIdentifier, dataDirectory: String, runDirectory: String, address: EngineAddress,
    password: String
  ) {
    self.instance = instance
    self.dataDirectory = dataDirectory
    self.runDirectory = runDirectory
    self.address = address
    self.password = password
  }
  func dataFile(_ name: String) -> String {
    (readData.map { $0(name) } ?? SystemFiles.text(of: dataDirectory + "/" + name)) ?? ""
  }
}
