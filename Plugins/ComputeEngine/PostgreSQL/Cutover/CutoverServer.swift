import BorealisComputeEngine
import BorealisSystem

/// The source or the target of a cutover: one database of any server, and a user who need not be a superuser.
struct CutoverServer: ReplicatedServer {
  /// The name of the publication, the subscription and the marker's schema.
  static let name: String = "borealis_cutover"
  /// The SQL condition that the relation `c` belongs to an extension, which creates and fills it on each server.
  static let isOfExtension: String = """
    EXISTS (SELECT FROM pg_depend e WHERE (e.classid, e.objid, e.deptype) = (c.tableoid, c.oid, 'e'))
    """
  static let ownDatabase: String = "(SELECT oid FROM pg_database WHERE datname = current_database())"
  /// The process that applies the changes of the subscription in this database.
  static let worker: String = """
    SELECT pid FROM pg_stat_subscription
    WHERE subname = '\(name)' AND relid IS NULL AND subid IN (SELECT srsubid FROM pg_subscription_rel)
    """
  /// The objects that move.
  ///
  /// An extension creates its own on each server, in the version that it has there.
  static let scope: CatalogScope = CatalogScope(
    ignoredSchemas: "^pg_|^information_schema$|^\(name)$", ignoredGrantees: MovedRoles.ofProvider,
    hasExtensionMembers: false)

  let connection: ConnectionString
  let client: AdminClient
  let database: String
  /// The major version.
  let version: Int
  var databases: [String] { [database] }
  var title: String { connection.title }
  let terms: ReplicationTerms = ReplicationTerms(
    schema: Self.name, publication: Self.name + "_watch",
    relations: "\(Self.userRelations) AND relkind <> 'm' AND NOT \(Self.isOfExtension)", source: "the source",
    target: "the target", restart: "drop the subscription and begin again with an empty target")

  /// Connects, and takes a lock that keeps other cutovers out of the database until this process ends.
  init(_ connection: ConnectionString) throws(SQLError) {
    let client: AdminClient = connection.client
    (self.connection, self.client) = (connection, client)
    database = try client.texts("SELECT current_database()::text").first ?? ""
    version = try client.majorVersion()
    func require(_ condition: String, _ problem: String) throws(SQLError) {
      guard try client.run("SELECT WHERE \(condition)").isEmpty else { return }
      throw SQLError(.invalidArgument, problem, instance: connection.title)
    }
    try require("current_setting('server_version_num')::int >= 130000", "the server is older than PostgreSQL 13")
    // Only a superuser gets this far in a closed database.
    try require("(SELECT datconnlimit <> 0 FROM pg_database WHERE oid = \(Self.ownDatabase))", SourceLock.closedMessage)
    try require("NOT pg_is_in_recovery()", "the server is a read replica; connect to the writer")
    try require(
      "pg_try_advisory_lock(hashtextextended('\(Self.name)', 0))",
      "the database is in use by another `borealis cutover`, or is both the source and the target")
  }

  /// Creates the table whose updates show how far replication has come.
  func createMarker() throws(SQLError) {
    try client.run(
      """
      CREATE SCHEMA IF NOT EXISTS \(Self.name);
      CREATE TABLE IF NOT EXISTS \(Self.name).marker (id int PRIMARY KEY, token text)
      """)
  }
  /// Publishes the tables, unless an earlier attempt has done so.
  ///
  /// The publication lists them, because only a superuser can publish `FOR ALL TABLES` on a self-hosted server.
  func publish() throws(SQLError) {
    try createMarker()
    guard try client.run("SELECT FROM pg_publication WHERE pubname = '\(Self.name)'").isEmpty else { return }
    let tables: [String] = try client.texts(
      "SELECT 'ONLY ' || c.oid::regclass FROM \(terms.relations) AND relkind = 'r'")
    try client.run("CREATE PUBLICATION \(Self.name) FOR TABLE \(tables.joined(separator: ", "))")
  }

  /// Returns a digest that changes with any DDL that can alter rows or their replication, even if it is reverted.
  ///
  /// It includes the subscription's worker, which restarts whenever the subscription is changed or skips a transaction.
  func fingerprint() throws(SQLError) -> [String] {
    let tables: String = "SELECT c.oid FROM \(terms.relations) AND relkind IN ('r', 'p')"
    let versions: String = [
      "pg_class WHERE oid IN (\(tables))", "pg_attribute WHERE attrelid IN (\(tables))",
      "pg_trigger WHERE tgrelid IN (\(tables))", "pg_publication WHERE pubname = '\(Self.name)'",
      "pg_publication_rel WHERE prpubid IN (SELECT oid FROM pg_publication WHERE pubname = '\(Self.name)')",
      "pg_subscription_rel",
    ].map { "SELECT xmin::text FROM \($0)" }.joined(separator: " UNION ALL ")
    let query: String = """
      SELECT concat(sum(hashtextextended(version, 0)), ARRAY(\(Self.worker))) FROM (\(versions)) o (version)
      """
    return try client.texts(query)
  }
  /// Describes the clients that have an uncommitted write in a table, or are waiting to make one.
  func openWrites() throws(SQLError) -> [String] {
    // A process without a user is autovacuum.
    try client.texts(
      """
      SELECT DISTINCT format('a client is writing to the table %s of \(title); stop it', relation::regclass)
      FROM pg_locks l WHERE database = \(Self.ownDatabase) AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
        AND relation IN (SELECT c.oid FROM \(terms.relations) AND relkind IN ('r', 'p'))
        AND NOT EXISTS (SELECT FROM (\(Self.worker)) w WHERE w.pid = l.pid)
        AND NOT EXISTS (SELECT FROM pg_stat_activity a WHERE a.pid = l.pid AND usesysid IS NULL) LIMIT 20
      """)
  }
}
