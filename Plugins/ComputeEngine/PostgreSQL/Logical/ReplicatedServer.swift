import BorealisComputeEngine
import BorealisSystem

/// The publisher or the subscriber of a blue/green deployment or of a cutover; all calls block.
///
/// Each database has a replicated table `marker`, whose updates show how far replication has come.
package protocol ReplicatedServer {
  var client: AdminClient { get }
  /// The databases that are replicated.
  var databases: [String] { get }
  var terms: ReplicationTerms { get }
}

/// The names and the wording in which a blue/green deployment and a cutover differ.
package struct ReplicationTerms: Sendable {
  /// The schema of the marker table.
  let schema: String
  /// The subscriber's publication of all tables, through which a comparison sees the writes of clients.
  let publication: String
  /// The `FROM` and `WHERE` clauses that select the relations `c` whose contents must be equal on both servers.
  let relations: String
  /// What messages call the publisher.
  let source: String
  /// What messages call the subscriber.
  let target: String
  /// The advice on how to begin again with a new copy.
  let restart: String
}

extension ReplicatedServer {
  static var userRelations: String {
    """
    pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE c.oid >= 16384 AND relpersistence <> 't' AND nspname <> 'information_schema'
    """
  }

  /// Updates the marker in `database` (in all if nil), and returns whether `standby` applies the updates in time.
  package func isFollowed(by standby: any ReplicatedServer, in database: String? = nil, within timeout: Duration)
    throws(SQLError) -> Bool
  {
    let (token, deadline) = (ServerDirectories.randomPassword(), ContinuousClock.now + timeout)
    let databases = database.map { [$0] } ?? databases
    let update: String = "INSERT INTO \(terms.schema).marker VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET token = $1"
    for database in databases { try client.run(update, token, in: database) }
    for database in databases {
      while try standby.client.texts("SELECT token FROM \(terms.schema).marker", in: database) != [token] {
        guard .now < deadline else { return false }
        usleep(5000)
      }
    }
    return true
  }
  /// Gives each sequence of `standby` the value that it has on this server.
  package func copySequences(to standby: any ReplicatedServer) throws(SQLError) {
    for database in databases {
      let queries = try client.texts(
        """
        SELECT format('SELECT format(''SELECT setval(%%L, %%s, %%L)'', %L, last_value, is_called) FROM %1$s', c.oid::regclass)
        FROM \(terms.relations) AND relkind = 'S'
        """, in: database)
      for start in stride(from: 0, to: queries.count, by: 200) {
        let statements = try client.texts(queries[start...].prefix(200).joined(separator: " UNION ALL "), in: database)
        try standby.client.run(statements.joined(separator: ";"), in: database)
      }
    }
  }
}
