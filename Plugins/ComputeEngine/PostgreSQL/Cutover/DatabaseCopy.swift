import BorealisComputeEngine
import BorealisSystem

/// Copies one database with its roles through a dump, for users who need not be superusers; all calls block.
///
/// A copy that fails leaves no table on the target, and can be repeated.
struct DatabaseCopy {
  let source: CutoverServer
  let target: ConnectionString
  let hasRows: Bool
  /// The names of the objects that are left out if the target's user cannot create them.
  let accepted: AcceptedDifferences
  let onProgress: (String) -> Void
  /// Throws if the user has asked the command to stop.
  let checkSignals: () throws -> Void

  /// Returns the target with its new database.
  func run() throws -> CutoverServer {
    guard let name = target.values["dbname"], !name.isEmpty else {
      throw CutoverError("the connection string of the target names no database; add one, as in dbname=shop")
    }
    let (server, exists): (AdminClient, Bool) = try connect()
    let programs: DumpPrograms = try DumpPrograms(
      source: source.version, target: server.majorVersion(), checkSignals: checkSignals)
    if exists { try requireSuitable(server) }
    let omitted: Set<DumpContents.Address> = try omissions(on: server)
    // The directory for temporary files may be in memory, which a dump with rows could fill.
    let folder: String = "borealis-dump-" + ServerDirectories.randomPassword().filter(\.isLetter).prefix(8)
    try SystemFiles.makeDirectory(folder, mode: 0o700)
    defer { SystemFiles.removeAll(folder) }
    onProgress("dumping \(hasRows ? "the database" : "the schema") into \(folder)")
    let options: [String] = [
      "--format=custom", "--file=\(folder)/dump", "--no-publications", "--no-subscriptions", "--quote-all-identifiers",
      "--exclude-schema=\(CutoverServer.name)",
    ]
    try programs.run("pg_dump", source.connection.arguments + options + (hasRows ? [] : ["--schema-only"]))
    var contents: DumpContents = DumpContents(
      try programs.run("pg_restore", ["--list", "--verbose", "\(folder)/dump"]))
    contents.omit(omitted)

    onProgress("copying the roles")
    let roles: RoleCopy = RoleCopy(source: source, onProgress: onProgress)
    try roles.createRoles(on: server)
    if !exists { try server.run(creation(of: name, version: server.majorVersion())) }
    do {
      onProgress("loading the dump")
      // Only a transaction can leave an existing database as it was, and it rules out parallel jobs.
      try load(contents, from: folder, with: programs, mode: exists ? "--single-transaction" : "--jobs=4")
    } catch {
      if !exists { _ = try? server.run("DROP DATABASE \(name.asSQLIdentifier) WITH (FORCE)") }
      throw error
    }
    try roles.configure(name, on: target.client)
    // Only a new session has the settings of the database.
    let copy: CutoverServer = try CutoverServer(target)
    if hasRows { try copy.client.run("SET client_min_messages = error; ANALYZE") }
    return copy
  }

  /// Connects to the target's database, or to another one of its server if that does not exist yet.
  private func connect() throws(SQLError) -> (client: AdminClient, exists: Bool) {
    let own: AdminClient = target.client
    do throws(SQLError) { try own.run("SELECT") } catch {
      guard error.state == SQLState.noDatabase else { throw error }
      let other: AdminClient = target.inOtherDatabase.client
      return (other.canConnect ? other : target.inOtherDatabase.inOtherDatabase.client, false)
    }
    return (own, true)
  }
  /// Refuses an existing database that is not empty, or that has another encoding or locale.
  private func requireSuitable(_ database: AdminClient) throws {
    let scope: CatalogScope = CutoverServer.scope
    let query: String = """
      SELECT \(CatalogScope.relationName) FROM \(scope.relations) UNION ALL SELECT \(CatalogScope.functionName)
      FROM \(scope.functions) UNION ALL SELECT \(CatalogScope.typeName) FROM \(scope.types) LIMIT 1
      """
    if let object = try database.texts(query).first {
      throw CutoverError("the target's database already has \(object); drop that database, or name another one")
    }
    let kinds: [ObjectKind] = [DatabaseComparison.databaseLocale]
    let differences: [ObjectDifference] = try source.client.inventory(of: kinds).differences(
      from: database.inventory(of: kinds))
    try Cutover.refuse(
      accepted.refusal(
        of: differences.map(\.finding), remedy: "name a database that does not exist yet, or accept the difference"))
  }
  /// Returns the objects that are left out, and refuses those that the target's user cannot create unless accepted.
  private func omissions(on server: AdminClient) throws -> Set<DumpContents.Address> {
    let scope: CatalogScope = CutoverServer.scope
    let isSuperuser: Bool = try server.setting("is_superuser") == "on"
    let available: [String] = try server.texts("SELECT name::text FROM pg_available_extensions") + ["aurora_stat_utils"]
    let reason: String = "'only a superuser can create'"
    let query: String = """
      SELECT catalog::int8, id::int8, \(ObjectKind.unquoted("name")), reason FROM (
        SELECT tableoid, oid, '', '' FROM pg_default_acl WHERE pg_get_userbyid(defaclrole) ~ '\(MovedRoles.ofProvider)'
        UNION ALL SELECT tableoid, oid, format('the extension %I', extname), 'the target''s machines lack'
          FROM pg_extension WHERE extname <> ALL (\(CatalogScope.array(available)))
        UNION ALL SELECT tableoid, oid, \(CatalogScope.eventTriggerName), \(reason)
          FROM \(scope.objects("pg_event_trigger")) AND NOT \(isSuperuser)
        UNION ALL SELECT tableoid, oid, \(CatalogScope.functionName), \(reason) FROM \(scope.functions) AND NOT \(isSuperuser)
          AND prokind <> 'a' AND (proleakproof OR prolang IN (SELECT oid FROM pg_language WHERE NOT lanpltrusted))
      ) objects (catalog, id, name, reason) ORDER BY 3
      """
    var (omitted, refused): (Set<DumpContents.Address>, [AcceptedDifferences.Finding]) = ([], [])
    for row in try source.client.run(query) {
      omitted.insert(DumpContents.Address(catalog: try row.get(0), object: try row.get(1)))
      let (name, reason): (String, String) = (try row.get(2), try row.get(3))
      if !name.isEmpty { refused.append((name, "\(reason) \(name)")) }
    }
    let problems: [String] =
      try (isSuperuser ? [] : delegatedGrants())
      + accepted.refusal(of: refused, remedy: "remove these from the source, or leave each out")
    try Cutover.refuse(problems)
    return omitted
  }
  /// Describes the privileges that a dump restores as their grantor, which only a superuser can become.
  private func delegatedGrants() throws(SQLError) -> [String] {
    let scope: CatalogScope = CutoverServer.scope
    return try source.client.texts(
      """
      SELECT DISTINCT format('only a superuser can copy what %s has granted on the %s %s; grant that as the owner instead',
        grantor::regrole, type, identity) FROM (SELECT tableoid, oid, relowner, relacl FROM \(scope.relations)
          UNION ALL SELECT c.tableoid, c.oid, relowner, attacl FROM pg_attribute, \(scope.relations) AND attrelid = c.oid
          UNION ALL SELECT tableoid, oid, proowner, proacl FROM \(scope.functions)
          UNION ALL SELECT tableoid, oid, nspowner, nspacl FROM \(scope.objects("pg_namespace", schema: "oid"))
        ) o (catalog, id, owner, list), aclexplode(nullif(list, '{}')), pg_identify_object(catalog, id, 0)
      WHERE grantor <> owner AND \(MovedRoles.isOrdinary("pg_get_userbyid(grantor)")) ORDER BY 1 LIMIT 20
      """)
  }
  /// Returns the statement that creates a database with the source's owner, encoding and locale.
  private func creation(of name: String, version: Int) throws(SQLError) -> String {
    let provider: String = version >= 15 ? "LOCALE_PROVIDER libc" : ""
    return try source.client.texts(
      """
      SELECT concat_ws(' ', format('CREATE DATABASE %I TEMPLATE template0 ENCODING %L LC_COLLATE %L LC_CTYPE %L',
          \(AdminClient.literal(name)), pg_encoding_to_char(encoding), datcollate, datctype),
        CASE WHEN \(MovedRoles.isOrdinary("pg_get_userbyid(datdba)")) THEN 'OWNER ' || datdba::regrole END,
        CASE j ->> 'datlocprovider'
          WHEN 'i' THEN format('LOCALE_PROVIDER icu ICU_LOCALE %L', coalesce(j ->> 'datlocale', j ->> 'daticulocale'))
          WHEN 'b' THEN format('LOCALE_PROVIDER builtin BUILTIN_LOCALE %L', j ->> 'datlocale') ELSE '\(provider)' END,
        'ICU_RULES ' || quote_literal(j ->> 'daticurules'))
      FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()
      """
    ).joined()
  }

  /// Loads the schemas first, because only a superuser can give an object to a role that cannot create it there.
  private func load(_ contents: DumpContents, from folder: String, with programs: DumpPrograms, mode: String) throws {
    let client: AdminClient = target.client
    var contents: DumpContents = contents
    // A dump does not create `public`, but sets its owner.
    let existing: [String] = try client.texts(
      "SELECT nspname::text FROM pg_namespace WHERE nspname <> 'public' OR NOT pg_has_role(nspowner, 'USAGE')")
    let kept: String = """
      SELECT oid::text FROM pg_namespace WHERE nspname = ANY (\(CatalogScope.array(existing)))
        OR nspname = 'public' AND pg_get_userbyid(nspowner) ~ '\(MovedRoles.ofProvider)'
      """
    let schemas: Set<Int> = Set(try source.client.texts(kept).compactMap { Int($0) })
    contents.keepExisting(schemas: schemas, hasPublic: existing.contains("public"))
    func restore(schemas: Bool, _ mode: String) throws {
      try SystemFiles.write(contents.list(ofSchemas: schemas), to: "\(folder)/list", mode: 0o600)
      let options: [String] = [
        "--exit-on-error", "--no-tablespaces", mode, "--use-list=\(folder)/list", "\(folder)/dump",
      ]
      try programs.run("pg_restore", target.arguments + options)
    }
    try restore(schemas: true, "--single-transaction")
    let lent: [(schema: String, role: String)] = try ownersWhoCannotCreate(on: client)
    defer { for (schema, role) in lent { _ = try? client.run("REVOKE CREATE ON SCHEMA \(schema) FROM \(role)") } }
    for (schema, role) in lent { try client.run("GRANT CREATE ON SCHEMA \(schema) TO \(role)") }
    try restore(schemas: false, mode)
  }
  /// Returns the quoted names of the roles that own something in a schema in which they lack `CREATE` on the target.
  private func ownersWhoCannotCreate(on client: AdminClient) throws(SQLError) -> [(schema: String, role: String)] {
    guard try client.setting("is_superuser") != "on" else { return [] }
    let catalogs: [(String, String)] = [
      ("pg_class", "rel"), ("pg_proc", "pro"), ("pg_type", "typ"), ("pg_collation", "coll"), ("pg_conversion", "con"),
      ("pg_operator", "opr"), ("pg_ts_config", "cfg"), ("pg_ts_dict", "dict"), ("pg_statistic_ext", "stx"),
    ]
    let owners: [String] = catalogs.map { catalog, prefix in
      "SELECT \(prefix)namespace, \(prefix)owner FROM \(CutoverServer.scope.objects(catalog, schema: prefix + "namespace"))"
    }
    let query: String = """
      SELECT nspname::text, pg_get_userbyid(owner)::text FROM (\(owners.joined(separator: " UNION "))) o (id, owner)
        JOIN pg_namespace ON oid = id ORDER BY 1, 2
      """
    let lacks: String = """
      SELECT FROM pg_namespace n, pg_roles r WHERE nspname = $1 AND rolname = $2
        AND NOT has_schema_privilege(r.oid, n.oid, 'CREATE')
      """
    var found: [(schema: String, role: String)] = []
    for row in try source.client.run(query) {
      let (schema, role): (String, String) = (try row.get(0), try row.get(1))
      if try !client.run(lacks, schema, role).isEmpty { found.append((schema.asSQLIdentifier, role.asSQLIdentifier)) }
    }
    return found
  }
}
