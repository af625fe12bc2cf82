import BorealisSQLShell

/// The facts about a database engine that are known without its plugin.
package struct EngineKind: Sendable {
  /// The name in `cluster.json` and `--engine`, and of the servers' folder in the cluster directory.
  package let name: String
  /// The name in messages.
  package let title: String
  package let dialect: StatementReader.Dialect
  /// The port on which clients expect the engine, or nil if it runs inside the cluster's process.
  package var defaultPort: UInt16?
  /// The parameters that keep a copy of a cluster from acting on behalf of the original.
  package var copyParameters: [String: String] = [:]
  /// The name of the engine's own log, if the engine writes it to the volume in addition to the data pages.
  package var logName: String?
  /// The statement that gives a new connection of `borealis sql` the settings of an ordinary client.
  package var shellSetup: String?

  /// Whether the instances are server processes, which have ports, parameters and secrets.
  package var isServer: Bool { defaultPort != nil }

  /// The engine of a cluster for which none is specified.
  package static let standard = EngineKind(name: "sqlite", title: "SQLite", dialect: .sqlite)
  package static let all = [
    standard,
    EngineKind(
      name: "postgresql", title: "PostgreSQL", dialect: .postgresql, defaultPort: 5432,
      copyParameters: ["archive_mode": "off", "max_logical_replication_workers": "0"], logName: "WAL"),
    mySQLFamily(name: "mysql", title: "MySQL"),
    mySQLFamily(name: "mariadb", title: "MariaDB"),
  ]
  private static func mySQLFamily(name: String, title: String) -> EngineKind {
    EngineKind(
      name: name, title: title, dialect: .mysql, defaultPort: 3306,
      copyParameters: ["event_scheduler": "OFF", "skip_replica_start": "ON"], logName: "redo and binary logs",
      shellSetup: "SET SESSION sql_mode = @@GLOBAL.sql_mode")
  }

  /// The names of all engines, separated by commas.
  package static var names: String { all.map(\.name).joined(separator: ", ") }
  /// The titles of the server engines, as in "PostgreSQL, MySQL and MariaDB".
  package static var serverTitles: String {
    let titles = all.filter(\.isServer).map(\.title)
    return titles.dropLast().joined(separator: ", ") + " and " + (titles.last ?? "")
  }
  /// Returns the engine with a name, or throws an error that lists the valid names.
  package static func named(_ name: String) throws(ControlError) -> EngineKind {
    guard let kind = all.first(where: { $0.name == name }) else {
      throw ControlError("unknown engine '\(name)'; valid values are \(names)")
    }
    return kind
  }

  /// Returns the path of the servers' folder in a cluster directory.
  package func folder(in directory: String) -> String { "\(directory)/\(name)" }
}

extension ClusterFile {
  /// The description of `engine`; an unknown name, with which no cluster starts, yields the standard engine.
  package var engineKind: EngineKind { (try? EngineKind.named(engine)) ?? .standard }

  /// Returns the path of the folder with the secrets and the instances of this cluster's servers.
  package func serverFolder(in directory: String) -> String { "\(engineKind.folder(in: directory))/\(identifier)" }
}
