import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisMachines
import BorealisMount
import BorealisPostgreSQL
import BorealisRouter
import BorealisSystem
import Foundation

/// The operations for running a cluster directory that are specific to PostgreSQL.
struct PostgreSQLAdapter: ServerAdapter {
  func makeEngine(_ settings: ServerSettings) throws -> any DatabaseServerEngine {
    var options = PostgreSQLOptions()
    options.hasAddressForEach = settings.hasAddressForEach
    options.encryptsLocally = settings.encryptsLocally
    options.host = settings.host ?? options.host
    options.superuser = settings.file.superuser ?? options.superuser
    if let ports = settings.ports { options.ports = ports }
    options.parameters = settings.file.engineParameters
    options.freeSpace = settings.freeSpace
    options.majorVersion = settings.file.initialVersion
    options.sortsAsAurora = settings.network?.sortsAsAurora == true
    options.onLog = settings.onLog
    options.isInDeployment = { [directory = Files.parent(of: settings.folder)] in BlueGreen.Record.exists(in: directory)
    }
    let engine: PostgreSQLEngine = try PostgreSQLEngine(at: settings.folder, mounter: FUSEMounter(), options: options)
    if let service = settings.network?.service { engine.setMachines(service.versionSites ?? []) }
    if let standby = settings.file.standbyOf {
      let source: StandbySource = try StandbySource(standby.connection, slot: standby.slot, isFromUser: false)
      engine.standby.withLock { $0 = StandbyMode(source) }
    }
    return engine
  }
  func makeLogFilter() -> @Sendable (InstanceIdentifier, String) -> Bool {
    let lastTries = Guarded<[String: Substring]>([:])
    return { instance, line in
      guard ["FATAL:", "PANIC:", "borealis WARNING:"].contains(where: { line.contains($0) }) else { return false }
      // A reader logs this error ten times a second while its writer is down, so repetitions are hidden.
      guard let text = line.range(of: "could not connect to the primary").map({ line[$0.lowerBound...] }) else {
        return true
      }
      return lastTries.withLock { $0.updateValue(text, forKey: "\(instance)") } != text
    }
  }

  func connectionString(_ server: ServerEngine, _ addresses: [EngineAddress], hasMachineNames: Bool) -> String {
    // In a multi-host cluster (`isOfHost`), clients must notice when a machine stops responding. With these options, a
    // connection attempt fails after 5 s, and an open connection after 15 s.
    let timeouts = " connect_timeout=5 keepalives_idle=10 keepalives_interval=5 tcp_user_timeout=15000"
    return server.libpqTarget(addresses, hasMachineNames: hasMachineNames) + (server.isOfHost ? timeouts : "")
  }
  func command(_ server: ServerEngine, _ address: EngineAddress, connectionString: String?) -> String {
    server.psql(address, connectionString: connectionString)
  }

  func integrityProblems(_ server: ServerEngine, at address: EngineAddress) throws -> [String] {
    let environment = [
      "PGHOST=\(address.host)", "PGPORT=\(address.port)", "PGUSER=\(server.engine.options.superuser)",
      "PGPASSWORD=\(try server.password())",
    ]
    let program = Program(
      path: try PostgreSQLInstallation.find().directory + "/pg_amcheck",
      arguments: ["--all", "--install-missing", "--heapallindexed"], environment: environment)
    do throws(SystemError) {
      _ = try ChildProcess.run(program, milliseconds: 8_640_000, failing: SystemError.self)
    } catch {
      return ["\(error)"]
    }
    return []
  }

  var longTransactionsQuery: String {
    """
    SELECT pid FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'
      AND pg_catalog.age(pg_catalog.now(), xact_start) OPERATOR(pg_catalog.>) '1 second'::pg_catalog.interval
    """
  }
  var overriddenParametersQuery: String? {
    "select lower(name) from pg_catalog.pg_settings where sourcefile like '%/postgresql.auto.conf' order by 1"
  }
  func checkData(allows parameters: [String: String], changed: [String], ask: (String) async -> [SQLRow]?) async throws
  {
    // This refuses limits, such as `max_replication_slots`, that are too low for the existing replication slots and
    // prepared transactions. If no writer answers, the check is skipped. That is safe, because a starting writer raises
    // such limits to what its data requires.
    guard changed.contains(where: DataRequirements.names.contains), let row = await ask(DataRequirements.query)?.first
    else { return }
    try DataRequirements(slots: row.get(0), logicalSlots: row.get(1), preparedTransactions: row.get(2))
      .check(parameters, changed: changed)
  }

  #if Router
    func refusalDialogue(_ server: ServerEngine, reason: String, isDenied: Bool) -> any RefusalDialogue {
      let files = server.engine.newestCertificate(of: server.cluster)
      let tls = files.flatMap { TLSStream(certificate: $0.certificate, key: $0.key, protocolName: "postgresql") }
      return PostgreSQLRefusal(message: reason, tls: tls, isDenied: isDenied)
    }
  #endif
}

// The connection strings and commands for a PostgreSQL cluster.
extension ServerEngine {
  /// Returns the libpq connection string for a list of addresses.
  package func libpqTarget(_ addresses: [EngineAddress], hasMachineNames: Bool = false) -> String {
    let hosts = addresses.map(\.host).joined(separator: ",")
    let all = addresses.map { "\($0.port)" }
    let ports = Set(all).count == 1 ? all[0] : all.joined(separator: ",")
    return "host=\(hosts) port=\(ports) user=\(engine.options.superuser) dbname=postgres "
      + "sslmode=\(verifiesHost(hasMachineNames: hasMachineNames) ? "verify-full" : "verify-ca") "
      + "sslrootcert=\(ConnectionTarget.quoted(engine.authorityFile(of: cluster)))"
  }
  /// Returns the shell command that runs psql with `connectionString`, or on `address` if that is nil.
  package func psql(_ address: EngineAddress, connectionString: String? = nil) -> String {
    let command: String = "psql \(ShellWord.quoted(connectionString ?? libpqTarget([address]), in: "\""))"
    // A standby cluster has the passwords of its source.
    return standbySource == nil ? "PGPASSWORD=\(passwordExpression) \(command)" : command
  }
}
