import BorealisComputeEngine

// The roles and the functions that the PostgreSQL databases of a managed cluster have, as Aurora's do.
extension AdminClient {
  /// The group role from which the master user gets its privileges.
  package static let masterGroup = "rds_superuser"

  /// Creates the roles, and the functions in every database, unless this session's database already has the functions.
  ///
  /// The functions are in `pg_catalog`, so `pg_dump` omits them, and they have to be created again after a major
  /// upgrade. New databases get them from their templates.
  package func installAuroraObjects() throws(SQLError) {
    let lacksCorrections = [try lacks("borealis_record_grants"), try lacksOriginStatus()].contains(true)
    guard lacksCorrections else {
      // Migration: the databases of version 14 that release 0.5.0 has served. Its access library let ANALYZE copy
      // password verifiers into the statistics, which `pg_read_all_data` can read. No marker records the removal,
      // because 0.5.0 may have run again after one.
      guard try majorVersion() == 14 else { return }
      let verifiers = "FROM pg_statistic WHERE starelid = 'pg_authid'::regclass AND staattnum = 11"
      for database in try texts("SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2") {
        defer { close(database) }
        let hasVerifiers = try !texts("SELECT 'found'::text \(verifiers)", in: database).isEmpty
        if hasVerifiers { try run("DELETE \(verifiers)", in: database) }
      }
      return
    }
    // Migration: the databases of earlier releases, which lack only the corrections.
    let isNew = try lacks("aurora_version")
    let statements = isNew ? "\(Self.functions);\n\(Self.corrections)" : Self.corrections
    if isNew { try run(Self.roles) }
    let hasTemplate = try !texts("SELECT datname::text FROM pg_database WHERE datname = 'template0'").isEmpty
    if hasTemplate { try run("ALTER DATABASE template0 ALLOW_CONNECTIONS true") }
    // A database whose removal was interrupted has the connection limit -2, and is skipped because it accepts no
    // connections. This session's own database comes last, because its functions mark the installation as complete.
    let others = try texts(
      "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname <> current_database()"
    )
    for database in others {
      defer { close(database) }
      try run(statements, in: database)
    }
    if hasTemplate { try run("ALTER DATABASE template0 ALLOW_CONNECTIONS false") }
    try run(statements)
  }
  private func lacks(_ function: String) throws(SQLError) -> Bool {
    try texts("SELECT to_regprocedure('pg_catalog.\(function)()')::text").isEmpty
  }
  /// Returns whether `masterGroup` lacks the grant on `pg_replication_origin_status` that `corrections` makes.
  private func lacksOriginStatus() throws(SQLError) -> Bool {
    try texts(
      "SELECT 'granted'::text FROM pg_class, aclexplode(relacl) WHERE oid = 'pg_replication_origin_status'::regclass "
        + "AND grantee = to_regrole('\(Self.masterGroup)')"
    ).isEmpty
  }

  /// The SQL that creates the roles, grants `masterGroup` its privileges, and denies the master user the roles that
  /// access server files and programs.
  ///
  /// Before PostgreSQL 16, a role with CREATEROLE can grant itself any role that is not a superuser. The three
  /// predefined roles that access server files and programs are therefore marked as superusers in those versions.
  private static let roles = """
    DO $$
    DECLARE one name; version int := current_setting('server_version_num')::int / 10000;
    BEGIN
      IF version < 16 THEN
        UPDATE pg_authid SET rolsuper = true WHERE NOT rolsuper
          AND rolname IN ('pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files');
      END IF;
      FOREACH one IN ARRAY '{\(masterGroup),rds_iam,rds_password,rds_replication}'::name[] LOOP
        IF to_regrole(one) IS NULL THEN EXECUTE format('CREATE ROLE %I NOLOGIN', one); END IF;
      END LOOP;
      FOR one IN SELECT rolname FROM pg_roles
        WHERE rolname IN ('pg_monitor', 'pg_signal_backend', 'pg_read_all_data', 'pg_write_all_data', 'pg_checkpoint',
          'pg_create_subscription', 'rds_password', 'rds_replication')
      LOOP
        EXECUTE format('GRANT %I TO \(masterGroup) WITH ADMIN OPTION', one);
      END LOOP;
      IF version >= 15 THEN
        EXECUTE 'GRANT SET ON PARAMETER session_replication_role TO \(masterGroup) WITH GRANT OPTION';
      END IF;
      EXECUTE format('GRANT ALL ON DATABASE %I TO \(masterGroup) WITH GRANT OPTION', current_database());
      IF to_regnamespace('public') IS NOT NULL THEN
        GRANT ALL ON SCHEMA public TO \(masterGroup) WITH GRANT OPTION;
      END IF;
    END $$
    """

  /// The columns of Aurora's `aurora_replica_status()` with their SQL expressions, which are NULL for values that
  /// Borealis does not provide.
  private static let replicaColumns: [(name: String, type: String, value: String)] = [
    ("server_id", "text", "field[2]"),
    ("session_id", "text", "CASE field[3] WHEN '1' THEN 'MASTER_SESSION_ID' ELSE md5(field[1])::uuid::text END"),
    ("durable_lsn", "bigint", "NULL"), ("highest_lsn_rcvd", "bigint", "NULL"), ("current_read_lsn", "bigint", "NULL"),
    ("cur_replay_latency_in_usec", "bigint", "NULL"), ("active_txns", "bigint", "NULL"),
    ("is_current", "boolean", "true"), ("last_transport_error", "integer", "NULL"),
    ("last_error_timestamp", "timestamptz", "NULL"), ("last_update_timestamp", "timestamptz", "statement_timestamp()"),
    ("feedback_xmin", "xid", "NULL"), ("feedback_epoch", "integer", "NULL"),
    ("replica_lag_in_msec", "real", "CASE field[3] WHEN '0' THEN field[4] END"),
    ("log_stream_speed_in_kib_per_second", "double precision", "NULL"),
    ("log_buffer_sequence_number", "bigint", "NULL"),
    ("oldest_read_view_trx_id", "bigint", "NULL"), ("oldest_read_view_lsn", "bigint", "NULL"),
    ("pending_read_ios", "bigint", "NULL"), ("read_ios", "bigint", "NULL"), ("iops", "integer", "NULL"),
    ("cpu", "real", "field[5]"),
  ]
  /// The SQL that reads `AccessRules.topologyFile` through its symbolic link beside `postgresql.conf`.
  ///
  /// Each line describes one instance: its internal name, its identifier in the API, its role (1 for the writer, 0 for
  /// a reader), its lag in milliseconds and its CPU usage.
  private static let topology = """
    regexp_split_to_table(
      pg_read_file(regexp_replace(current_setting('config_file'), '[^/]*$', '\(ServerFiles.topologyLink)'), 0, 65536, true),
      chr(10)) line, string_to_array(line, ' ') field WHERE line <> ''
    """
  /// The SQL that creates Aurora's functions, and lets `masterGroup` reset statistics and manage replication origins.
  ///
  /// Those grants are recorded in `pg_init_privs`, so that `pg_dump` omits them.
  private static let functions = """
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_replica_status()
    RETURNS TABLE (\(replicaColumns.map { "\($0.name) \($0.type)" }.joined(separator: ", ")))
    LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ SELECT \(replicaColumns.map { "(\($0.value))::\($0.type)" }.joined(separator: ", ")) FROM \(topology) $$;
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS text
    LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ SELECT field[2] FROM \(topology) AND field[1] = current_setting('cluster_name') $$;
    CREATE OR REPLACE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql STABLE
    SET search_path = pg_catalog, pg_temp AS $$ SELECT split_part(current_setting('server_version'), ' ', 1) || '.0' $$;
    DO $$
    DECLARE one regprocedure;
    BEGIN
      FOR one IN SELECT oid FROM pg_proc WHERE oid < 16384 AND proname ~ '^pg_(stat_reset|replication_origin_)' LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO \(masterGroup) WITH GRANT OPTION', one);
        UPDATE pg_init_privs SET initprivs = proacl FROM pg_proc p
          WHERE p.oid = one AND (classoid, objoid) = (p.tableoid, p.oid);
      END LOOP;
    END $$
    """
  /// The view `pg_replication_origin_status` and its function, with their privileges.
  private static let originObjects = """
    (SELECT tableoid, oid, proacl FROM pg_proc WHERE oid = 'pg_show_replication_origin_status'::regproc
      UNION ALL SELECT tableoid, oid, relacl FROM pg_class WHERE oid = 'pg_replication_origin_status'::regclass) objects
    """
  /// The SQL that lets `masterGroup` read the status of replication origins, removes password verifiers from the
  /// statistics, and keeps the grants on extensions out of dumps.
  ///
  /// The access library grants `masterGroup` privileges on the objects of an extension, and then calls the function,
  /// which records them as initial privileges. The function fails unless a superuser calls it.
  private static let corrections = """
    GRANT EXECUTE ON FUNCTION pg_show_replication_origin_status TO \(masterGroup) WITH GRANT OPTION;
    GRANT SELECT ON pg_replication_origin_status TO \(masterGroup) WITH GRANT OPTION;
    DELETE FROM pg_init_privs WHERE objsubid = 0 AND (classoid, objoid) IN (SELECT tableoid, oid FROM \(originObjects));
    INSERT INTO pg_init_privs SELECT oid, tableoid, 0, 'i', proacl FROM \(originObjects);
    DELETE FROM pg_statistic WHERE starelid = 'pg_authid'::regclass;
    CREATE OR REPLACE FUNCTION pg_catalog.borealis_record_grants() RETURNS void
    LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
      WITH objects (catalog, id, owner, kind, privileges) AS (
        SELECT tableoid, oid, proowner, 'f', proacl FROM pg_proc WHERE NOT prosecdef
        UNION ALL SELECT tableoid, oid, fdwowner, 'F', fdwacl FROM pg_foreign_data_wrapper
        UNION ALL SELECT tableoid, oid, nspowner, 'n', nspacl FROM pg_namespace WHERE nspname = 'cron'
        UNION ALL SELECT tableoid, oid, relowner, CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, relacl FROM pg_class
          WHERE relnamespace = to_regnamespace('cron')
      ), missing AS (
        SELECT catalog, id, initprivs IS NULL AS is_new, coalesce(initprivs, acldefault(kind::"char", owner)) || item AS list
        FROM objects JOIN pg_depend ON (classid, objid, deptype) = (catalog, id, 'e')
          LEFT JOIN pg_init_privs i ON (classoid, objoid, i.objsubid) = (catalog, id, 0), unnest(privileges) item
        WHERE owner = 10 AND NOT EXISTS (SELECT FROM unnest(initprivs) known WHERE known::text ~ '^\(masterGroup)=')
          AND EXISTS (SELECT FROM aclexplode(ARRAY[item]) WHERE grantee = to_regrole('\(masterGroup)') AND grantor = owner)
      ), updated AS (
        UPDATE pg_init_privs SET initprivs = list FROM missing WHERE (classoid, objoid, objsubid) = (catalog, id, 0)
      )
      INSERT INTO pg_init_privs SELECT id, catalog, 0, 'e', list FROM missing WHERE is_new
    $$;
    SELECT pg_catalog.borealis_record_grants()::text
    """
}
