import BorealisComputeEngine

/// Gives the target the source's roles, and the settings and privileges that no dump has; all calls block.
///
/// A role that the target already has is not changed outside the moved database, because it may serve another. What
/// the target's user may not do becomes a note, and the comparison then names the difference.
struct RoleCopy {
  let source: CutoverServer
  let onProgress: (String) -> Void

  /// Creates the missing roles without passwords in one transaction, and lets the target's user act for the owners.
  func createRoles(on target: AdminClient) throws(SQLError) {
    let existing: [String] = try target.texts("SELECT rolname::text FROM pg_roles")
    let user: String = try target.texts("SELECT session_user::text").joined()
    let isSuperuser: Bool = try target.setting("is_superuser") == "on"
    // The provider's roles are needed only if the dump has objects that refer to them.
    let isNew: String = """
      r.rolname <> ALL (\(CatalogScope.array(existing))) AND (\(MovedRoles.isOrdinary("r.rolname")) OR r.oid IN (
        SELECT refobjid FROM pg_shdepend s WHERE dbid = \(CutoverServer.ownDatabase) AND deptype <> 'i'
          AND (objid >= 16384 OR classid = 'pg_namespace'::regclass) AND classid <> 'pg_default_acl'::regclass
          AND NOT \(CatalogScope.depends("s.classid", "s.objid", as: "e"))))
      """
    let created: [String] = try source.client.texts("SELECT rolname::text FROM pg_roles r WHERE \(isNew) ORDER BY 1")
    try target.run("BEGIN")
    for name in created { try target.run("CREATE ROLE \(name.asSQLIdentifier)") }
    try attempt(attributes(of: created, isSuperuser: isSuperuser), on: target)
    try attempt(memberships(of: created, among: existing + created, except: user), on: target)
    try attempt(settings(of: "setdatabase = 0 AND \(Self.isAmong("setrole", created))", in: nil), on: target)
    if source.version >= 15 { try attempt(parameterPrivileges(of: created), on: target) }
    if !isSuperuser { try empower(user, on: target) }
    try target.run("COMMIT")
    let logins: [String] = try source.client.texts(
      "SELECT quote_ident(rolname) FROM pg_roles WHERE rolcanlogin AND \(Self.isAmong("oid", created)) ORDER BY 1")
    guard !logins.isEmpty else { return }
    onProgress("note: passwords are not copied; set those of \(logins.joined(separator: ", ")) with \\password in psql")
  }
  /// Copies the privileges and settings of the database, and gives it the source's values of parameters that differ.
  func configure(_ database: String, on target: AdminClient) throws(SQLError) {
    let name: String = AdminClient.literal(database)
    let own: String = "pg_database WHERE datname = current_database()"
    // The settings that a role already has on the target take effect without a copy.
    let present: [String] = try target.texts(
      "SELECT concat(pg_get_userbyid(setrole), '.', name, '=', value) FROM \(MovedRoles.settings) WHERE setrole <> 0")
    let missing: String = """
      (setrole = 0 OR concat(pg_get_userbyid(setrole), '.', name, '=', value) <> ALL (\(CatalogScope.array(present))))
      """
    let privileges: String = """
      SELECT 'the privileges on the database', format('REVOKE ALL ON DATABASE %I FROM PUBLIC; ', \(name)) || coalesce((
          SELECT string_agg(format('GRANT %s ON DATABASE %I TO %s %s', privilege_type, \(name), \(Self.grantee),
            CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END), '; ') FROM aclexplode(nullif(datacl, '{}'))
          WHERE grantee <> datdba AND pg_get_userbyid(grantee) !~ '\(MovedRoles.ofProvider)'), '')
        FROM \(own) AND datacl IS NOT NULL
      UNION ALL SELECT 'the connection limit', format('ALTER DATABASE %I CONNECTION LIMIT %s', \(name), datconnlimit)
        FROM \(own) AND datconnlimit <> -1
      """
    let parameters: DatabaseParameters = try DatabaseParameters(of: source.client)
    let adopted: [String] = try parameters.differences(from: DatabaseParameters(of: target)).compactMap {
      guard case .values = $0.difference.kind, parameters.stored[$0.parameter] == nil,
        let value = parameters.effective[$0.parameter]?.value
      else { return nil }
      return "UNION ALL SELECT 0, 0, \(AdminClient.literal($0.parameter)), \(AdminClient.literal(value))"
    }
    let all: String = "(TABLE stored \(adopted.joined(separator: " "))) settings"
    try target.run("BEGIN")
    try attempt(
      "WITH stored AS (SELECT * FROM \(MovedRoles.settings)) " + settings(of: missing, in: database, from: all),
      on: target)
    try attempt(privileges, on: target)
    try target.run("COMMIT")
  }

  /// Runs the statements that a query of the source returns, each after a description, in the open transaction.
  private func attempt(_ query: String, on target: AdminClient) throws(SQLError) {
    for row in try source.client.run(query) {
      let (subject, statement): (String, String) = (try row.get(0), try row.get(1))
      do throws(SQLError) { try target.run("SAVEPOINT one; \(statement); RELEASE one") } catch {
        guard error.code != .connectionLost, error.isAnswer else { throw error }
        try target.run("ROLLBACK TO one; RELEASE one")
        onProgress("note: the target has refused \(subject): \(error.message)")
      }
    }
  }
  /// Makes the target's user a member of the owners and of its groups on the source, and lets it see all rows.
  private func empower(_ user: String, on target: AdminClient) throws(SQLError) {
    let name: String = AdminClient.literal(user)
    let held: [String] = try target.texts("SELECT rolname::text FROM pg_roles WHERE pg_has_role(oid, 'USAGE')")
    let options: String = try target.majorVersion() >= 16 ? " WITH INHERIT TRUE, SET TRUE" : ""
    // The objects of the superuser that `initdb` has created have no rows in `pg_shdepend`.
    try attempt(
      """
      SELECT format('the membership of its user in %I', rolname), format('GRANT %I TO %I\(options)', rolname, \(name))
      FROM pg_roles r WHERE \(MovedRoles.isOrdinary("rolname")) AND rolname <> ALL (\(CatalogScope.array(held)))
        AND (oid = 10 OR oid IN (SELECT refobjid FROM pg_shdepend WHERE deptype = 'o' AND (dbid = \(CutoverServer.ownDatabase)
            OR (classid, objid) = ('pg_database'::regclass, \(CutoverServer.ownDatabase))))
          OR oid IN (SELECT roleid FROM \(CatalogScope.grants(where: "r.rolname = \(name)")) WHERE has_inherit))
      ORDER BY rolname
      """, on: target)
    let needsBypass: Bool = try !source.client.run(
      """
      SELECT FROM \(CutoverServer.userRelations) AND relrowsecurity
        AND (relforcerowsecurity OR \(CutoverServer.isOfExtension)) LIMIT 1
      """
    ).isEmpty
    guard needsBypass, try target.run("SELECT FROM pg_roles WHERE rolname = session_user AND rolbypassrls").isEmpty
    else { return }
    try target.run("ALTER ROLE SESSION_USER BYPASSRLS")
    onProgress(
      "note: \(user) now has BYPASSRLS on the target; if the application uses it, set NOBYPASSRLS after the move")
  }

  // MARK: Queries that return statements

  private static let grantee: String = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END"
  private static func isAmong(_ role: String, _ names: [String]) -> String {
    "pg_get_userbyid(\(role)) = ANY (\(CatalogScope.array(names))) AND \(MovedRoles.isOrdinary("pg_get_userbyid(\(role))"))"
  }
  private func attributes(of roles: [String], isSuperuser: Bool) -> String {
    let replication: String =
      isSuperuser ? "ALTER ROLE %I REPLICATION" : "GRANT \(MovedRoles.replication) TO %I"
    return """
      SELECT format('%s of the role %I', subject, rolname), format(statement, rolname, value) FROM pg_roles r, LATERAL (VALUES
          (1, 'the attributes', 'ALTER ROLE %I %s', concat_ws(' ', CASE WHEN rolcanlogin THEN 'LOGIN' END,
            CASE WHEN NOT rolinherit THEN 'NOINHERIT' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
            CASE WHEN rolcreaterole THEN 'CREATEROLE' END, 'CONNECTION LIMIT ' || rolconnlimit,
            'VALID UNTIL ' || quote_literal(rolvaliduntil))),
          (2, 'the comment', 'COMMENT ON ROLE %I IS %L', shobj_description(r.oid, 'pg_authid')),
          (3, 'BYPASSRLS', 'ALTER ROLE %I BYPASSRLS', CASE WHEN rolbypassrls OR rolsuper AND NOT \(isSuperuser) THEN '' END),
          (4, 'REPLICATION', '\(replication)', CASE WHEN \(MovedRoles.mayReplicate) AND NOT rolsuper THEN '' END),
          (5, 'SUPERUSER', 'ALTER ROLE %I SUPERUSER', CASE WHEN rolsuper AND \(isSuperuser) THEN '' END)
        ) steps (step, subject, statement, value)
      WHERE value IS NOT NULL AND \(Self.isAmong("r.oid", roles)) ORDER BY rolname, step
      """
  }
  /// Leaves out `rds_iam`, through which the target's user would lose its password once it joins a member.
  private func memberships(of roles: [String], among all: [String], except user: String) -> String {
    let condition: String = """
      (\(Self.isAmong("member", roles)) OR g.rolname = ANY (\(CatalogScope.array(roles))))
        AND \(MovedRoles.isOrdinary("r.rolname")) AND r.rolname <> \(AdminClient.literal(user))
        AND g.rolname = ANY (\(CatalogScope.array(all)))
        AND g.rolname NOT IN ('rds_iam', '\(MovedRoles.replication)', '\(PostgreSQLEngine.rotationGroup)')
      """
    let options: String =
      source.version >= 16
      ? "format('WITH ADMIN %s, INHERIT %s, SET %s', has_admin::text, has_inherit::text, has_set::text)"
      : "CASE WHEN has_admin THEN 'WITH ADMIN OPTION' END"
    return """
      SELECT format('the membership of %s in %s', member::regrole, roleid::regrole),
        format('GRANT %s TO %s %s', quote_ident(pg_get_userbyid(roleid)), member::regrole, \(options))
      FROM \(CatalogScope.grants(where: condition)) ORDER BY 1
      """
  }
  private func settings(of condition: String, in database: String?, from rows: String = CatalogScope.settings) -> String
  {
    let name: String = database.map(AdminClient.literal) ?? "NULL::text"
    let elements: String = #"""
      coalesce((SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
        FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^\s,"][^\s,]*)', 'g') part), '''''')
      """#
    return """
      SELECT concat('the setting ', name, ' of the role ' || nullif(setrole, 0)::regrole),
        format('ALTER %s SET %I TO %s', concat_ws(' IN ', 'ROLE ' || nullif(setrole, 0)::regrole,
          'DATABASE ' || quote_ident(\(name))), name, CASE WHEN \(CatalogScope.isQuotedList) THEN \(elements)
          ELSE quote_literal(value) END)
      FROM \(rows) WHERE \(condition) AND (setrole = 0 OR \(MovedRoles.isOrdinary("pg_get_userbyid(setrole)"))) ORDER BY 1
      """
  }
  private func parameterPrivileges(of roles: [String]) -> String {
    """
    SELECT format('the privilege %s of %s on the parameter %s', privilege_type, \(Self.grantee), parname),
      format('GRANT %s ON PARAMETER %I TO %s %s', privilege_type, parname, \(Self.grantee),
        CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
    FROM pg_parameter_acl, aclexplode(nullif(paracl, '{}')) WHERE grantee <> 10 AND \(Self.isAmong("grantee", roles)) ORDER BY 1
    """
  }
}
