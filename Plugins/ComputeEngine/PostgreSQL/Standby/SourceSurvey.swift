import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// Compares a source with a temporary server on this machine, before anything is copied; all calls block.
package struct SourceSurvey {
  package struct Outcome: Sendable {
    package let version: Int
    /// The superuser that `initdb` has created.
    package let superuser: String
    /// The version of glibc on which the order of the indexes depends, if there is one.
    let collationVersion: String?
    /// Sentences about what will differ from the source.
    package let notes: [String]
  }
  /// The properties in which two servers must agree to share files.
  private static let buildQuery: String = """
    SELECT concat_ws(', ', replace(substring(version() FROM ' on ([^-, ]+)'), 'amd64', 'x86_64'),
      CASE WHEN version() ~* 'linux' THEN 'Linux' ELSE 'not Linux' END, 'alignment ' || max_data_alignment,
      'blocks of ' || database_block_size, 'files of ' || blocks_per_segment || ' blocks',
      'WAL pages of ' || wal_block_size, 'WAL segments of ' || bytes_per_wal_segment / 1048576 || ' MB',
      'names of ' || max_identifier_length, max_index_columns || ' index columns') FROM pg_control_init()
    """
  /// Selects the provider, the locale and ICU's version, through JSON because the columns depend on the version.
  private static func databaseLocales(version: Int) -> String {
    let icu: String = """
      UNION SELECT 'i', coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale'),
        pg_database_collation_actual_version(oid) FROM pg_database d WHERE datlocprovider = 'i'
      """
    return "SELECT 'c', unnest(ARRAY[datcollate, datctype])::text, '' FROM pg_database " + (version >= 15 ? icu : "")
  }
  private static let usedLocales: String = """
    SELECT DISTINCT collprovider,
      coalesce(to_jsonb(c)->>'colllocale', to_jsonb(c)->>'colliculocale', collcollate::text),
      CASE WHEN collprovider = 'i' THEN pg_collation_actual_version(oid) END
    FROM pg_collation c WHERE collprovider IN ('c', 'i')
      AND oid IN (SELECT attcollation FROM pg_attribute UNION SELECT unnest(indcollation::oid[]) FROM pg_index)
    """
  private static let libraries: String = "SELECT DISTINCT probin FROM pg_proc WHERE prolang = 13 AND probin IS NOT NULL"
  /// The parameters on which applications or extensions usually depend.
  private static let parameterQuery: String = """
    SELECT name || '=' || setting FROM pg_settings WHERE setting IS DISTINCT FROM boot_val AND name IN ('TimeZone',
      'IntervalStyle', 'default_transaction_isolation', 'max_connections', 'max_locks_per_transaction',
      'max_prepared_transactions', 'shared_preload_libraries', 'standard_conforming_strings', 'wal_level', 'work_mem')
    """
  static let hasMD5Password: String = "rolcanlogin AND starts_with(rolpassword, 'md5')"
  private static let catalogTimeout: Duration = .seconds(300)

  private let source: StandbySource
  private let session: SourceSession
  private let local: AdminClient
  var obstacles: [String] = []
  var notes: [String] = []
  var locales: Set<[String]> = []

  /// Throws if the source cannot be followed.
  package static func run(_ source: StandbySource) throws -> Outcome {
    let subject: String = "the source \(source.title) cannot be followed"
    do {
      let session: SourceSession = try SourceSession.connect(to: source)
      try SourceSession(source, session.host, isReplication: true).rows("IDENTIFY_SYSTEM")
      let work: String = ServerFiles.temporaryPath()
      defer { SystemFiles.removeAll(work) }
      let server: PostgreSQLServer = try startServer(version: session.version, in: work)
      defer { server.stop() }
      var survey: SourceSurvey = SourceSurvey(
        source: source, session: session, local: AdminClient(server.ownTarget(for: .role)))
      let outcome: Outcome = try survey.examine()
      guard survey.obstacles.isEmpty else {
        throw ServerError(
          .unusableData, subject, "nothing was copied" + survey.obstacles.map { "\n  - " + $0 }.joined())
      }
      return outcome
    } catch let error as SQLError {
      throw ServerError(
        .notStarted, subject,
        "\(error.message); check the URI and the password. Its user needs the attribute REPLICATION, and pg_hba.conf "
          + "must admit it both for replication and to the database of the URI")
    }
  }
  private static func startServer(version: Int, in work: String) throws(ServerError) -> PostgreSQLServer {
    guard PostgreSQLInstallation.versions.contains(version) else {
      throw ServerError(
        .notInstalled, "the source", "has the unsupported version \(version); use `borealis cutover` or a dump")
    }
    let places: [String] = [try PostgreSQLInstallation.find(version: version).directory]
    guard mkdir(work, 0o711) == 0, chmod(work, 0o711) == 0 else {
      throw ServerError(.file, work, "could not create the directory: \(SystemFiles.reason())")
    }
    let password: String = ServerDirectories.randomPassword()
    try PostgreSQLServer.initialize(
      at: work + "/data", password: password, workDirectory: work + "/initdb", places: places)
    var configuration: ServerConfiguration = ServerConfiguration(
      "survey", dataDirectory: work + "/data", runDirectory: work, address: EngineAddress(host: "", port: 5432),
      password: password)
    configuration.places = places
    return try PostgreSQLServer(configuration)
  }

  private mutating func examine() throws -> Outcome {
    let (theirs, ours): (String, String) = try (
      session.texts(Self.buildQuery).joined(), local.texts(Self.buildQuery).joined()
    )
    if theirs != ours {
      obstacles.append("its server (\(theirs)) differs from this machine's (\(ours)); use `borealis cutover`")
    }
    if let required = try MinorVersion(session.texts("SHOW server_version").joined())?.floor,
      let reason = try MinorVersion(local.texts("SHOW server_version").joined())?.obstacle(required: required)
    {
      obstacles.append(reason + " on this machine")
    }
    if try StandbySource.isSelected(by: session.texts("SHOW synchronous_standby_names").joined()) {
      obstacles.append(StandbySource.synchronousProblem)
    }
    obstacles += try session.texts(
      """
      SELECT format('it has the tablespace %I; move its contents to pg_default, and drop it', spcname)
      FROM pg_tablespace WHERE oid >= 16384
      UNION ALL SELECT format('its first superuser %I cannot log in, which the cluster needs; allow that', rolname)
      FROM pg_roles WHERE oid = 10 AND NOT (rolcanlogin AND rolsuper)
      UNION ALL SELECT format('the slot %I is logical or in use; choose another name', slot_name)
      FROM pg_replication_slots WHERE slot_name = '\(source.slot ?? "")' AND (active OR slot_type = 'logical')
      """)
    locales = Set(try session.rows(Self.databaseLocales(version: session.version)))
    try examineDatabases()
    let collationVersion: String? = try compareLocales()
    let superuser: String = try session.texts("SELECT rolname FROM pg_roles WHERE oid = 10").joined()
    try describeDifferences(superuser: superuser)
    return Outcome(version: session.version, superuser: superuser, collationVersion: collationVersion, notes: notes)
  }

  private mutating func examineDatabases() throws(SQLError) {
    var (libraries, unlogged, unread): (Set<String>, [String], [String]) = ([], [], [])
    for name in try session.texts(
      "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1")
    {
      let database: SourceSession
      do { database = try SourceSession(source, session.host, database: name) } catch {
        guard error.isAnswer else { throw error }
        unread.append(name)
        continue
      }
      locales.formUnion(try database.rows(Self.usedLocales, timeout: Self.catalogTimeout))
      libraries.formUnion(try database.texts(Self.libraries, timeout: Self.catalogTimeout))
      let tables: String = "SELECT oid::regclass FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'"
      unlogged += try database.texts(tables, timeout: Self.catalogTimeout).map { "\(name).\($0)" }
    }
    let folder: String = try local.texts("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'").joined()
    for library in libraries.sorted() where !PostgreSQLInstallation.hasLibrary(library, in: folder) {
      obstacles.append(
        "it uses the library \(library), which is not in \(folder); install its extension on this machine")
    }
    note("These databases refuse the user, so their libraries, collations and tables were not checked", unread)
    note(
      "These unlogged tables cannot be read on a standby, and will be empty in clones and after a promotion", unlogged)
  }

  /// Returns the version of glibc if the order of any text depends on it.
  private mutating func compareLocales() throws -> String? {
    var usesGlibc: Bool = false
    for (index, row) in locales.sorted(by: { $0.lexicographicallyPrecedes($1) }).enumerated() {
      let (isICU, locale): (Bool, String) = (row[0] == "i", row[1])
      guard isICU || !["c", "posix", "c.utf-8", "c.utf8"].contains(locale.lowercased()) else { continue }
      usesGlibc = usesGlibc || !isICU
      do throws(SQLError) {
        guard isICU else {
          try local.run("SELECT set_config('lc_time', $1, true)", locale)
          continue
        }
        try local.run("CREATE COLLATION public.c\(index) (provider = icu, locale = \(AdminClient.literal(locale)))")
        let ours: String = try local.texts("SELECT collversion FROM pg_collation WHERE collname = 'c\(index)'").joined()
        if ours != row[2] { obstacles.append(Self.mismatch("the ICU locale \(locale)", theirs: row[2], ours: ours)) }
      } catch {
        guard error.isAnswer else { throw error }
        obstacles.append("it uses the locale \(locale), which this machine lacks (\(error.message)); install it")
      }
    }
    guard usesGlibc else { return nil }
    let ofDatabases: String =
      "UNION SELECT pg_database_collation_actual_version(oid) FROM pg_database WHERE datlocprovider = 'c'"
    let query: String = """
      SELECT max(version) FROM (SELECT pg_collation_actual_version(oid) FROM pg_collation WHERE collprovider = 'c'
        \(session.version >= 15 ? ofDatabases : "")) versions (version)
      """
    let (theirs, ours): (String, String?) = try (session.texts(query).joined(), Collation.installedVersion())
    if theirs != ours {
      obstacles.append(ours.map { Self.mismatch("glibc", theirs: theirs, ours: $0) } ?? Collation.missingLocale)
    }
    return ours
  }
  private static func mismatch(_ subject: String, theirs: String, ours: String) -> String {
    "it sorts with \(subject) of \(theirs.isEmpty ? "an unknown version" : "version " + theirs), and this machine with "
      + "\(ours), so indexes could return wrong rows; use a machine with the same operating system, or `borealis cutover`"
  }

  private mutating func describeDifferences(superuser: String) throws(SQLError) {
    if let slot = source.slot {
      notes.append(
        "The slot \(slot) makes the source keep its WAL while this cluster is stopped or behind, which can fill the "
          + "source's disk. Limit that with max_slot_wal_keep_size, and drop the slot when you remove this cluster.")
    } else {
      let size: String = try session.texts("SHOW wal_keep_size").joined()
      notes.append(
        "Without a slot, a new copy is needed if the standby falls behind by more than the source's wal_keep_size (\(size))."
      )
    }
    if try session.texts("SELECT has_table_privilege('pg_authid', 'SELECT')") == ["t"] {
      let names: [String] = try session.texts("SELECT rolname FROM pg_authid WHERE \(Self.hasMD5Password)")
      if !names.isEmpty { notes.append(Self.note(onMD5Roles: names) + ".") }
    } else {
      notes.append(
        "Roles with MD5 passwords cannot log in. The user cannot list them, so an event names them after the copy.")
    }
    let slots: String = "FROM pg_replication_slots WHERE NOT temporary AND slot_name <> '\(source.slot ?? "")'"
    note("These replication slots are not copied", try session.texts("SELECT slot_name \(slots)"))
    note("These subscriptions are disabled in clones", try session.texts("SELECT subname FROM pg_subscription"))
    note(
      "No parameter is copied, so set those that you need with `borealis parameters`",
      try session.texts(Self.parameterQuery))
    if try session.texts("SHOW data_checksums") == ["on"] {
      notes.append("Data checksums are turned off in clones and at the promotion, because the volume has its own.")
    }
    notes.append(
      "The superuser \(superuser) gets a new password in clones and at the promotion. Other passwords are kept.")
  }
  private mutating func note(_ text: String, _ names: [String]) {
    if !names.isEmpty { notes.append("\(text): \(Self.list(names)).") }
  }
  static func note(onMD5Roles names: [String]) -> String {
    "These roles have MD5 passwords, and cannot log in until the source gives them SCRAM passwords: \(list(names))"
  }
  private static func list(_ names: [String]) -> String {
    names.sorted().prefix(20).joined(separator: ", ") + (names.count > 20 ? " and \(names.count - 20) more" : "")
  }
}
