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
    let isInstalled = "SELECT to_regprocedure('pg_catalog.aurora_version()')::text"
    guard try texts(isInstalled).isEmpty else { return }
    try run(Self.roles)
    let hasTemplate = try !texts("SELECT datname::text FROM pg_database WHERE datname = 'template0'").isEmpty
    if hasTemplate { try run("ALTER DATABASE template0 ALLOW_CONNECTIONS true") }
    // A database whose removal was interrupted has the connection limit -2, and is skipped because it accepts no
    // connections. This session's own database comes last, because its functions mark the installation as complete.
    let others = try texts(
      "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname <> current_database()"
    )
    for database in others {
      defer { close(database) }
      try run(Self.functions, in: database)
    }
    if hasTemplate { try run("ALTER DATABASE template0 ALLOW_CONNECTIONS false") }
    try run(Self.functions)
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
}
