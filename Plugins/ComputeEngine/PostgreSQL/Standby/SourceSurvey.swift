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
    let settings: SourceSettings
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
  /// Selects the ICU locales and their versions, through JSON because the columns depend on the version.
  private static let icuOfDatabases: String = """
    SELECT coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale'), pg_database_collation_actual_version(oid)
    FROM pg_database d WHERE datlocprovider = 'i'
    """
  private static let icuOfCollations: String = """
    SELECT coalesce(to_jsonb(c)->>'colllocale', to_jsonb(c)->>'colliculocale', collcollate::text),
      pg_collation_actual_version(oid) FROM pg_collation c WHERE collprovider = 'i' AND \(SortOrder.isUsed)
    """
  private static let catalogTimeout: Duration = .seconds(300)

  private let source: StandbySource
  private let session: SourceSession
  private let server: PostgreSQLServer
  private let local: AdminClient
  private var needs: CatalogNeeds
  private var obstacles: [String] = []
  private var notes: [String] = []
  private var icuLocales: Set<[String]> = []
  private var orders: [SortOrder] = []

  private init(_ source: StandbySource, _ session: SourceSession, _ server: PostgreSQLServer) throws(SQLError) {
    (self.source, self.session, self.server) = (source, session, server)
    local = AdminClient(server.ownTarget(for: .role))
    needs = try CatalogNeeds(of: server.installation, PQSession(server.ownTarget(for: .role)).texts)
  }

  /// Throws if the source cannot be followed.
  ///
  /// - Parameters:
  ///   - source: The source.
  ///   - parameters: The parameters that the user has set in the cluster.
  ///   - directory: The cluster's directory as a word of the shell.
  package static func run(_ source: StandbySource, parameters: [String: String], directory: String) throws -> Outcome {
    let subject: String = "the source \(source.title) cannot be followed"
    do {
      let session: SourceSession = try SourceSession.connect(to: source)
      try SourceSession(source, session.host, isReplication: true).rows("IDENTIFY_SYSTEM")
      let work: String = ServerFiles.temporaryPath()
      defer { SystemFiles.removeAll(work) }
      let server: PostgreSQLServer = try startServer(version: session.version, in: work)
      defer { server.stop() }
      var survey: SourceSurvey = try SourceSurvey(source, session, server)
      let outcome: Outcome = try survey.examine(parameters: parameters, directory: directory)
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
      throw ServerError(.notInstalled, "the source", PostgreSQLInstallation.refusal(ofSource: version))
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

  private mutating func examine(parameters: [String: String], directory: String) throws -> Outcome {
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
      UNION ALL SELECT 'it has no superuser that can log in, without which the standby cannot be monitored; allow '
        || 'the login of one, which needs no password' WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolcanlogin AND rolsuper)
      UNION ALL SELECT format('the slot %I is logical or in use; choose another name', slot_name)
      FROM pg_replication_slots WHERE slot_name = '\(source.slot ?? "")' AND (active OR slot_type = 'logical')
      """)
    try examineDatabases()
    obstacles += needs.obstacles
    try compareICU()
    let collationVersion: String? = try compareGlibc()
    try compareOrders()
    let superuser: String = try session.texts("SELECT rolname FROM pg_roles WHERE oid = 10").joined()
    let settings: SourceSettings = try SourceSettings(of: source, on: session)
    describe(settings, parameters: parameters, directory: directory)
    try describeDifferences(superuser: superuser)
    return Outcome(
      version: session.version, superuser: superuser, collationVersion: collationVersion, settings: settings,
      notes: notes)
  }

  private mutating func examineDatabases() throws(SQLError) {
    if session.version >= 15 { icuLocales = Set(try session.rows(Self.icuOfDatabases)) }
    for name in try session.texts(CatalogNeeds.databaseQuery) {
      let database: SourceSession
      do { database = try SourceSession(source, session.host, database: name) } catch {
        // libpq itself gives up if the rules for this database ask for a password or a method that it lacks.
        guard error.isAnswer || error.code == .engine else { throw error }
        needs.unread.append(name)
        continue
      }
      func query(_ sql: String) throws(SQLError) -> [[String]] { try database.rows(sql, timeout: Self.catalogTimeout) }
      try needs.examine(name, query)
      icuLocales.formUnion(try query(Self.icuOfCollations))
      orders += try SortOrder.sample("\(SortOrder.isUsed) OR \(SortOrder.ofDatabases)", except: orders, query)
    }
  }

  private mutating func compareICU() throws(SQLError) {
    for (index, row) in icuLocales.sorted(by: { $0.lexicographicallyPrecedes($1) }).enumerated() {
      do throws(SQLError) {
        try local.run("CREATE COLLATION public.c\(index) (provider = icu, locale = \(AdminClient.literal(row[0])))")
        let ours: String = try local.texts("SELECT collversion FROM pg_collation WHERE collname = 'c\(index)'").joined()
        if ours != row[1] { obstacles.append(Self.mismatch("the ICU locale \(row[0])", theirs: row[1], ours: ours)) }
      } catch {
        guard error.isAnswer else { throw error }
        obstacles.append("it uses the locale \(row[0]), which this machine lacks (\(error.message)); install it")
      }
    }
  }
  /// Sorts the sample in each of the source's locales and encodings.
  private mutating func compareOrders() throws(SQLError) {
    var databases: [String] = []
    for (index, order) in orders.enumerated() where server.installation.has(locale: order.locale) {
      let database: String = order.encoding
      if !databases.contains(database) {
        let encoding: String = AdminClient.literal(order.encoding)
        try local.run("CREATE DATABASE \(database.asSQLIdentifier) TEMPLATE template0 LOCALE 'C' ENCODING \(encoding)")
        databases.append(database)
      }
      try local.run("CREATE COLLATION public.s\(index) (locale = \(AdminClient.literal(order.locale)))", in: database)
      guard try local.texts(SortOrder.digestQuery(collation: "public.s\(index)"), in: database) != [order.digest] else {
        continue
      }
      obstacles.append("it sorts text in the locale \(order.locale) differently from this machine, \(Self.wrongRows)")
    }
  }
  /// Returns the version of glibc if the order of any text depends on it.
  private mutating func compareGlibc() throws -> String? {
    guard needs.locales.used.contains(where: { !["c", "posix", "c.utf-8", "c.utf8"].contains($0.lowercased()) }) else {
      return nil
    }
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
      + "\(ours), \(wrongRows)"
  }
  private static let wrongRows: String =
    "so indexes could return wrong rows; use a machine with the same operating system, or `borealis cutover`"

  private mutating func describe(_ settings: SourceSettings, parameters: [String: String], directory: String) {
    let adopted: [String: String] = AdoptedParameters(settings).values(for: server.installation)
    note(
      "The cluster follows the source's limits, such as max_connections, and adopts these parameters",
      adopted.filter { parameters[$0.key] == nil }.map { "\($0.key)='\($0.value)'" })
    notes += settings.differences(on: server, user: parameters, directory: directory)
    note("These parameters concern the source's machine or durability, and are not adopted", settings.machineNames)
  }
  private mutating func describeDifferences(superuser: String) throws(SQLError) {
    if try session.texts(SourceSettings.mayReadFiles) != ["t"] {
      notes.append(
        "The user may not read the source's configuration files, so parameters there that no loaded library defines, "
          + "such as app.tenant, were not compared.")
    }
    notes += needs.notes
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
    notes.append("pg_hba.conf is not copied. Every client logs in with a SCRAM password.")
    notes += try LockedOutRoles.notes { [session] sql throws(SQLError) in try session.rows(sql) }
    note("These subscriptions are disabled in clones", try session.texts("SELECT subname FROM pg_subscription"))
    if try session.texts("SHOW data_checksums") == ["on"] {
      notes.append("Data checksums are turned off in clones and at the promotion, because the volume has its own.")
    }
    notes.append(
      "The superuser \(superuser) gets a new password in clones, and that of --password-file at the promotion. Other "
        + "passwords are kept.")
  }
  private mutating func note(_ text: String, _ names: [String]) {
    if let note = sentence(text, names, limit: .max) { notes.append(note) }
  }
}
