import BorealisComputeEngine
import BorealisSystem

// Comparing the system catalogs of the two clusters. Logical replication carries only rows. A blue/green deployment has
// event triggers that refuse DDL, but they do not fire for roles, databases, settings or REASSIGN OWNED. Such changes
// must be found by comparison.
extension BlueGreenServer {
  private typealias Property = ObjectKind.Property
  private static let scope: CatalogScope = CatalogScope(ignoredGrantees: "^\(name)$")

  private static var sharedObjects: [ObjectKind] {
    let setting: String = """
      concat('the setting ', lower(name), ' of role ' || nullif(setrole, 0)::regrole::text,
        ' in database ' || quote_ident(datname))
      """
    let systemSettings: String = """
      pg_file_settings WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name <> 'default_transaction_read_only'
        AND NOT starts_with(lower(name), 'archive_')
      """
    return [
      ObjectKind(
        "format('the database %I', datname)", from: "pg_database WHERE datname <> 'template0'",
        scope.access("datacl", "'d'", "datdba") + [
          Property("connection limit", "datconnlimit"), Property("option IS_TEMPLATE", "datistemplate"),
          Property("option ALLOW_CONNECTIONS", "datallowconn"),
        ]),
      ObjectKind(
        "format('the tablespace %I', spcname)", from: "pg_tablespace",
        scope.access("spcacl", "'t'", "spcowner") + [Property("option list", "spcoptions")]),
      CatalogScope.roles(where: "rolname !~ '^pg_|^borealis_(previous_|rotating$|blue_green$)'"),
      CatalogScope.memberships(
        where: """
          r.rolname !~ '^pg_|^\(name)$' AND g.rolname <> '\(PostgreSQLEngine.rotationGroup)'
            AND NOT (r.rolname = '\(AdminClient.masterGroup)' AND roleid < 16384)
          """),
      ObjectKind(setting, from: CatalogScope.settings, [Property("", CatalogScope.settingValue, .hidden)]),
      ObjectKind(
        "format('the setting %s of ALTER SYSTEM', lower(name))", from: systemSettings,
        [Property("", "setting", .hidden)]),
    ]
  }
  private static var databaseObjects: [ObjectKind] {
    let dependency: String = """
      format('the %s of %s on the %s %s', CASE deptype WHEN 'o' THEN 'ownership' ELSE 'privileges' END,
        refobjid::regrole, o.type, o.identity)
      """
    let dependencies: String = """
      (SELECT * FROM pg_shdepend s WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND deptype IN ('o', 'a') AND refobjid >= 16384 AND NOT \(CatalogScope.depends("s.classid", "s.objid", as: "i"))
        AND (objid < 16384
          OR classid::regclass::text NOT IN ('pg_class', 'pg_proc', 'pg_type', 'pg_namespace', 'pg_extension')) OFFSET 0) s,
        pg_identify_object(classid, objid, objsubid) o WHERE coalesce(o.schema, '') !~ '^pg_temp'
      """
    return scope.databaseObjects + [
      ObjectKind("format('the extension %I', extname)", from: "pg_extension", [Property("version", "extversion")]),
      ObjectKind(dependency, from: dependencies, []),
    ]
  }

  private func inventory() throws(SQLError) -> Inventory {
    let privileges: [ObjectKind] =
      try client.majorVersion() >= 15 ? [CatalogScope.parameterPrivileges(where: "true")] : []
    var found: Inventory = try client.inventory(of: Self.sharedObjects + privileges)
    for database in try client.databases() {
      for (name, values) in try client.inventory(of: Self.databaseObjects, in: database).objects {
        found.objects["\(name) in database \(database)"] = values
      }
      if !databases.contains(database) { client.close(database) }
    }
    return found
  }
  /// Describes up to 20 roles, settings, privileges and other objects that differ between this server and its standby.
  package func differences(from standby: BlueGreenServer) throws(SQLError) -> [String] {
    try inventory().differences(from: standby.inventory()).prefix(20).map {
      $0.description(source: terms.source, target: terms.target)
        + ", which is not replicated; make the same change in both clusters"
    }
  }

  /// Returns a digest that changes with the definition of any view, policy, constraint, default, trigger or function.
  ///
  /// An upgrade rewrites expressions, so the digests of two servers cannot be compared. Two digests of the same server
  /// show whether DDL has run in between.
  package func digestOfDefinitions() throws(SQLError) -> String {
    let (userClasses, userSchemas) = (Self.scope.classes, Self.scope.schemas)
    let catalogs = [
      "pg_rewrite x WHERE ev_class IN (\(userClasses))", "pg_policy x WHERE polrelid IN (\(userClasses))",
      "pg_attrdef x WHERE adrelid IN (\(userClasses))", "pg_sequence x WHERE seqrelid IN (\(userClasses))",
      "pg_trigger x WHERE tgrelid IN (\(userClasses))", "pg_proc x WHERE pronamespace IN (\(userSchemas))",
      "pg_constraint x WHERE connamespace IN (\(userSchemas))",
      "pg_enum x WHERE enumtypid IN (SELECT oid FROM pg_type WHERE typnamespace IN (\(userSchemas)))",
      """
      (SELECT oid, relpartbound, reloptions FROM pg_class
        WHERE relnamespace IN (\(userSchemas)) AND relkind NOT IN ('i', 'I')) x
      """,
    ]
    // Four columns are removed from the rows, because REASSIGN OWNED and REINDEX CONCURRENTLY change them, and both
    // commands are allowed during a deployment.
    let rows = catalogs.map { "SELECT to_jsonb(x) - '{proowner,proacl,conindid,tgconstrindid}'::text[] FROM \($0)" }
    let query = """
      SELECT coalesce(sum(hashtextextended(line::text, 0)), 0)::text FROM (\(rows.joined(separator: " UNION ALL "))) o (line)
      """
    var digests: [String] = []
    for database in databases.sorted() { digests += try client.texts(query, in: database) }
    return digests.joined(separator: " ")
  }
}
