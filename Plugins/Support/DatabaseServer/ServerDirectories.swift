import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Synchronization

/// Manages the local directories, secrets and listening addresses of database servers.
///
///     DIRECTORY/CLUSTER/secrets/                  superuser-password, cluster-password, ca.crt, ca.key, databases
///     DIRECTORY/CLUSTER/user-id                   the private user ID of the servers, for operators
///     DIRECTORY/CLUSTER/service-user              optional: an account that the operator has chosen instead
///     DIRECTORY/CLUSTER/INSTANCE/address          its listening address, which survives restarts
///     DIRECTORY/CLUSTER/INSTANCE/certificates/    its key and certificate
///     DIRECTORY/CLUSTER/INSTANCE/log              the log of its servers; log.1 is the previous one
///     DIRECTORY/CLUSTER/INSTANCE/0/data-mount/    the mount
///     DIRECTORY/CLUSTER/INSTANCE/0/server/        the server's configuration
///     DIRECTORY/CLUSTER/INSTANCE/0/socket/        its socket, which is in /tmp if this path is too long
///
/// A *run* is one server process of an instance, with its mount. Each run uses the first of the directories 0, 1, …
/// that is free, because the previous run may not have ended when the next one starts.
package final class ServerDirectories: Sendable {
  /// The files of each cluster's latest writer.
  package let writerFiles: Guarded<[String: DataFiles]> = Guarded([:])
  /// The clusters whose servers override the parameters, so that they do not act in place of their originals.
  let quietCopies: Guarded<Set<String>> = Guarded([])
  private let root: String
  /// The directories of current runs, and the directory `INSTANCE` of each instance that has run in this process.
  private let taken = Mutex<Set<String>>([])
  /// The operating-system user of each cluster's servers, for the clusters that have started a server in this process.
  private let accounts = Mutex<[String: ServerAccount]>([:])
  /// Serializes the creation of secrets.
  private let secretsLock = Mutex<Void>(())
  /// Serializes the choice of addresses.
  private let addressing = Mutex<Void>(())
  /// Serializes writes to logs, because two runs of an instance share one.
  private let logging = Mutex<Void>(())
  private let madePasswords = Atomic(0)
  private let leftovers: Leftovers

  /// The engine's hooks for removing what its servers leave behind when this process is killed.
  package struct Leftovers: Sendable {
    /// Kills the processes whose working directory is below an instance's directory.
    package var killProcesses: @Sendable (_ home: String) -> Void = { _ in }
    /// Removes a killed server's *external files*, such as its shared memory and its socket in /tmp.
    ///
    /// The argument is the directory of the server's configuration.
    package var removeFiles: @Sendable (_ directory: String) -> Void = { _ in }
    package init() {}
  }

  package init(_ root: String, leftovers: Leftovers) { (self.root, self.leftovers) = (root, leftovers) }

  package func secrets(of cluster: String) -> String { "\(root)/\(cluster)/secrets" }
  /// Returns the accessor for a cluster's directory, which encrypts secrets and logs if the cluster is encrypted.
  package func folder(of cluster: String) -> SecretFolder { SecretFolder("\(root)/\(cluster)") }
  /// Returns the path of the file that lists the instances of a managed cluster; the leading dot keeps its name apart
  /// from the directories of instances.
  package func topologyFile(of cluster: String) -> String { "\(root)/\(cluster)/.topology" }
  /// Replaces `topologyFile(of:)` atomically but without a sync, and returns whether that has succeeded.
  package func write(topology text: String, of cluster: String) -> Bool {
    let path = topologyFile(of: cluster)
    let descriptor = open(path + ".next", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0o644)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return fchmod(descriptor, 0o644) == 0 && pwrite(descriptor, text, text.utf8.count, 0) == text.utf8.count
      && rename(path + ".next", path) == 0
  }
  package func home(_ cluster: String, _ instance: InstanceIdentifier) -> String { "\(root)/\(cluster)/\(instance)" }

  /// Returns the operating-system user of a cluster's servers, or nil unless this process runs as root; blocks.
  package func account(
    of cluster: String, _ options: any ServerOptions, _ mounter: any FileSystemMounter
  ) throws(ServerError) -> ServerAccount? {
    try accounts.withLock { accounts throws(ServerError) in
      if let known = accounts[cluster] { return known }
      let directory = "\(root)/\(cluster)"
      guard let account = try ServerAccount.choose(for: directory, options, mounter) else { return nil }
      // The servers may have run as another user before, who must lose access to the keys and passwords of all
      // instances, including those that never start again.
      for home in SystemFiles.names(in: directory).map({ "\(directory)/\($0)" }) {
        let folders = ["certificates"] + SystemFiles.names(in: home).filter { Int($0) != nil }.map { $0 + "/server" }
        for folder in folders where SystemFiles.exists("\(home)/\(folder)") {
          try account.restrict("\(home)/\(folder)")
        }
      }
      accounts[cluster] = account
      return account
    }
  }

  /// Reserves a directory for a run of an instance.
  ///
  /// The first call for an instance also removes what an earlier, killed Borealis process has left in the instance's
  /// other run directories, and blocks meanwhile.
  package func claim(_ cluster: String, _ instance: InstanceIdentifier, _ mounter: any FileSystemMounter) -> String {
    let home = home(cluster, instance)
    return taken.withLock { taken in
      // A killed Borealis process may have left servers running. They are recognized by their working directory, which
      // is inside a mount, so they must be killed before the mounts are removed.
      if !taken.contains(where: { $0.hasPrefix(home + "/") }) { leftovers.killProcesses(home) }
      var number = 0
      while !taken.insert("\(home)/\(number)").inserted { number += 1 }
      if taken.insert(home).inserted {
        for other in SystemFiles.names(in: home).compactMap({ Int($0) }) where other != number {
          clean("\(home)/\(other)", mounter)
        }
      }
      return "\(home)/\(number)"
    }
  }
  /// Removes the mount and the external files that a killed process has left for a run directory.
  private func clean(_ path: String, _ mounter: any FileSystemMounter) {
    // An empty file system is mounted for a moment in order to remove a stale mount: the mounter first unmounts a mount
    // whose process has died, and fails if the mount is still served. After a failure the directory may still be in
    // use, so its files stay.
    guard let nothing = try? VolumeFileSystem.format(on: InMemoryPageSpace()),
      let mount = try? mounter.mount(nothing, at: path + "/data-mount", options: MountOptions())
    else { return }
    leftovers.removeFiles(path + "/server")
    mount.abort()
  }
  /// Releases the directory of a run that has ended.
  package func release(_ path: String) { _ = taken.withLock { $0.remove(path) } }

  /// The size in bytes at which a log is rotated.
  private static let logBytesMax = 16 << 20
  /// Adds a line to the log of an instance's servers.
  package func log(_ line: String, of cluster: String, _ instance: InstanceIdentifier) {
    logging.withLock { _ in
      folder(of: cluster).append(line, to: home(cluster, instance) + "/log", bytesMax: Self.logBytesMax)
    }
  }

  // MARK: Secrets

  /// Returns the superuser's password, and generates one if necessary.
  ///
  /// `isNew` is true while the database may not have that password; `passwordIsSet` ends this state. The text is empty
  /// if the caller must not set a password. That is the case if the database has a password that Borealis does not
  /// know, for example because it was restored without its secrets. It is also the case after a backtrack if
  /// `keptLogins` returns SQL statements, with which the writer restores the passwords from before the backtrack.
  package func password(of cluster: String) throws(ServerError) -> (text: String, isNew: Bool) {
    try secretsLock.withLock { _ throws(ServerError) in
      let path = secrets(of: cluster) + "/superuser-password"
      if let text = try readSecret(path, of: cluster) {
        return (try keptLogins(of: cluster) == nil ? text : "", SystemFiles.exists(unset(cluster)))
      }
      if SystemFiles.exists(secrets(of: cluster) + "/" + ServerSecrets.unknownMark) { return ("", true) }
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      // The marker is written before the password, so that after a crash in between, a new password is never mistaken
      // for one that the database already has.
      try SystemFiles.write("", to: unset(cluster), mode: 0o600)
      return (try makePassword(in: path, of: cluster), true)
    }
  }
  package static func randomPassword() -> String {
    let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789")
    // The password has 190 random bits, in letters and digits because they need no quoting.
    return String((0..<32).map { _ in letters[Int.random(in: letters.indices)] })
  }
  private func readSecret(_ path: String, of cluster: String) throws(ServerError) -> String? {
    do { return try folder(of: cluster).text(of: path)?.split(separator: "\n").first.map(String.init) } catch {
      throw ServerError(error)
    }
  }
  private func makePassword(in path: String, of cluster: String) throws(ServerError) -> String {
    let new = Self.randomPassword()
    do { try folder(of: cluster).write(new + "\n", to: path) } catch { throw ServerError(error) }
    return new
  }
  /// Returns the password of the database account with which the cluster itself logs in, and generates it if necessary.
  package func clusterPassword(of cluster: String) throws(ServerError) -> String {
    try secretsLock.withLock { _ throws(ServerError) in
      let path = secrets(of: cluster) + "/cluster-password"
      if let text = try readSecret(path, of: cluster) { return text }
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      // The writer notices that `clusterPasswordCount` has changed, and then sets the new password in the database.
      madePasswords.wrappingAdd(1, ordering: .relaxed)
      return try makePassword(in: path, of: cluster)
    }
  }
  /// The number of times that `clusterPassword` has generated a password.
  package var clusterPasswordCount: Int { madePasswords.load(ordering: .relaxed) }
  /// Records that the superuser's password has been set in the database; durable on return.
  package func passwordIsSet(of cluster: String) throws(SystemError) {
    try ServerSecrets(in: "\(root)/\(cluster)").write(nil, as: ServerSecrets.unsetMark)
  }
  /// Returns the path of the marker file that exists while the database's password may differ from the stored one.
  private func unset(_ cluster: String) -> String { secrets(of: cluster) + "/superuser-password-unset" }
  /// Returns a server's certificates, signed by the cluster's authority, which is created if necessary.
  package func certificates(
    of cluster: String, names: [String], in path: String, owner: ServiceUser?
  ) throws(ServerError) -> ServerCertificates {
    try secretsLock.withLock { _ throws(ServerError) in
      try SystemFiles.makeDirectory(secrets(of: cluster), mode: 0o711)
      _ = try ServerCertificates.makeAuthority(in: secrets(of: cluster), cluster: cluster)
      return try ServerCertificates.make(in: path, authority: secrets(of: cluster), names: names, owner: owner)
    }
  }
  /// Performs one step of the rotation of the cluster's certificate authority.
  package func rotateAuthority(_ step: String, of cluster: String) throws(ServerError) {
    try secretsLock.withLock { _ throws(ServerError) in
      try ServerCertificates.rotateAuthority(step, in: secrets(of: cluster), cluster: cluster)
    }
  }

  // MARK: Addresses

  /// Returns the address at which an instance listened before if that is free, or else another one.
  ///
  /// - Parameter taken: Addresses to which the server has just failed to bind.
  package func address(
    of cluster: String, _ instance: InstanceIdentifier, _ options: any ServerOptions, taken: [EngineAddress] = []
  ) throws(ServerError) -> EngineAddress {
    // Servers start in parallel, so the lock lets each one see the addresses of the others.
    try addressing.withLock { _ throws(ServerError) in try nextAddress(of: cluster, instance, options, taken) }
  }
  private func nextAddress(
    of cluster: String, _ instance: InstanceIdentifier, _ options: any ServerOptions, _ taken: [EngineAddress]
  ) throws(ServerError) -> EngineAddress {
    let path = home(cluster, instance) + "/address"
    let before = Self.address(in: path).flatMap { before in
      let isAllowed = before.host == options.host && options.ports?.contains(before.port) != false
      return isAllowed || options.hasAddressForEach && before.host.hasPrefix("127.") ? before : nil
    }
    if let before, !taken.contains(before), ListeningAddress.isFree(before.host, before.port) { return before }
    let own = options.hasAddressForEach ? ownAddress(cluster, port: options.standardPort, taken) : nil
    guard let new = own ?? freeAddress(cluster, options, taken) else {
      let range = options.ports.map { " from \($0.lowerBound) to \($0.upperBound)" } ?? ""
      throw ServerError(.notStarted, "instance \(instance)", "no free port\(range) is available on \(options.host)")
    }
    // If the options still allow the stored address, the new one is used for this run only, so that a temporary port
    // conflict does not change the instance's address permanently.
    if before == nil {
      try SystemFiles.makeDirectory(home(cluster, instance), mode: 0o711)
      try SystemFiles.write("\(new)\n", to: path, mode: 0o644)
    }
    return new
  }
  /// Returns a free port on `options.host`; within `options.ports`, it prefers one that is stored for no instance.
  private func freeAddress(_ cluster: String, _ options: any ServerOptions, _ taken: [EngineAddress]) -> EngineAddress?
  {
    guard let ports = options.ports else {
      return ListeningAddress.freePort(on: options.host).map { EngineAddress(host: options.host, port: $0) }
    }
    let others = knownAddresses(cluster)
    let free = ports.lazy.map { EngineAddress(host: options.host, port: $0) }
      .filter { !taken.contains($0) && ListeningAddress.isFree($0.host, $0.port) }
    return free.first { !others.contains($0) } ?? free.first
  }
  private func knownAddresses(_ cluster: String) -> [EngineAddress] {
    SystemFiles.names(in: "\(root)/\(cluster)").compactMap { Self.address(in: "\(root)/\(cluster)/\($0)/address") }
  }
  private static func address(in file: String) -> EngineAddress? {
    guard let line = SystemFiles.text(of: file)?.split(separator: "\n").first, let colon = line.lastIndex(of: ":"),
      let port = UInt16(line[line.index(after: colon)...])
    else { return nil }
    return EngineAddress(host: String(line[..<colon]), port: port)
  }
  /// Returns a loopback address on which `port` is free, or nil if there is none among the cluster's 64 addresses.
  private func ownAddress(_ cluster: String, port: UInt16, _ taken: [EngineAddress]) -> EngineAddress? {
    // The second and third bytes of the addresses come from an FNV-1a hash of the cluster's directory, so they are the
    // same at each start and usually differ between clusters.
    let hash = FNV.hash32("\(root)/\(cluster)")
    let network = "127.\(1 + hash % 254).\(hash >> 8 & 255)"
    let others = knownAddresses(cluster)
    let free = (1...64).lazy.map { EngineAddress(host: "\(network).\($0)", port: port) }
      .filter { !taken.contains($0) && ListeningAddress.isFree($0.host, $0.port) }
    // An address that is stored for a stopped or removed instance is used only if no other address is free.
    return free.first { !others.contains($0) } ?? free.first
  }
}
