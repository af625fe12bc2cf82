import BorealisComputeEngine

/// Which roles take part in a move, and which belong to one of the two servers.
struct MovedRoles {
  /// The regular expression for the roles that RDS, Aurora and Borealis create for themselves.
  static let ofProvider: String = """
    ^(rds(admin|proxyadmin|repladmin|topmgr|writeforwarduser)|rds_(ad|extension|iam|password|replication|reserved|\
    superuser)|borealis(admin|_blue_green|_rotating|_previous_[0-9a-f]{32}))$
    """
  /// The provider's role that stands for the attribute `REPLICATION`.
  static let replication: String = "rds_replication"

  /// The source's roles, except those of PostgreSQL and of the provider.
  let moved: [String]
  /// The users of the cutover and the superusers that `initdb` has created, whose rights the move itself requires.
  let administrators: [String]
  /// The provider's roles that both servers have, and whose members are therefore compared.
  let commonGroups: [String]

  init(source: AdminClient, target: AdminClient) throws(SQLError) {
    let names: String = "SELECT rolname::text FROM pg_roles WHERE"
    moved = try source.texts("\(names) \(Self.isOrdinary("rolname")) ORDER BY 1")
    let own: String = "\(names) oid = 10 OR rolname = session_user"
    administrators = try source.texts(own) + target.texts(own)
    let groups: String =
      "\(names) rolname ~ '\(Self.ofProvider)' AND rolname ~ '^rds_' AND rolname <> '\(Self.replication)'"
    let available: [String] = try target.texts(groups)
    commonGroups = try source.texts(groups).filter(available.contains)
  }
  /// Returns the SQL condition that a name is neither that of a predefined role nor that of the provider's.
  static func isOrdinary(_ name: String) -> String { "\(name) !~ '^pg_|\(ofProvider)'" }
  /// The SQL condition that the role `r` may open replication connections.
  static let mayReplicate: String = """
    (rolreplication OR rolsuper OR coalesce(pg_has_role(r.oid, to_regrole('\(replication)')::oid, 'USAGE'), false))
    """
  /// The rows of `CatalogScope.settings` that take effect in this database, for each role and for all (`setrole` 0).
  static let settings: String = """
    (SELECT DISTINCT ON (setrole, lower(name)) setrole, setdatabase, name, value FROM \(CatalogScope.settings)
      WHERE setdatabase = 0 OR datname = current_database() ORDER BY setrole, lower(name), setdatabase DESC) settings
    """

  /// Returns the roles with their memberships, settings and user mappings.
  ///
  /// A role that only the target has is left out, unless it is a member of one that moves.
  func kinds(isSource: Bool, version: Int) -> [ObjectKind] {
    typealias Property = ObjectKind.Property
    func isMoved(_ name: String) -> String {
      isSource ? Self.isOrdinary(name) : "\(name) = ANY (\(CatalogScope.array(moved)))"
    }
    func isNoAdministrator(_ name: String) -> String { "\(name) <> ALL (\(CatalogScope.array(administrators)))" }
    var roles: ObjectKind = CatalogScope.roles(where: "\(isMoved("rolname")) AND \(isNoAdministrator("rolname"))")
      .without("comment", "attribute REPLICATION")
    roles.properties += [
      Property("attribute REPLICATION", "\(Self.mayReplicate) AND NOT rolsuper"),
      Property("expiry", "coalesce(rolvaliduntil, 'infinity')"),
    ]
    let memberships: String = """
      \(Self.isOrdinary("r.rolname")) AND \(isNoAdministrator("r.rolname"))
        AND (\(isMoved("r.rolname")) OR \(isMoved("g.rolname")))
        AND (g.rolname !~ '\(Self.ofProvider)' OR g.rolname = ANY (\(CatalogScope.array(commonGroups))))
      """
    let setting: String = "format('the setting %s of the role %s', lower(name), setrole::regrole)"
    let settings: String = "\(Self.settings) WHERE setrole <> 0 AND \(isMoved("pg_get_userbyid(setrole)"))"
    let grantees: String = """
      grantee = 0 OR \(isMoved("pg_get_userbyid(grantee)")) AND \(isNoAdministrator("pg_get_userbyid(grantee)"))
      """
    return [
      roles, CatalogScope.memberships(where: memberships),
      ObjectKind(setting, from: "\(settings) AND name !~ '[.]'", [Property("", CatalogScope.settingValue)]),
      ObjectKind(setting, from: "\(settings) AND name ~ '[.]'", [Property("", "value", .hidden)]),
      // Only the mapped user and a superuser can read the options.
      ObjectKind("format('the user mapping of %I for the server %I', usename, srvname)", from: "pg_user_mappings", []),
    ] + (version >= 15 ? [CatalogScope.parameterPrivileges(where: grantees)] : [])
  }
}
