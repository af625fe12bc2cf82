import BorealisComputeEngine

/// Gives an imported database the roles of a managed cluster, in which no user is a superuser; all calls block.
///
/// Every step can be interrupted and repeated.
package struct ImportedRoles {
  /// The role that `initdb` has created, which owns the system catalogs and so has to remain a superuser.
  private static let bootstrap: Int = 10
  /// The lowest OID of an object that `initdb` has not created.
  private static let firstUserOID: Int = 16_384
  /// Selects the superusers that users have created.
  private static let superusers: String = """
    (SELECT oid FROM pg_authid WHERE rolsuper AND oid >= \(firstUserOID) AND rolname <> '\(ClusterRole.name)'
      AND (rolcanlogin OR rolname NOT LIKE 'borealis\\_previous\\_%'))
    """
  /// The name of the grantee in a row of `aclexplode`.
  private static let grantee: String = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END"
  /// Whether such a row grants a privilege to a user, and is not merely that of a superuser who owns the object.
  private static let isUsersGrant: String = """
    (grantee NOT IN (\(bootstrap), '\(ClusterRole.name)'::regrole::oid)
      AND NOT (grantee = grantor AND grantee IN \(superusers)))
    """
  /// Whether the row `e` of `pg_extension` is an extension that an ordinary user can create.
  private static let isTrusted: String =
    "(e.extname, e.extversion) IN (SELECT name, version FROM pg_available_extension_versions WHERE trusted)"

  private let client: AdminClient
  private let superuser: String
  private let master: String

  /// `superuser` is the name that the bootstrap superuser gets, and `master` that of the master user.
  package init(_ client: AdminClient, superuser: String, master: String) {
    (self.client, self.superuser, self.master) = (client, superuser, master)
  }

  /// Returns what gives a role more than the privileges of a master user.
  package func excesses() throws(SQLError) -> [String] {
    var found: [String] = try rows(sharedExcesses()).map(\.finding)
    for database in try databases() {
      defer { client.close(database) }
      found += try rows(Self.localExcesses, in: database).map { "\($0.finding) in database \(database)" }
    }
    return found
  }

  /// Returns why the roles cannot be converted even if all excesses are removed, or nil if they can.
  package func obstacle() throws(SQLError) -> String? {
    let query: String = "SELECT 1 FROM pg_catalog.pg_authid WHERE rolname = $1::name AND oid <> \(Self.bootstrap)"
    return try client.run(query, superuser).isEmpty ? nil : "the role name \(superuser) is reserved; rename that role"
  }

  /// Removes the excesses, takes the bootstrap superuser from the users, and gives its objects to the master user.
  ///
  /// - Parameter verifier: The new password verifier of the bootstrap superuser.
  package func convert(verifier: String) throws(SQLError) {
    try run(takeover(verifier: verifier))
    // The objects come first, because they are selected by whether their owners are superusers.
    for database in try databases() {
      defer { client.close(database) }
      try run(Self.localExcesses, in: database)
      try run(transfers, in: database)
    }
    try run(sharedExcesses())
  }

  /// Returns the extensions that only a superuser can create, whose objects were not examined.
  package func uncheckedExtensions() throws(SQLError) -> [String] {
    let query: String = "SELECT extname::text, '' FROM pg_extension e WHERE NOT \(Self.isTrusted)"
    var found: Set<String> = []
    for database in try databases() {
      defer { client.close(database) }
      found.formUnion(try rows(query, in: database).map(\.finding))
    }
    return found.sorted()
  }

  private func databases() throws(SQLError) -> [String] {
    try rows(
      "SELECT datname::text, '' FROM pg_database WHERE datallowconn AND datconnlimit <> -2 "
        + "AND datname <> 'template0' ORDER BY 1"
    ).map(\.finding)
  }

  /// Runs a query whose rows each have a description and a statement.
  private func rows(_ query: String, in database: String? = nil) throws(SQLError) -> [(finding: String, sql: String)] {
    try client.run("SET search_path = pg_catalog, pg_temp; \(query)", in: database).map { ("\($0[0])", "\($0[1])") }
  }

  /// Runs the statements that a query generates, in transactions that need few locks.
  private func run(_ query: String, in database: String? = nil) throws(SQLError) {
    let statements: [String] = try rows(query, in: database).map(\.sql)
    for start in stride(from: 0, to: statements.count, by: 100) {
      try client.run(statements[start...].prefix(100).joined(separator: "; "), in: database)
    }
  }

  // MARK: Excesses

  private func sharedExcesses() throws(SQLError) -> String {
    let parameters: String = """
      SELECT format('%s may use %s on the parameter %s', \(Self.grantee), privilege_type, parname),
        format('REVOKE ALL ON PARAMETER %s FROM %s CASCADE', parname, \(Self.grantee))
      FROM pg_parameter_acl, aclexplode(paracl)
      WHERE \(Self.isUsersGrant) AND (parname, privilege_type) <> ('session_replication_role', 'SET') UNION ALL
      """
    return """
      \(try client.majorVersion() >= 15 ? parameters : "")
      SELECT DISTINCT format('the role %s is a member of %s', member::regrole, roleid::regrole),
        format('DELETE FROM pg_shdepend WHERE classid = %s AND objid::text IN (SELECT to_jsonb(m) ->> ''oid'' FROM '
          || 'pg_auth_members m WHERE %2$s); DELETE FROM pg_auth_members WHERE %2$s', m.tableoid,
          format('roleid = %s AND member = %s', roleid, member))
      FROM pg_auth_members m JOIN pg_authid r ON r.oid = roleid
      WHERE member <> \(Self.bootstrap) AND (r.rolsuper
        OR r.rolname IN ('pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))
      UNION ALL
      SELECT format('%s is set for %s', s.name, coalesce('the role ' || rolname, 'the database ' || datname, 'all')),
        format('ALTER ROLE %s %s RESET %I', coalesce(quote_ident(rolname), 'ALL'),
          'IN DATABASE ' || quote_ident(datname), s.name)
      FROM pg_db_role_setting LEFT JOIN pg_authid r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase,
        unnest(setconfig) item JOIN pg_settings s ON lower(s.name) = lower(split_part(item, '=', 1))
      WHERE setrole <> \(Self.bootstrap) AND s.context LIKE 'superuser%' AND s.name ~ '(_libraries|_path)$'
      UNION ALL
      SELECT format('the role %I is a superuser', rolname),
        format('ALTER ROLE %I NOSUPERUSER NOLOGIN; SELECT pg_terminate_backend(pid) FROM pg_stat_activity '
          || 'WHERE usesysid = %s', rolname, oid)
      FROM pg_authid WHERE oid IN \(Self.superusers)
      """
  }

  /// Whether the function `p` is a user's, and can do whatever the server's process can.
  private static let isUntrusted: String = """
    (p.oid >= \(firstUserOID) AND prokind <> 'a' AND prolang IN (SELECT oid FROM pg_language WHERE NOT lanpltrusted)
      AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid) = (p.tableoid, p.oid) AND deptype IN ('e', 'i')))
    """

  private static let localExcesses: String = """
    SELECT format('%s may execute %s', \(grantee), p.oid::regprocedure),
      format('REVOKE ALL ON ROUTINE %s FROM %s CASCADE', p.oid::regprocedure, \(grantee))
    FROM pg_proc p, aclexplode(coalesce(proacl, acldefault('f', proowner)))
    WHERE \(isUsersGrant) AND (\(isUntrusted) OR proname = 'dblink_connect_u' OR p.oid < \(firstUserOID)
      AND proname IN ('pg_read_file', 'pg_read_binary_file', 'pg_stat_file', 'pg_ls_dir', 'lo_import', 'lo_export'))
    UNION ALL
    SELECT format('%s has %s on %s', \(grantee), privilege_type, relname),
      format('REVOKE %s ON %I FROM %s CASCADE', privilege_type, relname, \(grantee))
    FROM pg_class, aclexplode(relacl)
    WHERE relnamespace = 'pg_catalog'::regnamespace AND \(isUsersGrant) AND relname <> 'pg_settings'
      AND (privilege_type <> 'SELECT' OR relname IN ('pg_authid', 'pg_shadow'))
    UNION ALL
    SELECT format('the event trigger %I can run as a superuser', evtname),
      format('ALTER EVENT TRIGGER %I DISABLE', evtname)
    FROM pg_event_trigger t WHERE evtenabled <> 'D'
      AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (t.tableoid, t.oid, 'e'))
    """

  // MARK: The bootstrap superuser and its objects

  private func takeover(verifier: String) -> String {
    let (name, user): (String, String) = (AdminClient.literal(superuser), AdminClient.literal(master))
    return """
      SELECT '', sql FROM (
        SELECT 1, format('ALTER ROLE %I RENAME TO %I', rolname, \(name))
        FROM pg_authid WHERE oid = \(Self.bootstrap) AND rolname <> \(name)
        UNION ALL SELECT 2, format('ALTER ROLE %I LOGIN VALID UNTIL ''infinity'' CONNECTION LIMIT -1 PASSWORD %L',
          \(name), \(AdminClient.literal(verifier)))
        UNION ALL SELECT 3, format('ALTER ROLE %I %s RESET ALL', \(name), 'IN DATABASE ' || quote_ident(datname))
        FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase WHERE setrole = \(Self.bootstrap)
        UNION ALL SELECT 4, format('REVOKE %s FROM %I', roleid::regrole, \(name))
        FROM pg_auth_members WHERE member = \(Self.bootstrap)
        UNION ALL SELECT 5, format('CREATE ROLE %I', \(user))
        WHERE NOT EXISTS (SELECT FROM pg_authid WHERE rolname = \(user) AND oid <> \(Self.bootstrap))
        UNION ALL SELECT 6, format('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usesysid = %s '
          || 'AND client_addr IS NOT NULL', \(Self.bootstrap))
      ) steps (number, sql) ORDER BY number
      """
  }

  /// The catalogs of the objects that have an owner, with the columns of the owners and further conditions.
  private static let catalogs: [(name: String, owner: String, condition: String)] = [
    ("pg_database", "datdba", "datname = current_database()"), ("pg_namespace", "nspowner", "nspname !~ '^pg_'"),
    ("pg_class", "relowner", "relkind IN ('r', 'p', 'v', 'm', 'S', 'f') AND relpersistence <> 't'"),
    ("pg_type", "typowner", "true"), ("pg_collation", "collowner", "true"), ("pg_conversion", "conowner", "true"),
    ("pg_operator", "oprowner", "true"), ("pg_opclass", "opcowner", "true"), ("pg_opfamily", "opfowner", "true"),
    ("pg_ts_config", "cfgowner", "true"), ("pg_ts_dict", "dictowner", "true"), ("pg_statistic_ext", "stxowner", "true"),
    ("pg_publication", "pubowner", "true"), ("pg_foreign_server", "srvowner", "true"),
  ]

  /// Generates the statements that give the superuser's objects to the master user.
  ///
  /// The members of extensions and the functions in untrusted languages go to the superuser instead, if they belong
  /// to a role that stops being one. `REASSIGN OWNED` refuses the bootstrap superuser.
  private var transfers: String {
    let (name, user): (String, String) = (AdminClient.literal(superuser), AdminClient.literal(master))
    let own: String = "(\(Self.bootstrap), '\(ClusterRole.name)'::regrole::oid)"
    let owned: [String] = Self.catalogs.map {
      "SELECT tableoid, oid, \($0.owner), false FROM \($0.name) WHERE oid >= \(Self.firstUserOID) "
        + "AND \($0.condition)"
    }
    return """
      WITH owned (catalog, id, owner, is_untrusted) AS (
        \(owned.joined(separator: " UNION ALL "))
        UNION ALL SELECT tableoid, oid, proowner, \(Self.isUntrusted) FROM pg_proc p WHERE oid >= \(Self.firstUserOID)
        UNION ALL SELECT 'pg_largeobject'::regclass, oid, lomowner, false FROM pg_largeobject_metadata
      ), objects AS (
        SELECT *, is_untrusted OR (catalog, id) IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e') AS is_kept
        FROM owned WHERE (owner IN \(own) OR owner IN \(Self.superusers) OR is_untrusted)
          AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, objsubid) = (catalog, id, 0)
            AND (deptype = 'i' OR deptype = 'a' AND id IN (SELECT seqrelid FROM pg_sequence)))
      ), master AS (SELECT oid AS id FROM pg_authid WHERE rolname = \(user))
      SELECT '', format('ALTER %s %s OWNER TO %I',
        CASE catalog WHEN 'pg_proc'::regclass THEN 'ROUTINE' ELSE replace(o.type, 'statistics object', 'statistics') END,
        o.identity, CASE WHEN is_kept THEN \(name) ELSE \(user) END)
      FROM objects, pg_identify_object(catalog, id, 0) o
      WHERE is_kept <> (owner IN \(own)) AND coalesce(o.schema, '') !~ '^pg_'
      UNION ALL
      SELECT '', format('ALTER DEFAULT PRIVILEGES FOR ROLE %I %s GRANT %s ON %s TO %s %s', \(user),
        'IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, privilege_type,
        CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS'
          WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' ELSE 'LARGE OBJECTS' END,
        \(Self.grantee), CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
      FROM pg_default_acl, aclexplode(defaclacl) WHERE defaclrole = \(Self.bootstrap) AND grantee <> defaclrole
      UNION ALL
      SELECT '', format('UPDATE %1$s SET %2$sowner = %4$s WHERE oid = %3$s; INSERT INTO pg_shdepend VALUES '
        || '(%5$s, %6$s, %3$s, 0, ''pg_authid''::regclass, %4$s, ''o'')', catalog::regclass, prefix, given.id, master.id,
        database, catalog)
      FROM master, (SELECT oid FROM pg_database WHERE datname = current_database()) here, LATERAL (
        SELECT tableoid, 'sub', oid, 0::oid FROM pg_subscription WHERE subdbid = here.oid AND subowner = \(Self.bootstrap)
        UNION ALL SELECT tableoid, 'ext', oid, here.oid FROM pg_extension e
        WHERE oid >= \(Self.firstUserOID) AND extowner = \(Self.bootstrap) AND \(Self.isTrusted)
      ) given (catalog, prefix, id, database)
      """
  }
}
