/// The objects of the system catalogs that both a blue/green deployment and a cutover compare.
///
/// The properties have no expressions, and contain only what `pg_upgrade` and `pg_dump` preserve.
struct CatalogScope {
  typealias Property = ObjectKind.Property
  /// The rows of the settings of roles and databases, with the columns `name` and `value`.
  static let settings: String = """
    pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) AS entry,
      split_part(entry, '=', 1) AS name, substr(entry, length(name) + 2) AS value
    """
  /// The SQL condition that `name` is a parameter whose value is a list of quoted names.
  static let isQuotedList: String = "name ~* '^(search_path|temp_tablespaces|[a-z]+_preload_libraries)$'"
  static let settingValue: String = "CASE WHEN \(isQuotedList) THEN translate(value, ' \"', '') ELSE value END"

  /// The regular expression for the schemas that are left out.
  var ignoredSchemas: String = "^pg_|^information_schema$"
  /// The regular expression for the roles whose privileges are left out.
  let ignoredGrantees: String
  /// Whether the objects that belong to an extension are included.
  var hasExtensionMembers: Bool = true
  /// Whether the privilege MAINTAIN is included, which a move to version 17 adds.
  var hasMaintain: Bool = false
  /// The roles that count as one owner of what a server creates itself.
  var administrators: [String] = []

  // MARK: Parts of queries

  var schemas: String { "SELECT oid FROM pg_namespace WHERE nspname !~ '\(ignoredSchemas)'" }
  var classes: String {
    """
    SELECT oid FROM pg_class k WHERE relnamespace IN (\(schemas)) AND \(isIncluded("k.tableoid", "k.oid"))
      AND \(isIncluded("'pg_type'::regclass", "k.reltype"))
    """
  }
  static func depends(_ catalog: String, _ oid: String, as type: String) -> String {
    "EXISTS (SELECT FROM pg_depend p WHERE p.classid = \(catalog) AND p.objid = \(oid) AND p.deptype = '\(type)')"
  }
  func isIncluded(_ catalog: String, _ oid: String) -> String {
    hasExtensionMembers ? "true" : "NOT " + Self.depends(catalog, oid, as: "e")
  }
  /// Returns the clauses for the rows `x` of a catalog, without parts of other objects, such as array types.
  func objects(_ catalog: String, schema: String? = nil) -> String {
    """
    \(catalog) x WHERE \(schema.map { "x.\($0) IN (\(schemas))" } ?? "x.oid >= 16384")
      AND \(isIncluded("x.tableoid", "x.oid")) AND NOT \(Self.depends("x.tableoid", "x.oid", as: "i"))
    """
  }
  static func array(_ texts: [String]) -> String {
    "ARRAY[\(texts.map(AdminClient.literal).joined(separator: ", "))]::text[]"
  }
  /// Returns the SQL for the effective privileges on an object, of the type `kind` for `acldefault`.
  func privileges(_ list: String, _ kind: String, _ owner: String) -> String {
    ObjectKind.list(
      """
      SELECT DISTINCT concat_ws(' ', privilege_type, 'for', CASE grantee WHEN 0 THEN 'PUBLIC' WHEN \(owner) THEN 'the owner'
          ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END) COLLATE "C"
      FROM aclexplode(nullif(coalesce(\(list), acldefault((\(kind))::"char", \(owner))), '{}'))
      WHERE (\(hasMaintain) OR privilege_type <> 'MAINTAIN')
        AND (grantee IN (0, \(owner)) OR pg_get_userbyid(grantee) !~ '\(ignoredGrantees)') ORDER BY 1
      """)
  }
  /// Returns the owner and the privileges; `isBuiltIn` is the SQL condition that the server has created the object.
  func access(_ list: String, _ kind: String, _ owner: String, isBuiltIn: String = "false") -> [Property] {
    let name: String = """
      CASE WHEN \(isBuiltIn) AND pg_get_userbyid(\(owner)) = ANY (\(Self.array(administrators))) THEN 'an administrator'
        ELSE \(owner)::regrole::text END
      """
    return [Property("owner", name), Property("access list", privileges(list, kind, owner))]
  }
  /// Returns the SQL of a list that describes the columns of the relation `c`, and omits NULLs.
  static func columns(_ description: String, orderedBy order: String = "attname") -> String {
    ObjectKind.list(
      "SELECT \(description) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY \(order)"
    )
  }

  // MARK: The objects of a server

  /// Returns the roles `r` that meet a condition.
  static func roles(where condition: String) -> ObjectKind {
    let attributes: [(String, String)] = [
      ("SUPERUSER", "rolsuper"), ("INHERIT", "rolinherit"), ("CREATEROLE", "rolcreaterole"),
      ("CREATEDB", "rolcreatedb"), ("LOGIN", "rolcanlogin"), ("REPLICATION", "rolreplication"),
      ("BYPASSRLS", "rolbypassrls"),
    ]
    return ObjectKind(
      "format('the role %I', rolname)", from: "pg_roles r WHERE \(condition)",
      attributes.map { Property("attribute \($0)", $1) } + [
        Property("connection limit", "rolconnlimit"), Property("comment", "shobj_description(oid, 'pg_authid')"),
      ])
  }
  /// Returns the clauses for the memberships of the roles `r` in the groups `g` that meet a condition.
  static func grants(where condition: String) -> String {
    """
    (SELECT member, roleid, bool_or(admin_option) AS has_admin,
        bool_or(coalesce((to_jsonb(m) ->> 'inherit_option')::bool, r.rolinherit)) AS has_inherit,
        bool_or(coalesce((to_jsonb(m) ->> 'set_option')::bool, true)) AS has_set
      FROM pg_auth_members m JOIN pg_roles r ON r.oid = member JOIN pg_roles g ON g.oid = roleid
      WHERE \(condition) GROUP BY member, roleid) grants
    """
  }
  static func memberships(where condition: String) -> ObjectKind {
    ObjectKind(
      "format('the membership of %s in %s', member::regrole, roleid::regrole)", from: grants(where: condition),
      [
        Property("option ADMIN", "has_admin"), Property("option INHERIT", "has_inherit"),
        Property("option SET", "has_set"),
      ])
  }
  /// Returns the privileges on parameters, which exist since version 15, whose `grantee` meets a condition.
  static func parameterPrivileges(where condition: String) -> ObjectKind {
    ObjectKind(
      "format('the privilege %s of %s on the parameter %s', privilege_type, grantee::regrole, parname)",
      from: "pg_parameter_acl, aclexplode(nullif(paracl, '{}')) WHERE \(condition)",
      [Property("grant option", "is_grantable")])
  }

  // MARK: The objects of a database

  static let functionName: String = "format('the function %s', x.oid::regprocedure)"
  static let typeName: String = "format('the type %s', x.oid::regtype)"
  static let relationName: String = "format('the relation %s', c.oid::regclass)"
  static let indexName: String = "format('the valid index %s', indexrelid::regclass)"
  static let policyName: String = "format('the policy %I of %s', polname, polrelid::regclass)"
  static let triggerName: String = "format('the trigger %I of %s', tgname, tgrelid::regclass)"
  var functions: String { objects("pg_proc", schema: "pronamespace") }
  var types: String { objects("pg_type", schema: "typnamespace") }
  var relations: String { "pg_class c WHERE oid IN (\(classes)) AND relkind NOT IN ('i', 'I')" }
  var indexes: String { "pg_index i WHERE indisvalid AND indrelid IN (\(classes))" }
  var policies: String { "pg_policy WHERE polrelid IN (\(classes))" }
  var triggers: String { "pg_trigger t WHERE NOT tgisinternal AND tgparentid = 0 AND tgrelid IN (\(classes))" }

  private var relationProperties: [Property] {
    let column: String = """
      concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod), CASE WHEN attnotnull THEN 'NOT NULL' END,
        'identity ' || nullif(attidentity::text, ''), 'generated ' || nullif(attgenerated::text, ''))
      """
    let granted: String = """
      CASE WHEN attacl IS NOT NULL THEN quote_ident(attname) || ': '
        || replace(nullif(\(privileges("attacl", "'c'", "relowner")), ''), chr(10), ', ') END
      """
    let parents: String = """
      SELECT concat(inhparent::regclass, nullif(to_jsonb(h) ->> 'inhdetachpending', 'false'))
      FROM pg_inherits h WHERE inhrelid = c.oid ORDER BY inhseqno
      """
    let security: String = """
      concat_ws(' and ', CASE WHEN relrowsecurity THEN 'enabled' END, CASE WHEN relforcerowsecurity THEN 'forced' END)
      """
    return access("relacl", "CASE relkind WHEN 'S' THEN 's' ELSE 'r' END", "relowner") + [
      Property("kind", "relkind"), Property("row-level security", security),
      Property("replica identity", "relreplident"), Property("column list", Self.columns(column)),
      Property("column order", Self.columns("quote_ident(attname)", orderedBy: "attnum")),
      Property("list of defaults", Self.columns("CASE WHEN atthasdef THEN quote_ident(attname) END")),
      Property("column access list", Self.columns(granted)), Property("parent", ObjectKind.list(parents)),
    ]
  }
  var databaseObjects: [ObjectKind] {
    let roles: String = ObjectKind.list("SELECT unnest(polroles)::regrole::text COLLATE \"C\" ORDER BY 1")
    return [
      ObjectKind(
        "format('the schema %I', nspname)", from: objects("pg_namespace", schema: "oid"),
        access("nspacl", "'n'", "nspowner", isBuiltIn: "nspname = 'public'")),
      ObjectKind(Self.relationName, from: relations, relationProperties),
      ObjectKind(
        Self.indexName, from: indexes,
        [
          Property("table", "indrelid::regclass"), Property("uniqueness", "indisunique"),
          Property("number of columns", "indnatts"),
        ]),
      ObjectKind(
        Self.policyName, from: policies,
        [Property("command", "polcmd"), Property("permissiveness", "polpermissive"), Property("role list", roles)]),
      ObjectKind(
        Self.triggerName, from: triggers,
        [Property("function", "tgfoid::regprocedure"), Property("state", "tgenabled")]),
      ObjectKind(
        Self.functionName, from: functions,
        access("proacl", "'f'", "proowner") + [
          Property("body", "md5(prosrc)", .hidden), Property("attribute SECURITY DEFINER", "prosecdef"),
        ]),
      ObjectKind(Self.typeName, from: types, access("typacl", "'T'", "typowner") + [Property("kind", "typtype")]),
    ]
  }
}
