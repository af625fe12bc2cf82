// What a cutover compares in a database beyond a blue/green deployment, whose clusters begin as physical copies.
//
// Each major version prints expressions differently, and even one version does so before and after a dump. An
// expression is therefore wrapped in a statement that creates a temporary object, from which the target can print
// both texts in its own way. The queries need `quote_all_identifiers`, which makes those statements valid everywhere.
extension CatalogScope {
  /// The temporary view that a definition creates, unless it creates a function.
  static let probe: String = "pg_temp.borealis_probe"
  /// The catalogs that the queries depend on, apart from those of roles.
  static let catalogs: [String] = """
    aggregate amop attrdef attribute cast class collation constraint conversion default_acl depend enum event_trigger
    extension foreign_data_wrapper foreign_server foreign_table index inherits namespace opclass operator policy proc range
    rewrite sequence trigger ts_config ts_config_map ts_dict type
    """.split(whereSeparator: \.isWhitespace).map { "pg_\($0)" }
  static let eventTriggerName: String = "format('the event trigger %I', evtname)"

  /// Returns the objects of the database on a server of the given major version.
  func definitions(version: Int) -> [ObjectKind] {
    databaseObjects.map { $0.without("list of defaults") } + relationDefinitions + constraintDefinitions
      + triggerDefinitions + functionDefinitions(version: version) + typeDefinitions + otherDefinitions
      + otherPrivileges
  }

  /// Returns a property for a list of expressions over the rows of `source`, which is SQL for a `FROM` clause.
  private func expression(_ label: String, _ list: String, over source: String = "'(SELECT) empty'") -> Property {
    let view: String = "'CREATE VIEW \(Self.probe) AS SELECT FROM '"
    return Property(label, "\(view) || \(source) || ' WHERE ROW(' || \(list) || ') IS NULL'", .definition)
  }
  private func expression(_ label: String, _ tree: String, of table: String) -> Property {
    expression(label, "pg_get_expr(\(tree), \(table))", over: "\(table)::regclass")
  }
  private static func sorted(_ array: String) -> String {
    ObjectKind.list("SELECT unnest(\(array)) COLLATE \"C\" ORDER BY 1")
  }
  private static func identity(_ catalog: String, _ oid: String) -> String {
    "(pg_identify_object('\(catalog)'::regclass, nullif(\(oid), 0), 0)).identity"
  }

  private var relationDefinitions: [ObjectKind] {
    let collation: String = """
      CASE WHEN attcollation NOT IN (0, 100) THEN quote_ident(attname) || ' ' || attcollation::regcollation END
      """
    let sequence: String = """
      (SELECT format('AS %s INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s CYCLE %s', seqtypid::regtype,
        seqincrement, seqmin, seqmax, seqstart, seqcache, seqcycle) FROM pg_sequence WHERE seqrelid = c.oid)
      """
    let foreign: String = """
      (SELECT concat(srvname, \(Self.sorted("ftoptions")), \(Self.columns("attname || attfdwoptions::text")))
        FROM pg_foreign_table JOIN pg_foreign_server s ON s.oid = ftserver WHERE ftrelid = c.oid)
      """
    let view: String =
      "CASE WHEN relkind IN ('v', 'm') THEN 'CREATE VIEW \(Self.probe) AS ' || pg_get_viewdef(c.oid) END"
    let rule: String = #"""
      format('CREATE VIEW \#(Self.probe) AS TABLE %s; ', ev_class::regclass) || regexp_replace(pg_get_ruledef(oid),
        '^(CREATE RULE ("[^"]*")+ AS\s+ON [A-Z]+ TO )("[^"]*")+\.("[^"]*")+', '\1\#(Self.probe)')
      """#
    return [
      ObjectKind(
        Self.relationName, from: relations,
        [
          Property("collation list", Self.columns(collation)), Property("numbering", sequence),
          Property("partition key", "CASE relkind WHEN 'p' THEN pg_get_partkeydef(c.oid) END"),
          Property("partition bound", "pg_get_expr(relpartbound, c.oid)"), Property("query", view, .definition),
          Property("option list", Self.sorted("CASE relkind WHEN 'v' THEN reloptions END")),
          Property("foreign table", foreign, .hidden),
        ]),
      ObjectKind(
        "format('the default of %s.%I', adrelid::regclass, attname)",
        from: "pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE adrelid IN (\(classes))",
        [expression("", "adbin", of: "adrelid")]),
      ObjectKind(
        Self.policyName, from: policies,
        [expression("condition", "polqual", of: "polrelid"), expression("check", "polwithcheck", of: "polrelid")]),
      ObjectKind(
        "format('the rule %I of %s', rulename, ev_class::regclass)",
        from: "pg_rewrite WHERE rulename <> '_RETURN' AND ev_class IN (\(classes))",
        [Property("", rule, .definition), Property("state", "ev_enabled")]),
    ]
  }
  private var constraintDefinitions: [ObjectKind] {
    let key: String = """
      SELECT concat_ws(' ', coalesce(quote_ident(attname), 'expression'), \(Self.identity("pg_opclass", "indclass[n]")),
        nullif(nullif(indcollation[n], 0), 100)::regcollation, 'ordering ' || nullif(indoption[n], 0))
      FROM generate_series(0, indnatts - 1) n LEFT JOIN pg_attribute ON (attrelid, attnum) = (indrelid, indkey[n]) ORDER BY n
      """
    // The constraints that partitions get from a parent have other names in each version, and version 18 has rows for
    // NOT NULL. An exclusion constraint has its expressions in its index.
    let constraints: String = "pg_constraint x WHERE conparentid = 0 AND contype NOT IN ('n', 't')"
    let terms: String = """
      CASE WHEN contype = 'x' THEN concat_ws(' ', conexclop::regoperator[], condeferrable, condeferred)
        WHEN contype <> 'c' THEN pg_get_constraintdef(oid)
        ELSE concat_ws(' ', 'CHECK', CASE WHEN connoinherit THEN 'NO INHERIT' END,
          CASE WHEN NOT convalidated AND coninhcount = 0 THEN 'NOT VALID' END,
          CASE WHEN to_jsonb(x) ->> 'conenforced' = 'false' THEN 'NOT ENFORCED' END) END
      """
    let isDisabled: String = "EXISTS (SELECT FROM pg_trigger WHERE tgconstraint = x.oid AND tgenabled <> 'O')"
    let value: String = """
      (SELECT format('(SELECT NULL::%s AS value) domain', format_type(typbasetype, typtypmod))
        FROM pg_type WHERE oid = contypid)
      """
    return [
      ObjectKind(
        Self.indexName, from: indexes,
        [
          Property("key", ObjectKind.list(key)), expression("expression", "indexprs", of: "indrelid"),
          expression("condition", "indpred", of: "indrelid"), Property("replica identity", "indisreplident"),
          Property("option NULLS NOT DISTINCT", "coalesce(to_jsonb(i) ->> 'indnullsnotdistinct', 'false')"),
        ]),
      ObjectKind(
        "format('the constraint %I of %s', conname, conrelid::regclass)",
        from: "\(constraints) AND conrelid IN (\(classes))",
        [
          Property("", terms), expression("condition", "conbin", of: "conrelid"),
          Property("state", "CASE WHEN \(isDisabled) THEN 'with changed triggers' ELSE 'enabled' END"),
        ]),
      ObjectKind(
        "format('the constraint %I of the type %s', conname, contypid::regtype)",
        from: "\(constraints) AND contypid IN (SELECT oid FROM \(types))",
        [Property("", terms), expression("condition", "pg_get_expr(conbin, 0)", over: value)]),
    ]
  }
  private var triggerDefinitions: [ObjectKind] {
    // Only `pg_get_triggerdef` can print the condition. `text` skips quotes, in which a name could imitate syntax.
    let text: String = #"(?:[^"'']|"[^"]*"|''[^'']*'')*"#
    let parts: String = #"""
      regexp_match(pg_get_triggerdef(t.oid), '^(\#(text) FOR EACH [A-Z]+ )WHEN \((\#(text))\) (EXECUTE FUNCTION \#(text))$')
      """#
    let rows: String = "format('%1$s old, %1$s new', tgrelid::regclass)"
    let partitions: String = """
      pg_trigger t WHERE tgrelid IN (\(classes)) AND tgenabled <> (SELECT tgenabled FROM pg_trigger WHERE oid = t.tgparentid)
        AND tgconstrrelid = 0
      """
    return [
      ObjectKind(
        Self.triggerName, from: "(SELECT *, CASE WHEN tgqual IS NOT NULL THEN \(parts) END AS part FROM \(triggers)) t",
        [
          Property("", "coalesce(part[1] || part[3], pg_get_triggerdef(t.oid))", .hidden),
          expression("condition", "part[2]", over: rows),
        ]),
      ObjectKind("'the changed state of ' || \(Self.triggerName)", from: partitions, [Property("", "tgenabled")]),
      ObjectKind(
        Self.eventTriggerName, from: objects("pg_event_trigger"),
        [
          Property("", "concat_ws(' ', evtevent, \(Self.sorted("evttags")), evtfoid::regprocedure)"),
          Property("state", "evtenabled"),
        ]),
    ]
  }
  private func functionDefinitions(version: Int) -> [ObjectKind] {
    let body: String = """
      format('CREATE %s pg_temp.%I(%s) %s LANGUAGE sql ', CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END,
        proname, pg_get_function_arguments(x.oid), 'RETURNS ' || pg_get_function_result(x.oid))
        || pg_get_function_sqlbody(x.oid)
      """
    let attributes: String = """
      format('kind %s, language %s, volatility %s, parallel %s, strict %s, leakproof %s', prokind,
        (SELECT lanname FROM pg_language WHERE oid = prolang), provolatile, proparallel, proisstrict, proleakproof)
      """
    let settings: String = """
      SELECT lower(name) || '=' || \(Self.settingValue) COLLATE "C" FROM unnest(proconfig) AS entry,
        split_part(entry, '=', 1) AS name, substr(entry, length(name) + 2) AS value ORDER BY 1
      """
    let aggregate: String = """
      (SELECT concat_ws(' ', aggkind, aggtransfn::regprocedure, aggfinalfn::regprocedure, aggcombinefn::regprocedure,
        aggmtransfn::regprocedure, aggminvtransfn::regprocedure, aggmfinalfn::regprocedure, aggsortop::regoperator,
        quote_nullable(agginitval), quote_nullable(aggminitval)) FROM pg_aggregate WHERE aggfnoid = x.oid)
      """
    let properties: [Property] = [
      Property("result", "pg_get_function_result(x.oid)"), Property("attribute list", attributes),
      Property(
        "argument list", "concat_ws(' ', proargnames, proargmodes, array_to_string(proallargtypes::regtype[], ','))"),
      expression("default list", "pg_get_expr(proargdefaults, 0)"), Property("library", "probin"),
      Property("setting list", ObjectKind.list(settings), .hidden), Property("aggregation", aggregate),
    ]
    let bodies: [Property] = version >= 14 ? [Property("SQL body", body, .definition)] : []
    return [ObjectKind(Self.functionName, from: functions, properties + bodies)]
  }
  private var typeDefinitions: [ObjectKind] {
    let labels: String = "SELECT quote_literal(enumlabel) FROM pg_enum WHERE enumtypid = x.oid ORDER BY enumsortorder"
    let base: String = """
      CASE typtype WHEN 'd' THEN concat_ws(' ', format_type(typbasetype, typtypmod),
          CASE WHEN typnotnull THEN 'NOT NULL' END, nullif(nullif(typcollation, 0), 100)::regcollation)
        WHEN 'r' THEN (SELECT concat_ws(' ', rngsubtype::regtype, \(Self.identity("pg_opclass", "rngsubopc")),
          nullif(nullif(rngcollation, 0), 100)::regcollation, nullif(rngcanonical::oid, 0)::regprocedure)
          FROM pg_range WHERE rngtypid = x.oid)
        WHEN 'b' THEN concat_ws(' ', typinput::regprocedure, typoutput::regprocedure) END
      """
    return [
      ObjectKind(
        Self.typeName, from: types,
        [
          Property("label list", ObjectKind.list(labels)), Property("base", base),
          expression("default", "pg_get_expr(typdefaultbin, 0)"),
        ])
    ]
  }
  private var otherDefinitions: [ObjectKind] {
    func kind(_ catalog: String, _ prefix: String?, _ terms: String, _ more: [Property] = []) -> ObjectKind {
      ObjectKind(
        "(SELECT format('the %s %s', type, identity) FROM pg_identify_object(x.tableoid, x.oid, 0))",
        from: objects(catalog, schema: prefix.map { $0 + "namespace" }),
        [Property("", "concat_ws(' ', \(terms))", .hidden)] + more
          + [prefix].compactMap { $0.map { Property("owner", "\($0)owner::regrole") } })
    }
    let mappings: String = """
      SELECT maptokentype || \(Self.identity("pg_ts_dict", "mapdict")) FROM pg_ts_config_map WHERE mapcfg = x.oid
      ORDER BY maptokentype, mapseqno
      """
    let operators: String = """
      SELECT concat(amopstrategy, amopopr::regoperator) COLLATE "C" FROM pg_amop WHERE amopfamily = opcfamily ORDER BY 1
      """
    // The locale of ICU has a different column in each version.
    let locale: String = "coalesce(to_jsonb(x) ->> 'colllocale', to_jsonb(x) ->> 'colliculocale', collcollate)"
    return [
      kind("pg_collation", "coll", "collprovider, collisdeterministic, \(locale), to_jsonb(x) ->> 'collicurules'"),
      kind("pg_conversion", "con", "conforencoding, contoencoding, conproc::regprocedure, condefault"),
      kind("pg_operator", "opr", "oprcode::regprocedure, oprcom::regoperator, oprnegate::regoperator"),
      kind("pg_opclass", "opc", "opcintype::regtype, opcdefault, \(ObjectKind.list(operators))"),
      kind("pg_ts_config", "cfg", "\(Self.identity("pg_ts_parser", "cfgparser")), \(ObjectKind.list(mappings))"),
      kind("pg_ts_dict", "dict", "\(Self.identity("pg_ts_template", "dicttemplate")), dictinitoption"),
      kind("pg_cast", nil, "castfunc::regprocedure, castcontext, castmethod"),
      kind("pg_foreign_data_wrapper", nil, "fdwhandler::regprocedure, fdwoptions", access("fdwacl", "'F'", "fdwowner")),
      kind(
        "pg_foreign_server", nil, "\(Self.identity("pg_foreign_data_wrapper", "srvfdw")), \(Self.sorted("srvoptions"))",
        access("srvacl", "'S'", "srvowner")),
      ObjectKind(
        "format('the extension %I', extname)", from: "pg_extension", [Property("schema", "extnamespace::regnamespace")]),
    ]
  }
  /// The default privileges, and those that users have changed on the objects of the server and its extensions.
  private var otherPrivileges: [ObjectKind] {
    let defaults: String = """
      concat('the default privileges of ', defaclrole::regrole, ' on ', CASE defaclobjtype WHEN 'r' THEN 'tables'
          WHEN 'S' THEN 'sequences' WHEN 'f' THEN 'functions' WHEN 'T' THEN 'types' WHEN 'n' THEN 'schemas'
          ELSE 'large objects' END, ' in ' || nullif(defaclnamespace, 0)::regnamespace)
      """
    let isMember: String = Self.depends("x.tableoid", "x.oid", as: "e")
    let changed: String = """
      (SELECT tableoid, oid, proowner, 'f', proacl FROM pg_proc x
          WHERE proacl IS NOT NULL AND (pronamespace = 'pg_catalog'::regnamespace OR \(isMember))
        UNION ALL SELECT tableoid, oid, relowner, CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, relacl FROM pg_class x
          WHERE relacl IS NOT NULL AND (relnamespace = 'pg_catalog'::regnamespace OR \(isMember))
        UNION ALL SELECT tableoid, oid, nspowner, 'n', nspacl FROM pg_namespace x WHERE \(isMember)
        UNION ALL SELECT tableoid, oid, fdwowner, 'F', fdwacl FROM pg_foreign_data_wrapper x WHERE \(isMember)
      ) o (catalog, id, owner, kind, list) LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (catalog, id, 0)
      WHERE list IS DISTINCT FROM initprivs
        AND \(privileges("list", "kind", "owner")) <> \(privileges("initprivs", "kind", "owner"))
      """
    return [
      ObjectKind(
        defaults, from: "pg_default_acl WHERE pg_get_userbyid(defaclrole) !~ '\(ignoredGrantees)'",
        [Property("access list", privileges("defaclacl", "'r'", "defaclrole"))]),
      ObjectKind(
        "(SELECT format('the changed access list of the %s %s', type, identity) FROM pg_identify_object(catalog, id, 0))",
        from: changed, [Property("", privileges("list", "kind", "owner"))]),
    ]
  }
}
