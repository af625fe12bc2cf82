import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import Foundation

/// The client programs of a server engine, which `borealis sql` uses for prompts, scripts and dumps.
protocol DatabaseClient {
  var target: ClientTarget { get }
  /// Runs `sql`; if it is empty, runs the script on standard input or an interactive prompt.
  ///
  /// - Returns: Whether it succeeded, or nil if the caller should use the built-in `SQLShell` instead.
  func run(_ sql: [String]) throws -> Bool?
  /// Writes the database, or one table, as SQL to standard output.
  func dump(_ table: String?, hasData: Bool) throws
}

/// An endpoint of a running cluster, and the options with which a client connects to it.
struct ClientTarget {
  let engine: ServerEngine
  let address: EngineAddress
  let directory: String
  let endpoint: String
  /// The database to connect to, or nil for the default one.
  var database: String?
  var format: ResultFormat = .table
  /// Whether the directory stands in for a cluster that a service runs on its machines.
  ///
  /// `address` is then that of an instance, because only the service's clients can use the endpoints.
  let isTunneled: Bool

  /// Returns nil if the endpoint has no address, or if the engine is not a server engine.
  init?(_ file: ClusterFile, in directory: String, endpoint: String) throws {
    var status: ClusterStatus?
    let control: ControlClient = try ControlClient(directory: directory)
    isTunneled = control.isTunneled
    var name: String = endpoint == "writer" ? "cluster" : endpoint
    // This request also makes the service copy the cluster's password and certificate to the directory.
    if isTunneled { name = try control.ask(ControlRequest("connect", ["endpoint": endpoint])) }
    try control.ask(ControlRequest("status")) { reply in
      if case .status(let found) = reply { status = found }
    }
    let text: String? =
      status?.endpoints.first { !control.isTunneled && $0.name == name }?.address
      ?? status?.instances.first { $0.identifier == name }?.address
    guard let address = EngineAddress(reported: text), let engine = try ServerEngine(file, in: directory) else {
      return nil
    }
    (self.engine, self.address, self.directory, self.endpoint) = (engine, address, directory, endpoint)
  }

  /// The shell command that connects to the same address.
  var line: String { engine.command(address) }
  /// The client programs for the engine's dialect.
  var client: (any DatabaseClient)? {
    switch engine.kind.dialect {
    case .postgresql: return PSQL(target: self)
    #if MySQL
      case .mysql: return MySQLClient(target: self)
    #endif
    default: return nil
    }
  }
}
