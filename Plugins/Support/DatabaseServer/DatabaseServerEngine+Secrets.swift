import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// The host names that are added to the servers' certificates at run time, beyond `ServerOptions.serverNames`.
package final class LiveNames: Sendable {
  fileprivate let names = Guarded<[String]>([])
  /// The inputs of the last successful `updateCertificates`, which does nothing while they stay the same.
  ///
  /// They include the current day, so that the certificates are checked for renewal daily.
  fileprivate let checked = Guarded<[String]>([])
  /// The process IDs of the servers that have a new certificate and have not read it yet.
  fileprivate let outdated = Guarded<Set<Int32>>([])

  package init() {}
}

// Certificates and passwords that change while the servers run. All calls block.
extension DatabaseServerEngine {
  /// Returns a server's certificate, which is issued again if its names or its authority have changed.
  package func certificates(
    of cluster: String, _ instance: InstanceIdentifier, at address: EngineAddress, _ account: ServerAccount?
  )
    throws(ServerError) -> ServerCertificates
  {
    let served = endpointNames(of: cluster) + ["\(instance).\(serverOptions.domain)"]
    // While a reader's server is being replaced, the old and the new one run at different addresses. Each then needs
    // its own certificate folder.
    let first = directories.home(cluster, instance) + "/certificates"
    let folders = parameters.servers.filter { $0.instance == instance }.compactMap { server in
      server.certificates.map { (isOwn: server.address == address, path: SystemFiles.parent(of: $0.certificate)) }
    }
    let folder = folders.first(where: \.isOwn)?.path ?? (folders.contains { $0.path == first } ? first + "-2" : first)
    return try directories.certificates(
      of: cluster, names: serverOptions.serverNames + liveNames.names.withLock { $0 } + [address.host] + served,
      in: folder, owner: account?.user)
  }

  /// Returns the DNS names of the writer endpoint, the reader endpoint and the custom endpoints.
  private func endpointNames(of cluster: String) -> [String] {
    [cluster, "\(cluster)-ro", "*.\(cluster)"].map { "\($0).\(serverOptions.domain)" }
  }
  /// Returns the names by which clients may know any server of a cluster.
  package func serverNames(of cluster: String) -> [String] {
    serverOptions.serverNames + liveNames.names.withLock { $0 } + endpointNames(of: cluster)
  }

  /// Sets the names in `LiveNames`, and reissues the certificates that are due for renewal or whose names or
  /// certificate authority (CA) have changed.
  ///
  /// Each server with a new certificate is made to reload it. Call this method periodically, because it also retries
  /// failed reloads. All running servers of this engine must belong to `cluster`.
  package func updateCertificates(of cluster: String, names: [String]) throws(ServerError) {
    let names = Set(names).sorted()
    liveNames.names.withLock { $0 = names }
    let servers = parameters.servers.filter { $0.certificates != nil }
    func inputs() -> [String] {
      let files =
        [authorityFile(of: cluster), directories.secrets(of: cluster) + "/ca.key"]
        + servers.compactMap { $0.certificates?.certificate }
      return files.map { "\(SystemFiles.version(of: $0).hashValue)" } + servers.map { "\($0.pid)" } + names
        + ["\(SystemClock.wallClock / 86_400_000_000_000)"]
    }
    let before = inputs()
    guard before != liveNames.checked.withLock({ $0 }) else { return }
    liveNames.outdated.withLock { $0.formIntersection(servers.map(\.pid)) }
    for server in servers {
      let old = server.certificates.flatMap { SystemFiles.version(of: $0.certificate) }
      let new = try certificates(of: cluster, server.instance, at: server.address, server.account)
      if SystemFiles.version(of: new.certificate) != old { liveNames.outdated.withLock { _ = $0.insert(server.pid) } }
    }
    for server in servers where liveNames.outdated.withLock({ $0.remove(server.pid) != nil }) {
      do { try server.reloadCertificate() } catch {
        liveNames.outdated.withLock { _ = $0.insert(server.pid) }
        throw error
      }
    }
    liveNames.checked.withLock { $0 = before }
  }

  /// Performs a step of replacing a cluster's CA: `start` adds a new one, `switch` signs with it, `finish` drops the
  /// old.
  package func rotateAuthority(_ step: String, of cluster: String) throws(ServerError) {
    try directories.rotateAuthority(step, of: cluster)
  }

  /// Returns the superuser's password, which is decrypted if necessary, or nil if it is not known.
  package func storedPassword(of cluster: String) throws(ServerError) -> String? {
    do {
      return try secrets(of: cluster).text(ServerSecrets.passwordName)?.split(separator: "\n").first.map(String.init)
    } catch {
      // If this process may not read the file, the password counts as unknown.
      if error.number == EACCES { return nil }
      throw ServerError(error)
    }
  }
  /// Stores a password that the database has accepted for the superuser; durable on return.
  package func store(password: String, of cluster: String) throws(SystemError) {
    try secrets(of: cluster).write(password: password)
    try directories.passwordIsSet(of: cluster)
    Files.removeAll(directories.secrets(of: cluster) + "/" + ServerSecrets.unknownMark)
  }
  /// Returns the newest certificate and its key from the `certificates` folders of a cluster's local instances; blocks.
  package func newestCertificate(of cluster: String) -> (certificate: String, key: String)? {
    let folders = SystemFiles.names(in: "\(directory)/\(cluster)").map { "\(directory)/\(cluster)/\($0)/certificates" }
    let aged = folders.compactMap { folder in
      SystemFiles.age(of: folder + "/server.crt").map { (folder: folder, age: $0) }
    }
    return aged.min { $0.age < $1.age }.map {
      ($0.folder + "/server.crt", directories.folder(of: cluster).plaintextPath(for: $0.folder + "/server.key"))
    }
  }
}
