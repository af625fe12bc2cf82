import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

extension SourceSettings {
  /// Selects the name, the session's value, the default, the unit, the context, the type, and who has set the value.
  private static let parameterQuery: String = """
    SELECT lower(name), setting, CASE WHEN source IN ('default', 'override') THEN setting ELSE boot_val END, unit,
      context, vartype, source FROM pg_settings
    """
  /// Only the files show the parameters that no loaded library defines, such as those of an application.
  private static let customQuery: String = """
    SELECT lower(name), setting, '', '', '', 'string', 'configuration file' FROM pg_file_settings
    WHERE applied AND name LIKE '%.%' AND lower(name) NOT IN (SELECT lower(name) FROM pg_settings)
    """
  static let mayReadFiles: String = """
    SELECT has_table_privilege('pg_file_settings', 'SELECT')
      AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')
    """
  static func slotQuery(of source: StandbySource) -> String {
    "SELECT slot_name FROM pg_replication_slots WHERE NOT temporary AND slot_name <> '\(source.slot ?? "")' ORDER BY 1"
  }

  /// Asks the source; blocks.
  init(of source: StandbySource, on session: SourceSession) throws(SQLError) {
    // A connection for physical replication is the only one that gets no settings of its role or of a database.
    let shown: [[String]] = try SourceSession(source, session.host, isReplication: true).rows("SHOW ALL")
    var described: [[String]] = try session.rows(Self.parameterQuery)
    if try session.texts(Self.mayReadFiles) == ["t"] { described += try session.rows(Self.customQuery) }
    self.init(described: described, serverWide: Dictionary(shown.map { ($0[0].lowercased(), $0[1]) }) { $1 })
    slots = try session.texts(Self.slotQuery(of: source))
    database = try session.texts("SELECT oid FROM pg_database WHERE datname = current_database()").joined()
    orders = try SortOrder.sample(SortOrder.ofDatabases) { sql throws(SQLError) in try session.rows(sql) }
  }
  /// Combines the rows of `parameterQuery` with the values that are independent of the session.
  init(described: [[String]], serverWide: [String: String]) {
    for row in described.sorted(by: { $0[0] < $1[0] }) {
      let (name, isSet): (String, Bool) = (row[0], ["configuration file", "command line"].contains(row[6]))
      // The replication connection lacks the parameters of the libraries that only sessions load.
      guard var value = serverWide[name] ?? (isSet ? row[1] : nil) else { continue }
      if name.contains("."), value != row[2], row[5] == "string", Self.mayBeSecret(name, value) {
        value = Parameter.withheld
      }
      let parameter: Parameter = Parameter(
        name: name, value: Self.field(value), standard: Self.field(row[2]), unit: row[3], context: row[4], type: row[5])
      switch parameter.kind {
      case .session: continue
      case .machine: if isSet, row[1] != row[2] { machineNames.append(name) }
      case .behavior, .tuning, .limit, .library: parameters.append(parameter)
      }
    }
  }
  private static func mayBeSecret(_ name: String, _ value: String) -> Bool {
    let text: String = name + " " + value.lowercased()
    return ["://", "command", "conn", "credential", "key", "pass", "salt", "secret", "token"].contains {
      text.contains($0)
    }
  }
}

/// Keeps the volume's `SourceSettings` current, and gives the adopted values to the standby's server; all calls block.
struct SourceSettingsWatch {
  /// The number of calls of `update` after which a failed attempt is repeated.
  private static let retryCalls: Int = 10

  /// What the source has answered before its settings were last read.
  private var seen: [[String]] = []
  /// What it has answered before the last attempt that has failed.
  private var failed: [[String]] = []
  private var callsUntilRetry: Int = 0

  /// Reads the settings if they may have changed, and returns whether the server must restart with a higher limit.
  ///
  /// A source whose settings cannot be read is still followed, and the promotion then says that they may be outdated.
  mutating func update(
    from source: StandbySource, on session: SourceSession, _ server: PostgreSQLServer, _ files: VolumeFileSystem
  ) throws -> Bool {
    // A new session of another server, or of one that has restarted, has another load time.
    let state: [[String]] = try session.rows(
      """
      SELECT pg_conf_load_time(), pg_has_role('pg_read_all_settings', 'USAGE'),
        ARRAY(\(SourceSettings.slotQuery(of: source)))
      """)
    callsUntilRetry -= 1
    guard state != seen, state != failed || callsUntilRetry <= 0 else { return false }
    let stored: SourceSettings? = try SourceSettings.read(from: files)
    var settings: SourceSettings?
    do throws(SQLError) { settings = try SourceSettings(of: source, on: session) } catch {
      (seen, failed, callsUntilRetry, settings) = ([], state, Self.retryCalls, stored)
      settings?.isStale = true
      server.configuration.onLog(
        "[\(getpid())] borealis WARNING:  the source's parameters could not be read: \(error.message)")
    }
    // The files of a server that has ended may already belong to the next one.
    guard let settings, server.isRunning else { return false }
    if settings != stored { try settings.write(to: files) }
    let adopted: AdoptedParameters = AdoptedParameters(settings)
    try server.adopt(adopted)
    if !settings.isStale { seen = state }
    let (name, needed): (String, Int) = adopted.originsForReplay(version: server.installation.version)
    return needed > server.settings.minima[name] ?? 0
  }
}
