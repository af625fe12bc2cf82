import BorealisComputeEngine

/// A database of a server.
struct ListedDatabase: Sendable {
  let oid: Int
  let name: String
  let allowsConnections: Bool
}

/// An index that `disableIndexes` has taken out of use, and that has not been rebuilt or dropped since.
struct DisabledIndex: Sendable {
  let oid: Int
  /// Whether it is a unique index or belongs to an exclusion constraint.
  let isConstraint: Bool
  let isOwnedBySuperuser: Bool
}

// The SQL with which indexes are taken out of use and rebuilt after a change of glibc.
extension AdminClient {
  /// The SQL condition that a row of `pg_index` is a `DisabledIndex`.
  ///
  /// PostgreSQL never sets `indcheckxmin` for a live index that is not ready, so that flag tells these indexes from
  /// those of a failed `CREATE INDEX CONCURRENTLY`. A successful `REINDEX` makes the index valid and ready again.
  static let isDisabled: String = "indislive AND indcheckxmin AND NOT indisvalid AND NOT indisready"

  /// Lists the databases except `template0` and those whose removal was interrupted, which have the limit -2.
  func listDatabases() throws(SQLError) -> [ListedDatabase] {
    try run(
      """
      SELECT oid::bigint, datname::text, datallowconn FROM pg_database
      WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY oid
      """
    ).map { row throws(SQLError) in
      ListedDatabase(oid: try row.get(0), name: try row.get(1), allowsConnections: try row.get(2))
    }
  }
  /// Opens the session of a database, even if that database does not allow connections.
  func open(_ database: ListedDatabase) throws(SQLError) {
    guard !database.allowsConnections else { return }
    let allow: String = "ALTER DATABASE \(database.name.asSQLIdentifier) ALLOW_CONNECTIONS"
    try run("\(allow) true")
    let failure: SQLError?
    do throws(SQLError) {
      try run("SELECT", in: database.name)
      failure = nil
    } catch { failure = error }
    // The session stays open when new ones are refused again.
    try run("\(allow) false")
    if let failure { throw failure }
  }

  /// Keeps the server from reading and updating all indexes except the plain ones on numbers, times and UUIDs.
  ///
  /// An index without a collation can still depend on one, for example through `jsonb`, a range or a predicate. An
  /// index that was invalid before does not become a `DisabledIndex`, so it is not rebuilt. Only prepared transactions
  /// can have locked a row, and the next rebuild repeats this statement after they have ended.
  func disableIndexes(in database: String) throws(SQLError) {
    try run(
      """
      UPDATE pg_index SET indisvalid = false, indisready = false, indcheckxmin = indisvalid WHERE indexrelid IN (
        SELECT indexrelid FROM pg_index i JOIN pg_class c ON c.oid = indexrelid
        WHERE c.oid >= 16384 AND relkind = 'i' AND relpersistence <> 't' AND indisready
          AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass)
            AND opcintype <> ALL ('{bool,int2,int4,int8,oid,numeric,date,timestamp,timestamptz,uuid}'::regtype[])))
        FOR UPDATE OF i SKIP LOCKED)
      """, in: database)
  }
  /// Returns the disabled indexes of a database, those of constraints first.
  func disabledIndexes(in database: String) throws(SQLError) -> [DisabledIndex] {
    try run(
      """
      SELECT c.oid::bigint, indisunique OR indisexclusion, rolsuper
      FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_roles r ON r.oid = relowner
      WHERE \(Self.isDisabled) ORDER BY 2 DESC, 1
      """, in: database
    ).map { row throws(SQLError) in
      DisabledIndex(oid: try row.get(0), isConstraint: try row.get(1), isOwnedBySuperuser: try row.get(2))
    }
  }
  /// Returns the quoted name of an index with its schema.
  func name(of index: DisabledIndex, in database: String) throws(SQLError) -> String {
    let query: String = "SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class WHERE oid = "
    guard let name = try texts(query + "\(index.oid)", in: database).first else {
      throw SQLError(.statement, "the index with the OID \(index.oid) has been dropped")
    }
    return name
  }

  /// Rebuilds an index, whose functions PostgreSQL runs as the owner of its table.
  func rebuild(_ index: DisabledIndex, in database: String) throws(SQLError) {
    let name: String = try name(of: index, in: database)
    let schemas: [String] = try texts(Self.searchPath(of: index), in: database) + ["pg_temp"]
    // The functions must compute the same keys as in the sessions of users. The session's next statements get the
    // search path `pg_catalog` again, also after an error, because these statements form one transaction.
    try run(
      """
      RESET TimeZone; RESET IntervalStyle; RESET lc_monetary; SET LOCAL search_path = \(schemas.joined(separator: ", "));
      REINDEX INDEX \(name)
      """, in: database)
  }
  /// Returns the query for the quoted schemas of the search path that the owner of an index has in this database.
  ///
  /// A function of the index could resolve an unqualified name to another role's code, which would then run with the
  /// owner's privileges. A schema is therefore left out if it contains code of a role that cannot act as the owner
  /// anyway. Those that can are the owner's members, the owners of the index's functions, and the master user if the
  /// owner is an ordinary role. PostgreSQL 17 and later ignore the search path in `REINDEX`.
  private static func searchPath(of index: DisabledIndex) -> String {
    """
    WITH owner AS (
      SELECT r.oid, rolname::text FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE c.oid = \(index.oid)
    ), path AS (
      SELECT coalesce(
        (SELECT substr(one, 13) FROM pg_db_role_setting, unnest(setconfig) one, owner, pg_database d
          WHERE starts_with(one, 'search_path=') AND datname = current_database() AND setrole IN (0, owner.oid)
            AND setdatabase IN (0, d.oid) ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
        (SELECT setting FROM pg_file_settings WHERE lower(name) = 'search_path' ORDER BY seqno DESC LIMIT 1),
        '"$user", public') AS list
    ), names AS (
      SELECT place, coalesce(replace(part[1], '""', '"'), lower(part[2] COLLATE "C")) AS name
      FROM path, regexp_matches(list, '"((?:[^"]|"")*)"|([^",[:space:]]+)', 'g') WITH ORDINALITY AS found (part, place)
    ), code (namespace, author) AS (
      SELECT pronamespace, proowner FROM pg_proc UNION SELECT oprnamespace, oprowner FROM pg_operator
      UNION SELECT typnamespace, typowner FROM pg_type WHERE typtype = 'd'
      UNION SELECT relnamespace, relowner FROM pg_class WHERE relkind = 'v' OR relrowsecurity
    ), untrusted AS (
      SELECT namespace FROM code JOIN pg_roles a ON a.oid = author, owner
      WHERE NOT pg_has_role(author, owner.oid, 'USAGE')
        AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_proc p ON (refclassid, refobjid) = (p.tableoid, p.oid)
          WHERE (classid, objid) = ('pg_class'::regclass, \(index.oid)::oid) AND proowner = author)
        AND NOT (rolcreaterole AND coalesce(pg_has_role(author, to_regrole('\(masterGroup)')::oid, 'USAGE'), false)
          AND NOT EXISTS (SELECT FROM pg_roles p WHERE pg_has_role(owner.oid, p.oid, 'MEMBER')
            AND (p.rolsuper OR p.rolname ~ '^pg_[a-z]+_server_(files|program)$')))
    )
    SELECT quote_ident(nspname) FROM names, owner, pg_namespace n
    WHERE nspname::text = CASE name WHEN '$user' THEN owner.rolname ELSE name END
      AND n.oid NOT IN (SELECT namespace FROM untrusted) ORDER BY place
    """
  }

  /// Updates the collation versions that PostgreSQL keeps for a database, so that it stops warning about them.
  func refreshCollationVersions(in database: String) throws(SQLError) {
    if try majorVersion() >= 15 {
      try run(
        """
        UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid)
        WHERE datcollversion IS NOT NULL AND datname = current_database()
        """, in: database)
    }
    try run(
      """
      DO $$ DECLARE id oid; BEGIN
        FOR id IN SELECT oid FROM pg_collation WHERE collversion IS NOT NULL LOOP
          BEGIN
            UPDATE pg_collation SET collversion = pg_collation_actual_version(id) WHERE oid = id;
          EXCEPTION WHEN internal_error OR invalid_parameter_value THEN NULL; -- This machine lacks the locale.
          END;
        END LOOP;
      END $$
      """, in: database)
  }
  /// Returns the tables that are partitioned by ranges of text, whose rows may belong to other partitions now.
  func tablesPartitionedByText(in database: String) throws(SQLError) -> [String] {
    try texts(
      "SELECT partrelid::regclass::text FROM pg_partitioned_table WHERE partstrat = 'r' AND 0 <> ANY (partcollation)",
      in: database)
  }
  func preparedTransactions() throws(SQLError) -> [String] {
    try texts("SELECT format('%L of role %I in database %I', gid, owner, database) FROM pg_prepared_xacts ORDER BY 1")
  }
}
