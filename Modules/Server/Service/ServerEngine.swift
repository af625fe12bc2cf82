import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMount
import BorealisPostgreSQL
import BorealisSystem
import Foundation

/// The engine of a cluster whose instances are servers.
package struct ServerEngine: Sendable {
  /// The ports of the database servers of a host or a Region, which firewall rules rely on.
  private static let serverPorts: ClosedRange<UInt16> = 7410...7441

  package let engine: PostgreSQLEngine
  /// The cluster's name.
  package let cluster: String
  /// Whether its endpoints lead to the servers of other machines, too.
  package let isOfHost: Bool

  /// Makes the engine that a cluster's file names; nil for SQLite, which needs none.
  ///
  /// - Parameters:
  ///   - showsLog: every line of the servers' logs is shown, not only what needs an eye.
  ///   - sharedRoom: tells the room of a volume that is not in the directory, where that is known.
  package init?(
    _ file: ClusterFile, in directory: String, showsLog: Bool = false,
    sharedRoom: (@Sendable () -> MountCapacity)? = nil
  ) throws {
    switch file.engine {
    case "sqlite": return nil
    case "postgresql":
      var options = PostgreSQLOptions()
      options.hasAddressForEach = file.listeningHost == nil
      if let host = file.serverHost(in: directory) { (options.host, options.encryptsLocally) = (host, true) }
      // No firewall stands between processes on the default loopback address, where many clusters may run.
      if options.host != "127.0.0.1" { options.ports = Self.serverPorts }
      options.parameters = file.engineParameters
      let lastTries = Guarded<[String: Substring]>([:])
      options.onLog = { instance, line in
        let isShown = ["FATAL:", "PANIC:", "borealis WARNING:"].contains { line.contains($0) }
        guard showsLog || isShown else { return }
        // A reader tries ten times a second to reach a writer that is gone.
        if !showsLog, let text = line.range(of: "could not connect to the primary").map({ line[$0.lowerBound...] }),
          lastTries.withLock({ $0.updateValue(text, forKey: "\(instance)") }) == text
        {
          return
        }
        // On the thread that empties the server's pipe.
        LineWriter.errors.add("\(instance)  \(line)")
      }
      let path = URL(fileURLWithPath: directory).standardizedFileURL.path
      let copies = (BuiltInPolicies.named(file.replication) ?? AuroraPolicy()).copies
      options.freeSpace = sharedRoom
      if file.storage == nil, file.nodes == nil {
        options.freeSpace = { MountCapacity(ofDiskWith: path, copies: copies) }
      }
      engine = try PostgreSQLEngine(at: path + "/postgresql", mounter: FUSEMounter(), options: options)
      (cluster, isOfHost) = (file.identifier, file.listeningHost != nil)
      try ClusterFile.check(serverNames: file.serverNames ?? [])
      try engine.updateCertificates(of: cluster, names: file.knownServerNames)
    default:
      throw ControlError("unknown engine '\(file.engine)'; valid values are sqlite, postgresql")
    }
  }
  /// What psql is told of an address.
  package func target(_ address: EngineAddress) -> String { target(hosts: address.host, ports: "\(address.port)") }
  /// Returns the connection string for comma-separated lists of hosts and ports.
  func target(hosts: String, ports: String, hasMachineNames: Bool = false) -> String {
    // Another machine's certificate has this machine's name, but not the address that stands for a loopback name.
    "host=\(hosts) port=\(ports) user=\(engine.options.superuser) dbname=postgres "
      + "sslmode=\(isOfHost && !hasMachineNames ? "verify-ca" : "verify-full") "
      + "sslrootcert=\(ConnectionTarget.quoted(engine.authorityFile(of: cluster)))"
  }
  /// The superuser's password.
  package func password() throws -> String {
    let path = engine.passwordFile(of: cluster)
    guard let text = try? String(contentsOfFile: path, encoding: .utf8), let line = text.split(separator: "\n").first
    else {
      if Files.exists(Files.parent(of: path) + "/" + ServerSecrets.unknownMark) {
        throw ControlError(
          "the superuser's password was not given when this cluster was restored; write it into \(path) with mode 0600")
      }
      throw ControlError("cannot read \(path); run this command as the user that runs the cluster")
    }
    return String(line)
  }
  /// How to connect with psql to an address, for a shell.
  package func psql(_ address: EngineAddress) -> String { psql(target: target(address)) }
  /// Returns the shell command that runs psql with a connection string.
  func psql(target: String) -> String {
    "PGPASSWORD=$(cat \(ShellWord.quoted(engine.passwordFile(of: cluster)))) psql \(ShellWord.quoted(target, in: "\""))"
  }
}
