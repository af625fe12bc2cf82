import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

extension PostgreSQLServer: RunningServer {
  package var instance: InstanceIdentifier { configuration.instance }
  package var address: EngineAddress { configuration.address }
  package var account: ServerAccount? { configuration.account }
  package var certificates: ServerCertificates? { configuration.certificates }
  package var startParameters: [String: String] { configuration.parameters }
  package var startBounds: ClosedRange<InstanceCapacity> { configuration.bounds }
  package var version: String { installation.fullVersion }

  package func installedVersion() -> String? {
    try? PostgreSQLInstallation.find(version: installation.version, in: configuration.places).fullVersion
  }
  /// Ends the session of the client whose address is `host:port`; blocks.
  func endSession(ofClient address: String) throws(SQLError) {
    let session = try PQSession(ownTarget(for: .role))
    defer { session.close() }
    let statement = """
      select pg_terminate_backend(pid) from pg_stat_get_activity(null)
      where host(client_addr) || ':' || client_port::text = $1
      """
    _ = try session.query(statement, parameters: [.text(address)])
  }
  package func reload(parameters: [String: String], after loaded: [String: String]) throws(ServerError) -> [String] {
    func table(_ user: [String: String]) throws(ServerError) -> [ServerParameter] {
      configuration.requirements.raise(
        try ServerParameter.table(settings, user: installation.supported(among: user, in: configuration.places)))
    }
    let (old, new) = (try table(configuration.parameters), try table(parameters))
    var fixed = Set((old + new).filter { $0.place == .commandLine }.map(\.name))
    do throws(SQLError) {
      let session = try PQSession(ownTarget(for: .role))
      defer { session.close() }
      for row in try session.query("select lower(name) from pg_settings where context = 'postmaster'", parameters: []) {
        fixed.insert(try row.get(0, as: String.self))
      }
    } catch {
      throw ServerError(
        .program, "server of \(configuration.instance)", "could not be asked for its parameters: \(error)")
    }
    try reload(new)
    return fixed.sorted().filter { name in
      old.first { $0.name == name }?.value != new.first { $0.name == name }?.value
    }
  }
}
