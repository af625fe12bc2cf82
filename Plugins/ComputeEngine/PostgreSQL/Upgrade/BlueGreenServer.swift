import BorealisComputeEngine
import BorealisSystem

/// The writer of one of the two clusters of a blue/green deployment.
///
/// All calls block.
///
/// Green is copied from blue after `publish`, so each database of both has the same publication, the event triggers
/// that refuse DDL, and a one-row marker table, whose updates show how far replication has come. Production has a
/// replication slot for each database. The standby has the subscriptions, and `default_transaction_read_only` is on
/// there.
package struct BlueGreenServer: ReplicatedServer {
  /// The name of the schema, the publication and the subscription, and the prefix of the slots and the triggers.
  static let name = "borealis_blue_green"
  private static let slot = "'\(name)_' || left(md5(current_database()), 16)"
  static let ownSlots = "pg_replication_slots WHERE starts_with(slot_name::text, '\(name)_')"
  private static let subscription = """
    pg_subscription WHERE subname = '\(name)'
      AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    """
  private static let databaseCount = "(SELECT count(*) FROM pg_database WHERE datallowconn AND NOT datistemplate)"

  package let client: AdminClient
  /// The databases that are replicated; `template1` is included only if it contains user data.
  package let databases: [String]
  package let terms: ReplicationTerms = ReplicationTerms(
    schema: Self.name, publication: Self.name, relations: Self.userRelations, source: "production",
    target: "the standby", restart: "run `borealis blue-green finish` and create a new deployment")

  package init(_ client: AdminClient) throws(SQLError) {
    var databases = try client.databases()
    if let index = databases.firstIndex(of: "template1") {
      // The connection is closed, because CREATE DATABASE fails while its template has a connection.
      defer { client.close("template1") }
      let data = "SELECT FROM \(Self.userRelations) AND relkind IN ('r', 'S', 'm') LIMIT 1"
      if try client.run(data, in: "template1").isEmpty { databases.remove(at: index) }
    }
    (self.client, self.databases) = (client, databases)
  }

  // MARK: Setup

  /// Publishes all tables, and installs triggers that refuse DDL, which logical replication does not copy.
  ///
  /// REINDEX and DDL on temporary objects stay allowed. A trigger learns the affected objects only at the end of a
  /// statement, so it raises its error there, which rolls the statement back. A rollback cannot undo a statement that
  /// commits several times (CONCURRENTLY) or changes another server (a subscription command), so those are refused at
  /// their start instead.
  package func publish() throws(SQLError) {
    let triggers = [("start", "ddl_command_start"), ("ddl", "ddl_command_end"), ("drop", "sql_drop")].map {
      """
      CREATE EVENT TRIGGER \(Self.name)_\($0) ON \($1) EXECUTE FUNCTION \(Self.name).refuse_ddl();
      ALTER EVENT TRIGGER \(Self.name)_\($0) ENABLE ALWAYS;
      """
    }
    let statements = """
      CREATE SCHEMA \(Self.name);
      CREATE TABLE \(Self.name).marker (id int PRIMARY KEY, token text);
      INSERT INTO \(Self.name).marker VALUES (1, '');
      CREATE FUNCTION \(Self.name).refuse_ddl() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
      BEGIN
        IF current_setting('application_name') = '\(OwnConnection.role.rawValue)'
          AND current_setting('session_replication_role') = 'replica' THEN
          RETURN;
        ELSIF tg_event = 'ddl_command_start' THEN
          PERFORM WHERE tg_tag LIKE '% SUBSCRIPTION'
            OR tg_tag IN ('CREATE INDEX', 'DROP INDEX', 'ALTER TABLE') AND current_query() ~* '[[:<:]]concurrently[[:>:]]';
        ELSIF tg_event = 'sql_drop' THEN
          PERFORM FROM pg_event_trigger_dropped_objects() WHERE original AND NOT is_temporary;
        ELSE
          PERFORM FROM pg_event_trigger_ddl_commands() WHERE schema_name IS DISTINCT FROM 'pg_temp' AND tg_tag <> 'REINDEX';
        END IF;
        IF FOUND THEN
          RAISE '% is not allowed during a blue/green deployment, because it would not be replicated', tg_tag
            USING ERRCODE = 'object_not_in_prerequisite_state', 
              HINT = 'Run `borealis blue-green finish` or `aws rds delete-blue-green-deployment` first.';
        END IF;
      END $$;
      \(triggers.joined(separator: "\n"))
      CREATE PUBLICATION \(Self.name) FOR ALL TABLES
      """
    for database in databases { try client.run(statements, in: database) }
  }
  /// Removes everything that the deployment has added, except the setting that `setReadOnly` changes.
  package func tearDown() throws(SQLError) {
    try unsubscribe()
    if try !client.texts("SELECT to_regrole('\(Self.name)')::text").isEmpty {
      try client.run("DROP OWNED BY \(Self.name); DROP ROLE \(Self.name)")
    }
    // The first database's publication and the slots are removed last, because `BlueGreenServer.removeRemains` looks
    // for them to detect an interrupted teardown, which it then repeats.
    for database in databases.reversed() {
      try client.run(
        "DROP PUBLICATION IF EXISTS \(Self.name); DROP SCHEMA IF EXISTS \(Self.name) CASCADE", in: database)
    }
    try dropSlots()
  }

  // MARK: Slots and subscriptions

  /// Creates the missing slots; PostgreSQL makes each creation wait for the write transactions in progress.
  package func createSlots() throws(SQLError) {
    for database in databases {
      try client.run(
        """
        SELECT pg_create_logical_replication_slot(\(Self.slot), 'pgoutput')::text
        WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = \(Self.slot))
        """, in: database)
    }
  }
  package func dropSlots() throws(SQLError) {
    for attempt in 1... {
      try client.run("SELECT pg_terminate_backend(active_pid) FROM \(Self.ownSlots)")
      do throws(SQLError) {
        try client.run("SELECT pg_drop_replication_slot(slot_name)::text FROM \(Self.ownSlots)")
        return
      } catch {
        // The process that uses a slot takes a moment to exit.
        guard error.state == "55006", attempt < 3000 else { throw error }
        usleep(10_000)
      }
    }
  }
  /// Returns the WAL position from which green must replicate blue's changes.
  ///
  /// Green is a copy of a running server, so it starts with a crash recovery. It has all of blue's changes up to the
  /// position at which that recovery has ended.
  package func endOfRecovery() throws(SQLError) -> String {
    // A writer of release 0.5.0 or earlier lacks the setting, and has performed the recovery itself.
    let query: String = """
      SELECT coalesce(current_setting('\(RewindHandler.positionSetting)', true), pg_last_wal_replay_lsn()::text)
      """
    guard let position = try client.texts(query).first else {
      throw SQLError(.engine, "the copy has restarted, so the position at which it was taken is unknown; try again")
    }
    return position
  }
  /// Subscribes to a server's changes after the WAL `position`, or since its slots were created if that is nil.
  package func subscribe(to address: EngineAddress, after position: String? = nil) throws(SQLError) {
    try createSubscriptions(to: address, as: ClusterRole.name, password: client.password, after: position)
    try enableSubscriptions()
  }
  /// Subscribes to another server, without letting users of either server gain superuser privileges that way.
  ///
  /// The subscriptions log in to `source` as a separate role that is not a superuser, because members of
  /// `pg_read_all_data` can read a subscription's password. Before PostgreSQL 16, such a role also owns the
  /// subscriptions, because users' index expressions and constraints run with the privileges of that owner.
  package func subscribeWithoutPrivileges(to source: BlueGreenServer, at address: EngineAddress, after position: String)
    throws(SQLError)
  {
    let password = ServerDirectories.randomPassword()
    try source.createRole("REPLICATION PASSWORD \(AdminClient.literal(password))")
    try createSubscriptions(to: address, as: Self.name, password: password, after: position)
    if try client.majorVersion() < 16 {
      try createRole("BYPASSRLS")
      let owners = """
        SELECT format('GRANT %I TO \(Self.name)', rolname) FROM pg_roles WHERE rolname ~ '^pg_(read|write)_all_data$'
          OR NOT rolsuper AND oid IN (SELECT relowner FROM \(Self.userRelations))
        """
      for database in databases { for grant in try client.texts(owners, in: database) { try client.run(grant) } }
      try client.run("UPDATE pg_subscription SET subowner = '\(Self.name)'::regrole WHERE subname = '\(Self.name)'")
    }
    try enableSubscriptions()
  }
  private func createRole(_ options: String) throws(SQLError) {
    let exists = try !client.texts("SELECT to_regrole('\(Self.name)')::text").isEmpty
    try client.run("\(exists ? "ALTER" : "CREATE") ROLE \(Self.name) LOGIN \(options)")
    let grants = """
      SELECT format('GRANT CONNECT ON DATABASE %I TO \(Self.name)', datname) FROM pg_database
      WHERE NOT has_database_privilege('\(Self.name)', oid, 'CONNECT')
      """
    for grant in try client.texts(grants) { try client.run(grant) }
  }
  private func enableSubscriptions() throws(SQLError) {
    for database in databases { try client.run("ALTER SUBSCRIPTION \(Self.name) ENABLE", in: database) }
  }
  private func createSubscriptions(
    to address: EngineAddress, as user: String, password: String, after position: String?
  )
    throws(SQLError)
  {
    for database in databases {
      let target = [
        ("host", address.host), ("port", "\(address.port)"), ("dbname", database), ("user", user),
        ("password", password), ("sslcert", "/dev/null/none"), ("sslrootcert", "/dev/null/none"),
        ("gssencmode", "disable"),
      ].map { "\($0)=\(ServerFiles.quoted($1))" }.joined(separator: " ")
      let connection = "SUBSCRIPTION \(Self.name) CONNECTION \(AdminClient.literal(target))"
      guard try client.run("SELECT FROM \(Self.subscription)", in: database).isEmpty else {
        try client.run("ALTER \(connection)", in: database)
        continue
      }
      let slot = try client.texts("SELECT \(Self.slot)", in: database).first ?? ""
      // Both statements run in one transaction, so that a subscription never exists without its position.
      let advance = position.map {
        "SELECT pg_replication_origin_advance('pg_' || oid, \(AdminClient.literal($0)))::text FROM \(Self.subscription)"
      }
      try client.run(
        """
        CREATE \(connection) PUBLICATION \(Self.name)
        WITH (create_slot = false, slot_name = '\(slot)', copy_data = false, enabled = false); \(advance ?? "")
        """, in: database)
    }
  }
  /// Drops the subscriptions without contacting their source.
  ///
  /// Subscriptions commit asynchronously. Committing the drops flushes the WAL, which makes all applied changes
  /// durable.
  package func unsubscribe() throws(SQLError) {
    for database in databases where try !client.run("SELECT FROM \(Self.subscription)", in: database).isEmpty {
      try client.run(
        "ALTER SUBSCRIPTION \(Self.name) DISABLE; ALTER SUBSCRIPTION \(Self.name) SET (slot_name = NONE)", in: database)
      try client.run("DROP SUBSCRIPTION \(Self.name)", in: database)
    }
  }
  /// Returns the bytes of WAL that the standby has not confirmed, and whether a slot is missing or has lost WAL.
  package func backlog() throws(SQLError) -> (bytes: UInt64, isBroken: Bool) {
    let row = try client.run(
      """
      SELECT coalesce(max(pg_current_wal_lsn() - confirmed_flush_lsn), 0)::bigint,
        count(*) FILTER (WHERE wal_status <> 'lost') FROM \(Self.ownSlots)
      """
    ).first
    let slots = try row?.get(1, as: Int.self) ?? 0
    return (UInt64(clamping: try row?.get(0, as: Int.self) ?? 0), slots < databases.count)
  }
  /// Returns the WAL positions that production has flushed and its standby has confirmed, or nil if a slot is inactive.
  package static func positions(ofProduction client: AdminClient) throws(SQLError) -> (flushed: Int, confirmed: Int)? {
    let query = """
      SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint, (min(confirmed_flush_lsn) - '0/0')::bigint
      FROM \(ownSlots) AND active HAVING count(*) >= greatest(1, \(databaseCount))
      """
    guard let row = try client.run(query).first else { return nil }
    return (try row.get(0), try row.get(1))
  }
  /// Returns whether a standby applies changes in all databases.
  ///
  /// Only workers that have run for three seconds count, because one that keeps failing is restarted again and again.
  package static func isApplying(onStandby client: AdminClient) throws(SQLError) -> Bool {
    try !client.run(
      """
      SELECT FROM pg_stat_subscription JOIN pg_stat_activity USING (pid)
      WHERE subname = '\(name)' AND backend_start < now() - interval '3 seconds' AND received_lsn IS NOT NULL
      HAVING count(DISTINCT subid) >= greatest(1, \(databaseCount))
      """
    ).isEmpty
  }

  // MARK: The switch

  /// Copies this server's role passwords to `standby`, including previous passwords that a rotation has left valid.
  package func copyPasswords(to standby: BlueGreenServer, except role: String = "") throws(SQLError) {
    let query = """
      SELECT format('ALTER ROLE %I PASSWORD %L VALID UNTIL %L', rolname, rolpassword, coalesce(rolvaliduntil, 'infinity'))
      FROM pg_authid WHERE rolname !~ '^(pg|borealis)_' AND rolname NOT IN ('\(ClusterRole.name)', \(AdminClient.literal(role)))
      """
    let known = Set(try standby.client.texts(query))
    for statement in try client.texts(query) where !known.contains(statement) { try standby.client.run(statement) }
    try copyOverlaps(to: standby.client)
  }
  private func copyOverlaps(to standby: AdminClient) throws(SQLError) {
    let (group, previous) = (PostgreSQLEngine.rotationGroup, PostgreSQLEngine.previousRoleName)
    let removals = try standby.texts(
      """
      SELECT format('DROP ROLE %I', rolname) FROM pg_authid
      WHERE rolname = '\(group)' OR starts_with(rolname::text, 'borealis_previous_') AND rolsuper
      """)
    for statement in removals { try standby.run(statement) }
    let overlaps = try client.run(
      """
      SELECT own.rolname::text, kept.rolpassword, kept.rolvaliduntil::text FROM pg_authid own
      JOIN pg_authid kept ON kept.rolname = \(previous) AND kept.rolsuper AND kept.rolvaliduntil > now()
      """)
    if !overlaps.isEmpty { try standby.run("CREATE ROLE \(group) NOLOGIN") }
    // A previous password is kept in a helper role. Its name is computed again, because it depends on the OID of the
    // user's role, which may differ between the servers.
    let creation = """
      SELECT format('CREATE ROLE %I SUPERUSER NOLOGIN PASSWORD %L VALID UNTIL %L; GRANT \(group) TO %I', \(previous),
        $2::text, $3::text, rolname) FROM pg_authid own WHERE rolname = $1
      """
    for overlap in overlaps {
      for row in try standby.run(creation, overlap.get(0), overlap.get(1), overlap.get(2)) {
        try standby.run(row.get(0, as: String.self))
      }
    }
  }
  /// Makes all commits durable, including asynchronous ones.
  package func checkpoint() throws(SQLError) { try client.run("CHECKPOINT") }
  /// Sets `default_transaction_read_only` for the whole server, and returns when new sessions have the value.
  package func setReadOnly(_ isReadOnly: Bool) throws(SQLError) {
    let loaded = "SELECT pg_conf_load_time()::text"
    try client.run(
      "ALTER SYSTEM \(isReadOnly ? "SET" : "RESET") default_transaction_read_only\(isReadOnly ? " = on" : "")")
    let before = try client.texts(loaded)
    try client.run("SELECT pg_reload_conf()")
    // Once this session has reloaded the configuration, so has the postmaster, from which new sessions inherit it.
    for _ in 0..<30_000 {
      guard try client.texts(loaded) == before else { return }
      usleep(1000)
    }
    throw SQLError(.engine, "the server has not reloaded its configuration")
  }
  /// Closes all client connections, and waits until no write transaction is left.
  ///
  /// A client with an open transaction gets up to a second to finish it. Outside standbys are disconnected too, because
  /// they would otherwise keep following the cluster that is no longer production.
  package func disconnectClients() throws(SQLError) {
    let own = OwnConnection.allCases.filter { $0 != .session }.map { "'\($0.rawValue)'" }.joined(separator: ", ")
    let begin = ContinuousClock.now
    while .now < begin + .seconds(30) {
      let remaining = try client.run(
        """
        SELECT CASE WHEN xact_start IS NULL OR \(.now > begin + .seconds(1)) THEN pg_terminate_backend(pid) END
        FROM pg_stat_activity WHERE CASE backend_type WHEN 'client backend'
          THEN application_name NOT IN (\(own)) OR backend_xid IS NOT NULL AND pid <> pg_backend_pid()
          WHEN 'walsender' THEN usename NOT IN ('\(ClusterRole.name)', '\(Self.name)')
          ELSE backend_xid IS NOT NULL END
        """)
      guard !remaining.isEmpty else { return }
      usleep(5000)
    }
    throw SQLError(.engine, "clients keep connecting to the writer's own address; stop them, or use the endpoints")
  }
}
