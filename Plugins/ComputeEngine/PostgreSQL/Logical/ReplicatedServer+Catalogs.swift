import BorealisComputeEngine
import BorealisSystem

// Comparing the system catalogs of a publisher and its subscriber. Logical replication carries only rows. A blue/green
// deployment has event triggers that refuse DDL, but they do not fire for roles, databases, settings or REASSIGN OWNED,
// and a cutover cannot create any. Such changes must be found by comparison.
//
// The queries return a name and a description of each object. One cluster may have been upgraded, so the descriptions
// contain only what `pg_upgrade` preserves, in a form that is the same in all major versions.
private enum CatalogQueries {
  private static let name: String = BlueGreenServer.name
  static let userSchemas = "SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_|^information_schema$'"
  static let userClasses = "SELECT oid FROM pg_class WHERE relnamespace IN (\(userSchemas))"

  /// Returns the SQL for an owner and the effective privileges, without MAINTAIN, which an upgrade to version 17 adds.
  private static func access(_ list: String, _ kind: String, _ owner: String) -> String {
    """
    \(owner)::regrole, ARRAY(
      SELECT DISTINCT concat_ws(' ', grantee::regrole, privilege_type, is_grantable) COLLATE "C"
      FROM aclexplode(nullif(coalesce(\(list), acldefault((\(kind))::"char", \(owner))), '{}'))
      WHERE privilege_type <> 'MAINTAIN' AND grantee::regrole::text <> '\(name)' ORDER BY 1)
    """
  }
  /// Returns the SQL condition that excludes internal parts of other objects, such as the array type of a base type.
  private static func isIndependent(_ catalog: String, _ oid: String) -> String {
    "NOT EXISTS (SELECT FROM pg_depend p WHERE p.classid = \(catalog) AND p.objid = \(oid) AND p.deptype = 'i')"
  }

  static let sharedObjects = """
    SELECT format('the database %I', datname), ROW(datconnlimit, datistemplate, datallowconn,
        \(access("datacl", "'d'", "datdba")))::text FROM pg_database WHERE datname <> 'template0'
    UNION ALL SELECT format('the tablespace %I', spcname), ROW(spcoptions, \(access("spcacl", "'t'", "spcowner")))::text
      FROM pg_tablespace
    UNION ALL SELECT format('the role %I', rolname), ROW(rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin,
        rolreplication, rolbypassrls, rolconnlimit, shobj_description(oid, 'pg_authid'))::text
      FROM pg_roles WHERE rolname !~ '^pg_|^borealis_(previous_|rotating$|blue_green$)'
    UNION ALL SELECT format('the membership of %s in %s', member::regrole, roleid::regrole), ROW(bool_or(admin_option),
        bool_or(coalesce((to_jsonb(m) ->> 'inherit_option')::bool, rolinherit)),
        bool_or(coalesce((to_jsonb(m) ->> 'set_option')::bool, true)))::text
      FROM pg_auth_members m JOIN pg_roles r ON r.oid = member
      WHERE rolname !~ '^pg_|^\(name)$' AND roleid::regrole::text <> '\(PostgreSQLEngine.rotationGroup)'
        AND NOT (rolname = '\(AdminClient.masterGroup)' AND roleid < 16384) GROUP BY member, roleid
    UNION ALL SELECT concat('the setting ', lower(name), ' of role ' || nullif(setrole, 0)::regrole::text,
        ' in database ' || quote_ident(datname)),
        CASE WHEN name ~ 'search_path|tablespaces|libraries' THEN translate(value, ' "', '') ELSE value END
      FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) AS entry,
        split_part(entry, '=', 1) AS name, substr(entry, length(name) + 2) AS value
    UNION ALL SELECT format('the setting %s of ALTER SYSTEM', lower(name)), setting FROM pg_file_settings
      WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name <> 'default_transaction_read_only'
        AND NOT starts_with(lower(name), 'archive_')
    """
  static let parameterPrivileges = """
    SELECT format('the privilege %s of %s on the parameter %s', privilege_type, grantee::regrole, parname),
      is_grantable::text FROM pg_parameter_acl, aclexplode(nullif(paracl, '{}'))
    """
  static let databaseObjects = """
    SELECT format('the schema %I', nspname), ROW(\(access("nspacl", "'n'", "nspowner")))::text
      FROM pg_namespace WHERE oid IN (\(userSchemas))
    UNION ALL SELECT format('the relation %s', c.oid::regclass), ROW(relkind, relrowsecurity, relforcerowsecurity,
        relreplident, \(access("relacl", "CASE relkind WHEN 'S' THEN 's' ELSE 'r' END", "relowner")),
        ARRAY(SELECT ROW(attname, format_type(atttypid, atttypmod), attnotnull, atthasdef, attidentity, attgenerated,
            CASE WHEN attacl IS NOT NULL THEN ROW(\(access("attacl", "'c'", "relowner")))::text END)::text
          FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
        ARRAY(SELECT concat(inhparent::regclass, nullif(to_jsonb(h) ->> 'inhdetachpending', 'false'))
          FROM pg_inherits h WHERE inhrelid = c.oid ORDER BY inhseqno))::text
      FROM pg_class c WHERE relnamespace IN (\(userSchemas)) AND relkind NOT IN ('i', 'I')
    UNION ALL SELECT format('the valid index %s', indexrelid::regclass), ROW(indrelid::regclass, indisunique, indnatts)::text
      FROM pg_index WHERE indisvalid AND indrelid IN (\(userClasses))
    UNION ALL SELECT format('the policy %I of %s', polname, polrelid::regclass), ROW(polcmd, polpermissive,
        ARRAY(SELECT unnest(polroles)::regrole::text COLLATE "C" ORDER BY 1))::text
      FROM pg_policy WHERE polrelid IN (\(userClasses))
    UNION ALL SELECT format('the trigger %I of %s', tgname, tgrelid::regclass), ROW(tgfoid::regproc, tgenabled)::text
      FROM pg_trigger WHERE NOT tgisinternal AND tgparentid = 0 AND tgrelid IN (\(userClasses))
    UNION ALL SELECT format('the function %s', f.oid::regprocedure),
        ROW(prosrc, prosecdef, \(access("proacl", "'f'", "proowner")))::text
      FROM pg_proc f WHERE pronamespace IN (\(userSchemas)) AND \(isIndependent("f.tableoid", "f.oid"))
    UNION ALL SELECT format('the type %s', t.oid::regtype), ROW(typtype, \(access("typacl", "'T'", "typowner")))::text
      FROM pg_type t WHERE typnamespace IN (\(userSchemas)) AND \(isIndependent("t.tableoid", "t.oid"))
    UNION ALL SELECT format('the extension %I', extname), extversion FROM pg_extension
    UNION ALL SELECT format('the %s of %s on the %s %s', CASE deptype WHEN 'o' THEN 'ownership' ELSE 'privileges' END,
        refobjid::regrole, o.type, o.identity), ''
      FROM (SELECT * FROM pg_shdepend s WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND deptype IN ('o', 'a') AND refobjid >= 16384 AND \(isIndependent("s.classid", "s.objid")) AND (objid < 16384
          OR classid::regclass::text NOT IN ('pg_class', 'pg_proc', 'pg_type', 'pg_namespace', 'pg_extension')) OFFSET 0) s,
        pg_identify_object(classid, objid, objsubid) o WHERE coalesce(o.schema, '') !~ '^pg_temp'
    """
}

extension BlueGreenServer {
  /// Returns a digest of each object by its name.
  private func objects() throws(SQLError) -> [String: String] {
    var found: [String: String] = try digests(CatalogQueries.sharedObjects)
    if try client.majorVersion() >= 15 { found.merge(try digests(CatalogQueries.parameterPrivileges)) { $1 } }
    for database in try client.databases() {
      for (name, digest) in try objects(in: database) { found["\(name) in database \(database)"] = digest }
      if !databases.contains(database) { client.close(database) }
    }
    return found
  }
  /// Describes up to 20 roles, settings, privileges and other objects that differ between this server and its standby.
  package func differences(from standby: BlueGreenServer) throws(SQLError) -> [String] {
    differences(between: try objects(), and: try standby.objects()).map {
      "\($0), which is not replicated; make the same change in both clusters"
    }
  }
}

extension ReplicatedServer {
  fileprivate func digests(_ query: String, in database: String? = nil) throws(SQLError) -> [String: String] {
    var found: [String: String] = [:]
    for row in try client.run("SELECT name, md5(coalesce(text, '')) FROM (\(query)) o (name, text)", in: database) {
      found[try row.get(0, as: String.self)] = try row.get(1, as: String.self)
    }
    return found
  }
  /// Returns a digest of each object of a database by its name.
  func objects(in database: String) throws(SQLError) -> [String: String] {
    try digests(CatalogQueries.databaseObjects, in: database)
  }
  /// Describes up to 20 differences between the objects of the publisher and those of the subscriber.
  func differences(between own: [String: String], and other: [String: String]) -> [String] {
    Set(own.keys).union(other.keys).filter { own[$0] != other[$0] }.sorted().prefix(20).map { name in
      if own[name] == nil { return "only \(terms.target) has \(name)" }
      return other[name] == nil ? "only \(terms.source) has \(name)" : "\(name) differs"
    }
  }

  /// Returns a digest that changes with the definition of any view, policy, constraint, default, trigger or function.
  ///
  /// An upgrade rewrites expressions, so the digests of two servers cannot be compared. Two digests of the same server
  /// show whether DDL has run in between.
  package func digestOfDefinitions() throws(SQLError) -> String {
    let (userClasses, userSchemas) = (CatalogQueries.userClasses, CatalogQueries.userSchemas)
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
