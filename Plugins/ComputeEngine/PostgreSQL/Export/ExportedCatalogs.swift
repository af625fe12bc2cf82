import BorealisComputeEngine

/// Removes what ties the catalogs of an exported database to its cluster.
///
/// No row of a user's table is changed. All calls block.
struct ExportedCatalogs {
  struct Result {
    /// The superuser with which the operator administers the server, and a database that admits it.
    var administrator: String = ""
    var database: String = ""
    /// Sentences about what the operator has to know.
    var notes: [String] = []
  }
  /// The name that the RDS API gives the superuser, whose password users never get.
  private static let managedSuperuser: String = "rdsadmin"
  /// Drops the cluster's functions and extensions from one database, unless an object of a user depends on them.
  ///
  /// Event triggers are disabled meanwhile, because those that are enabled `ALWAYS` would run as the superuser.
  private static let removal: String = """
    DO $$
    DECLARE command text; triggers oid[]; states "char"[];
    BEGIN
      SELECT array_agg(oid), array_agg(evtenabled) INTO triggers, states FROM pg_event_trigger;
      UPDATE pg_event_trigger SET evtenabled = 'D';
      FOR command IN SELECT removal FROM (\(ownObjects)) objects LOOP
        BEGIN EXECUTE command; EXCEPTION WHEN dependent_objects_still_exist THEN NULL; END;
      END LOOP;
      UPDATE pg_event_trigger SET evtenabled = states[array_position(triggers, oid)];
    END $$
    """
  private static let ownObjects: String = """
    SELECT proname::text AS name, format('DROP FUNCTION %s', oid::regprocedure) AS removal FROM pg_proc
    WHERE pronamespace = 'pg_catalog'::regnamespace
      AND proname IN ('aurora_replica_status', 'aurora_db_instance_identifier', 'aurora_version', 'borealis_record_grants')
    UNION ALL SELECT extname::text, format('DROP EXTENSION %I', extname) FROM pg_extension
    WHERE extname IN ('aws_ml', 'aurora_stat_utils')
    """

  let client: AdminClient
  private var notes: [String] = []

  init(_ client: AdminClient) { self.client = client }

  /// Makes all changes.
  mutating func prepare(checkCancellation: () throws -> Void) throws -> Result {
    // Dropping a subscription that is still copying tables would connect to the publisher, and drop slots there.
    try client.run(
      "UPDATE pg_subscription SET subconninfo = 'host=/dev/null' WHERE subname = '\(BlueGreenServer.name)'")
    try BlueGreenServer.removeRemains(client)
    try note(
      "These subscriptions are disabled and have no slot, so that they take no changes from the cluster",
      "SELECT format('%I (slot %s)', subname, subslotname) FROM pg_subscription WHERE subslotname IS NOT NULL")
    try client.run("UPDATE pg_subscription SET subenabled = false, subslotname = NULL WHERE subslotname IS NOT NULL")
    try note(
      "These transactions are still prepared, so commit them or roll them back",
      "SELECT quote_literal(gid) FROM pg_prepared_xacts")
    try note(
      "These roles cannot use IAM tokens any more, so give them new passwords",
      "SELECT member::regrole::text FROM pg_auth_members WHERE roleid = to_regrole('\(PostgreSQLEngine.tokenGroup)')")
    for database in try client.texts("SELECT datname::text FROM pg_database WHERE datconnlimit <> -2 ORDER BY 1") {
      try checkCancellation()
      try removeObjects(from: database)
    }
    let database: String = try client.texts("SELECT current_database()::text").joined()
    return Result(administrator: try prepareRoles(), database: database, notes: notes)
  }
  private mutating func note(_ text: String, _ query: String, in database: String? = nil) throws(SQLError) {
    let names: [String] = try client.texts(query, in: database).sorted()
    if !names.isEmpty { notes.append("\(text): \(names.joined(separator: ", ")).") }
  }

  private mutating func removeObjects(from database: String) throws(SQLError) {
    let admit: String = "UPDATE pg_database SET datallowconn = true WHERE datname = $1 AND NOT datallowconn RETURNING 1"
    let wasClosed: Bool = try !client.run(admit, database).isEmpty
    do throws(SQLError) {
      if try !client.run(Self.ownObjects, in: database).isEmpty { try client.run(Self.removal, in: database) }
      try note(
        "Objects in the database \(database) depend on these, which work only in a cluster",
        "SELECT name FROM (\(Self.ownObjects)) objects", in: database)
    } catch {
      // The objects need no file, so a database that refuses their removal is no reason to withhold the export.
      guard error.isAnswer else { throw error }
      notes.append("The cluster's functions could not be removed from the database \(database): \(error.message).")
    }
    client.close(database)
    if wasClosed { try client.run("UPDATE pg_database SET datallowconn = false WHERE datname = $1", database) }
  }

  /// Keeps the cluster's roles from logging in, and returns the name of the superuser that `initdb` has created.
  private func prepareRoles() throws(SQLError) -> String {
    let temporary: String = """
      SELECT format('DROP ROLE %I', rolname) FROM pg_authid WHERE NOT rolcanlogin
        AND (rolname = '\(PostgreSQLEngine.rotationGroup)' OR rolsuper AND starts_with(rolname::text, 'borealis_previous_'))
        AND NOT EXISTS (SELECT FROM pg_shdepend WHERE refobjid = pg_authid.oid AND deptype IN ('o', 'a', 'r'))
      """
    for statement in try client.texts(temporary) { try client.run(statement) }
    var name: String = try client.texts("SELECT rolname::text FROM pg_authid WHERE oid = 10").first ?? ""
    try client.run(
      """
      UPDATE pg_authid SET rolcanlogin = false, rolreplication = false, rolpassword = NULL
      WHERE rolsuper AND rolname IN ('\(ClusterRole.name)', '\(Self.managedSuperuser)')
      """)
    if [ClusterRole.name, Self.managedSuperuser].contains(name) {
      let taken: [String] = try client.texts("SELECT rolname::text FROM pg_authid")
      name = ExportJob.administrator(preferring: "postgres", taken: taken)
    }
    // A password that could not be used in the cluster must not become valid.
    try client.run(
      """
      UPDATE pg_authid SET rolname = $1::text, rolsuper = true, rolreplication = true, rolcanlogin = true,
        rolpassword = CASE WHEN rolcanlogin THEN rolpassword END WHERE oid = 10
      """, name)
    return name
  }
}
