import Borealis
import BorealisPostgreSQL
import BorealisSQLShell
import BorealisSystem

/// The description of a database engine.
package struct EngineKind: Sendable {
  /// The name in `cluster.json` and `--engine`, and of the servers' folder in the cluster directory.
  package let name: String
  /// The name in messages.
  package let title: String
  package let dialect: StatementReader.Dialect
  /// The port on which clients expect the engine, or nil if it runs inside the cluster's process.
  package var defaultPort: UInt16?
  /// The parameters that keep a restored copy from repeating the original's external actions, such as WAL archiving.
  package var copyParameters: [String: String] = [:]
  /// The name of the engine's own log, if the engine writes it to the volume in addition to the data pages.
  package var logName: String?
  /// The statement with which `borealis sql` undoes the session settings that the cluster makes on its connections.
  package var shellSetup: String?
  /// The engine's name in the RDS API.
  package var rdsName: String?
  /// The parameters that turn the audit of statements on; the first one tells whether it is on.
  var auditParameters: KeyValuePairs<String, String> = [:]

  /// Whether the instances are server processes, which have ports, parameters and secrets.
  package var isServer: Bool { defaultPort != nil }

  /// The engine of a cluster for which none is specified.
  package static let standard = EngineKind(name: "sqlite", title: "SQLite", dialect: .sqlite)
  package static let all = [
    standard,
    EngineKind(
      name: "postgresql", title: "PostgreSQL", dialect: .postgresql, defaultPort: 5432,
      copyParameters: ["archive_mode": "off", "max_logical_replication_workers": "0"], logName: "WAL",
      rdsName: "aurora-postgresql", auditParameters: ["pgaudit.log": "ddl,role,write"]),
    mySQLFamily(name: "mysql", title: "MySQL"),
    mySQLFamily(
      name: "mariadb", title: "MariaDB",
      audit: ["server_audit_logging": "ON", "server_audit_events": "QUERY_DDL,QUERY_DCL,QUERY_DML_NO_SELECT"]),
  ]
  private static func mySQLFamily(name: String, title: String, audit: KeyValuePairs<String, String> = [:])
    -> EngineKind
  {
    EngineKind(
      name: name, title: title, dialect: .mysql, defaultPort: 3306,
      copyParameters: ["event_scheduler": "OFF", "skip_replica_start": "ON"], logName: "redo and binary logs",
      shellSetup: "SET SESSION sql_mode = COALESCE(@borealis_login_mode, @@GLOBAL.sql_mode)",
      rdsName: "aurora-mysql", auditParameters: audit)
  }

  /// Removes `skip_replica_start=OFF`, with which a MySQL copy continues the replication of its original.
  ///
  /// A cluster that replaces a lost one must not inherit it, because the user may have stopped the replication after
  /// the restored time.
  package static func withoutLiveCopyParameter(_ parameters: [String: String]) -> [String: String] {
    parameters.filter { $0.key != "skip_replica_start" || ["on", "1", "true"].contains($0.value.lowercased()) }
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

  func auditsStatements(in file: ClusterFile) -> Bool {
    auditParameters.first.flatMap { file.parameters?[$0.key] }.map { !["off", "none"].contains($0.lowercased()) }
      == true
  }
  /// Turns the audit of statements on or off, which for a server changes its parameters; blocks.
  package func setStatementAudit(_ isOn: Bool, in file: inout ClusterFile) throws {
    if isOn { try file.require(.statementAudit) }
    file.auditSQL = isOn && !isServer ? true : nil
    var parameters = file.parameters ?? [:]
    defer { file.parameters = parameters.isEmpty ? nil : parameters }
    let wasOn = auditsStatements(in: file)
    for (name, value) in auditParameters { parameters[name] = isOn ? (wasOn ? parameters[name] : nil) ?? value : nil }
    let libraries = listed(parameters["shared_preload_libraries"] ?? "")
    guard isOn, dialect == .postgresql, !libraries.contains("pgaudit") else { return }
    // This check passes if any installed PostgreSQL version has pgaudit. If the cluster's own version lacks it, that is
    // detected later, when a server is started to test the changed parameters before they are saved.
    let bases = (try [PostgreSQLInstallation.find()] + PostgreSQLInstallation.all()).map {
      Files.parent(of: $0.directory)
    }
    let places = bases.flatMap { base in ["lib", "lib/postgresql", "lib64/pgsql"].map { "\(base)/\($0)/pgaudit.so" } }
    guard places.contains(where: Files.exists) else {
      throw ControlError("it needs pgaudit; install that, for example with `apt-get install postgresql-15-pgaudit`")
    }
    parameters["shared_preload_libraries"] = (libraries + ["pgaudit"]).joined(separator: ",")
  }

  /// Returns the path of the servers' folder in a cluster directory.
  package func folder(in directory: String) -> String { "\(directory)/\(name)" }
}

extension ClusterFile {
  /// The description of `engine`, or `.standard` if the name is unknown, in which case the cluster cannot start anyway.
  package var engineKind: EngineKind { (try? EngineKind.named(engine)) ?? .standard }

  /// Returns the path of the folder with the secrets and the instances of this cluster's servers.
  package func serverFolder(in directory: String) -> String { "\(engineKind.folder(in: directory))/\(identifier)" }
}
