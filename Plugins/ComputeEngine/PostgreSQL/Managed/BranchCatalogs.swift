import BorealisComputeEngine

/// Removes from a branch everything with which it could act as its parent, or admit the parent's users.
///
/// It changes the catalogs directly, because DDL would fire the users' event triggers as the superuser, and
/// `DROP SUBSCRIPTION` can connect to the publisher. Every step can be interrupted and repeated. All calls block.
package struct BranchCatalogs {
  /// The planner's statistics are removed too, because they contain samples of the catalogs' values.
  private static let localRemoval: String = """
    DELETE FROM pg_depend WHERE classid = 'pg_user_mapping'::regclass;
    DELETE FROM pg_shdepend WHERE classid = 'pg_user_mapping'::regclass
      AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database());
    DELETE FROM pg_user_mapping;
    DELETE FROM pg_subscription_rel;
    DELETE FROM pg_description WHERE classoid = 'pg_subscription'::regclass;
    DELETE FROM pg_statistic
      WHERE starelid IN ('pg_authid'::regclass, 'pg_user_mapping'::regclass, 'pg_subscription'::regclass)
        OR starelid IN (SELECT objid FROM pg_depend, pg_extension e
          WHERE extname = 'pg_cron' AND (classid, refobjid, deptype) = ('pg_class'::regclass, e.oid, 'e'));
    SELECT format('DELETE FROM ONLY %s', c.oid::regclass) FROM pg_class c, pg_depend, pg_extension e
    WHERE extname = 'pg_cron' AND relname IN ('job', 'job_run_details') AND relkind = 'r'
      AND (classid, objid, refobjid, deptype) = (c.tableoid, c.oid, e.oid, 'e')
    """
  private static let sharedRemoval: String = """
    DELETE FROM pg_shdepend WHERE classid = 'pg_subscription'::regclass;
    DELETE FROM pg_subscription;
    SELECT pg_replication_origin_drop(roname)::text FROM pg_replication_origin;
    SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots WHERE NOT temporary;
    UPDATE pg_authid SET rolvaliduntil = 'epoch' WHERE rolsuper AND starts_with(rolname::text, 'borealis_previous_')
    """

  private let client: AdminClient

  package init(_ client: AdminClient) { self.client = client }

  /// Makes all changes; `superuser` keeps its password, which the branch has generated for itself.
  package func clean(superuser: String) throws(SQLError) {
    // A prepared transaction can hold locks on the catalogs, and its commit could add a password later.
    for row in try client.run("SELECT format('ROLLBACK PREPARED %L', gid), database::text FROM pg_prepared_xacts") {
      try client.run("\(row[0])", in: "\(row[1])")
    }
    let databases: String = "SELECT datname::text FROM pg_database WHERE datconnlimit <> -2 AND datname <> 'template0'"
    for database in try client.texts(databases + " ORDER BY 1") { try clean(database: database) }
    try client.run(Self.sharedRemoval)
    try client.run(
      "UPDATE pg_authid SET rolpassword = NULL WHERE rolpassword IS NOT NULL AND rolname::text NOT IN ($1, $2)",
      superuser, ClusterRole.name)
  }

  private func clean(database: String) throws(SQLError) {
    let admit: String = "UPDATE pg_database SET datallowconn = true WHERE datname = $1 AND NOT datallowconn RETURNING 1"
    let wasClosed: Bool = try !client.run(admit, database).isEmpty
    for statement in try client.texts(Self.localRemoval, in: database) { try client.run(statement, in: database) }
    client.close(database)
    if wasClosed { try client.run("UPDATE pg_database SET datallowconn = false WHERE datname = $1", database) }
  }
}
