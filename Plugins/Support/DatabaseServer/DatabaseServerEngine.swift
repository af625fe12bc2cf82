import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisKeepalive
import BorealisSystem
import BorealisVolumeHost

/// A compute engine that runs an installed, unmodified database server on a mount of the volume.
///
/// The extensions of this protocol implement what all such engines share: directories, secrets, certificates,
/// addresses and mounts.
package protocol DatabaseServerEngine: SecretKeepingEngine, CopyQuietingEngine, KeepaliveSource {
  /// The directory in which each cluster has a subdirectory for its secrets and its instances.
  var directory: String { get }
  var serverOptions: any ServerOptions { get }
  var mounter: any FileSystemMounter { get }
  var directories: ServerDirectories { get }
  var parameters: LiveParameters { get }
  var liveNames: LiveNames { get }
  var access: LiveAccess { get }
  /// Returns the path of the file with the superuser's password.
  func passwordFile(of cluster: String) -> String
  /// Returns the path of the cluster's CA certificate.
  func authorityFile(of cluster: String) -> String
  /// Checks that a server starts with `parameters`, and throws `.refusedParameter` if it does not; blocks.
  func check(parameters: [String: String], of cluster: String) throws(ServerError)
  /// Returns a password, which is generated if `wanted` is nil, and the statement that gives it to the superuser.
  func passwordChange(to wanted: String?) throws(SQLError) -> (password: String, statement: String)
}

/// The options that all database servers have; the engines' own option types document them.
package protocol ServerOptions: Sendable {
  var superuser: String { get }
  var host: String { get }
  var ports: ClosedRange<UInt16>? { get }
  var hasAddressForEach: Bool { get }
  /// The port that instances use if each has its own IP address (`hasAddressForEach`).
  var standardPort: UInt16 { get }
  var addresses: [InstanceIdentifier: EngineAddress] { get }
  var domain: String { get }
  var serverNames: [String] { get }
  var freeSpace: (@Sendable () -> MountCapacity)? { get }
  var reserve: ByteCount { get }
  var serviceUser: String { get }
  /// Whether the user has chosen `serviceUser`.
  var hasServiceUser: Bool { get }
}

/// A server process whose parameters and certificate can change while it runs.
package protocol RunningServer: AnyObject, Sendable {
  var instance: InstanceIdentifier { get }
  var address: EngineAddress { get }
  var account: ServerAccount? { get }
  var certificates: ServerCertificates? { get }
  /// The user's parameters with which the server was started.
  var startParameters: [String: String] { get }
  /// The range of instance capacities from which the server's memory settings and connection limit were derived.
  var startBounds: ClosedRange<InstanceCapacity> { get }
  /// The version of the running program, such as `15.20`.
  var version: String { get }
  /// Returns the version with which the server would start now, or nil if none is installed; blocks.
  func installedVersion() -> String?
  var pid: Int32 { get }
  var isRunning: Bool { get }
  /// Applies `parameters` in place of `loaded`, and returns the names of those that need a restart; blocks.
  func reload(parameters: [String: String], after loaded: [String: String]) throws(ServerError) -> [String]
  /// The access rules with which the server was started.
  var startAccess: AccessRules { get }
  /// Replaces the access rules, which affects new connections; blocks.
  func apply(_ rules: AccessRules) throws(ServerError)
  /// Makes the server read its certificate again, without affecting open connections.
  func reloadCertificate() throws(ServerError)
}

extension DatabaseServerEngine {
  package func secrets(of cluster: String) -> ServerSecrets { ServerSecrets(in: "\(directory)/\(cluster)") }

  /// Mounts `files` in the directory of a server; `adapt` adds the options that depend on the engine.
  package func mount(
    _ files: VolumeFileSystem, of cluster: String, in directory: String, _ owners: OwnerMapping?, _ limit: GrowthLimit?,
    adapt: (inout MountOptions) -> Void
  ) throws(MountError) -> any MountedFileSystem {
    let path = directory + "/data-mount"
    if !SystemFiles.exists(path) || SystemFiles.names(in: path).isEmpty {
      // Creating the directory can fail if a killed process has left a mount there. The error is ignored, because the
      // mounter removes such a mount, and reports a directory that is still missing.
      try? SystemFiles.makeDirectory(path, mode: 0o755)
    }
    var options = MountOptions()
    options.source = "borealis:\(cluster)"
    options.allowsOtherUsers = owners != nil
    options.ownerMapping = owners
    // The server's crash recovery reads many pages concurrently, so several threads serve the mount. Many more would be
    // slower, because nearly every request would then have to wake a sleeping thread.
    options.threads = 8
    if let limit {
      options.capacity = serverOptions.freeSpace
      options.refusesGrowth = { limit.refusesGrowth }
      options.promised = limit.promised
      directories.writerFiles.withLock { $0[cluster] = DataFiles(files: files) }
    }
    adapt(&options)
    return try mounter.mount(files, at: path, options: options)
  }

  /// Calls `start` with the instance's address, and retries with another address if `isTaken` recognizes a port
  /// conflict.
  ///
  /// Another process can take a port between the search for a free one and the server's start. There is no retry if
  /// `serverOptions.addresses` fixes the instance's address.
  package func withAddress<T>(
    of cluster: String, _ instance: InstanceIdentifier, isTaken: (ServerError) -> Bool,
    start: (EngineAddress) throws -> T
  ) throws -> T {
    if let fixed = serverOptions.addresses[instance] { return try start(fixed) }
    var taken: [EngineAddress] = []
    while true {
      let address = try directories.address(of: cluster, instance, serverOptions, taken: taken)
      taken.append(address)
      do { return try start(address) } catch let error as ServerError {
        guard isTaken(error), taken.count < max(3, serverOptions.ports?.count ?? 0) else { throw error }
      }
    }
  }

  /// Throws if a new database would not fit, because its first flush would otherwise wait silently for free space.
  package func checkFreeSpace(of cluster: String, mebibytes needed: UInt64) throws(ServerError) {
    guard let free = serverOptions.freeSpace.map({ $0().free.value >> 20 }), free < needed else { return }
    throw ServerError(
      .notStarted, "the database of \(cluster)",
      "a new database needs \(needed) MiB per copy, but only \(free) MiB is available; "
        + "free up disk space, or choose another directory")
  }
  /// Refuses to create a database in `folder` if the volume already holds a database of another engine.
  package func checkVolume(_ files: VolumeFileSystem, of cluster: String, isFreeFor folder: FileName) throws {
    let others =
      [("main.db", "SQLite", "sqlite"), ("pgdata", "PostgreSQL", "postgresql")] + [
        ("mysql", "MySQL", "mysql"), ("mariadb", "MariaDB", "mariadb"),
      ]
    for (path, title, name) in others where path != folder.description {
      do throws(FileSystemError) {
        let other = try files.attributes(at: "/" + path)
        guard other.size > 0 || other.type == .directory else { continue }
      } catch {
        if error.code == .notFound { continue }
        throw error
      }
      throw ServerError(
        .unusableData, "the volume of \(cluster)",
        "contains a \(title) database (/\(path)); start this cluster with the \(name) engine")
    }
  }
}

extension EngineError {
  /// Translates the error that has kept a server from starting on `storage`.
  package init(_ error: any Error, starting instance: InstanceIdentifier, on storage: EngineStorage) {
    if case .writer(let volume) = storage, volume.isFenced {
      self.init(.fenced, instance, "another writer has opened the volume: \(error)")
      return
    }
    switch error {
    case let error as EngineError: self = error
    case let error as FileSystemError:
      let code: Code = error.volumeError == nil ? .unusableStorage : .volume
      self.init(code, instance, "could not access the volume's files: \(error)")
    case let error as ServerError:
      self.init(error.code == .unusableData ? .unusableStorage : .cannotStart, instance, "\(error)")
    default: self.init(.cannotStart, instance, "\(error)")
    }
  }
}
