import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// The names that the servers' certificates have in addition to those of the options, which can change at run time.
final class LiveNames: Sendable {
  fileprivate let names = Guarded<[String]>([])
  /// Everything that the certificates depended on when they were last brought up to date.
  fileprivate let checked = Guarded<[String]>([])
}

// Certificates and passwords that change while the servers run. All calls block.
extension PostgreSQLEngine {
  /// Returns a server's certificate, which is issued again if its names or its authority have changed.
  func certificates(
    of cluster: String, _ instance: InstanceIdentifier, at address: EngineAddress, _ account: ServerAccount?
  )
    throws(PostgreSQLError) -> ServerCertificates
  {
    // The name server answers for the two endpoints, custom endpoints, and the instance.
    let served = [cluster, "\(cluster)-ro", "*.\(cluster)", instance.name].map { "\($0).\(options.domain)" }
    return try directories.certificates(
      of: cluster, names: options.serverNames + liveNames.names.withLock { $0 } + [address.host] + served,
      in: directories.home(cluster, instance) + "/certificates", owner: account?.user)
  }

  /// Sets the additional names, and gives running servers a new certificate if theirs is old or no longer fits.
  ///
  /// Call it repeatedly, with the servers of one cluster only.
  package func updateCertificates(of cluster: String, names: [String]) throws(PostgreSQLError) {
    let names = Set(names).sorted()
    liveNames.names.withLock { $0 = names }
    let servers = parameters.servers.filter { $0.configuration.certificates != nil }
    func inputs() -> [String] {
      let files =
        [authorityFile(of: cluster), directories.secrets(of: cluster) + "/ca.key"]
        + servers.compactMap { $0.configuration.certificates?.certificate }
      return files.map { "\(SystemFiles.version(of: $0).hashValue)" } + servers.map { "\($0.pid)" } + names
        + ["\(SystemClock.wallClock / 86_400_000_000_000)"]
    }
    let before = inputs()
    guard before != liveNames.checked.withLock({ $0 }) else { return }
    for server in servers {
      let own = server.configuration
      let old = own.certificates.flatMap { SystemFiles.version(of: $0.certificate) }
      let new = try certificates(of: cluster, own.instance, at: own.address, own.account)
      if SystemFiles.version(of: new.certificate) != old { server.reloadCertificate() }
    }
    liveNames.checked.withLock { $0 = before }
  }

  /// Takes the step `start`, `switch` or `finish` of replacing a cluster's certificate authority.
  package func rotateAuthority(_ step: String, of cluster: String) throws(PostgreSQLError) {
    try directories.rotateAuthority(step, of: cluster)
  }

  /// Returns a password, which is generated if `wanted` is nil, and the statement that gives it to the superuser.
  ///
  /// The statement contains only a SCRAM verifier, so that the password appears in no log.
  package func passwordChange(to wanted: String?) throws(SQLError) -> (password: String, statement: String) {
    guard let server = parameters.servers.first else {
      throw SQLError(.engine, "no server is running in this directory; `borealis status` shows why")
    }
    let (password, name) = (wanted ?? EngineDirectories.randomPassword(), options.superuser)
    let session = try PQSession(server.ownTarget(for: .role))
    defer { session.close() }
    let verifier = try session.verifier(of: password, for: name)
    return (password, "ALTER ROLE \"\(name.replacing("\"", with: "\"\""))\" PASSWORD '\(verifier)'")
  }
  /// Stores a password that the database has accepted for the superuser; durable on return.
  package func store(password: String, of cluster: String) throws(SystemError) {
    try secrets(of: cluster).write(password: password)
    directories.passwordIsSet(of: cluster)
    Files.removeAll(directories.secrets(of: cluster) + "/" + ServerSecrets.unknownMark)
  }
}
