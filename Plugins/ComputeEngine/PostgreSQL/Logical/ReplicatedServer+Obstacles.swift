import BorealisComputeEngine
import BorealisSystem

// Detecting the objects of a database that logical replication does not support.
extension ReplicatedServer {
  /// The SQL condition that the row `i` of `pg_index` is the replica identity or the primary key of the table `c`.
  private static var isKey: String {
    "i.indrelid = c.oid AND i.indimmediate AND CASE relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END"
  }

  /// Describes the tables and other objects of a database whose changes logical replication could not carry.
  func obstaclesInTables(of database: String) throws(SQLError) -> [String] {
    try client.texts(
      """
      WITH tables AS (SELECT c.oid, relpersistence, relreplident FROM \(terms.relations) AND relkind = 'r')
      SELECT format('the table %s is unlogged; run ALTER TABLE %1$s SET LOGGED', oid::regclass)
        FROM tables WHERE relpersistence = 'u'
      UNION ALL SELECT format('the index %s was not rebuilt after an upgrade of the operating system; rebuild or drop it',
          indexrelid::regclass) FROM pg_index WHERE \(AdminClient.isDisabled)
      UNION ALL SELECT format('the replica identity of the table %s includes the generated column %I, which is not '
          || 'replicated; give it a primary key without that column, and REPLICA IDENTITY DEFAULT', c.oid::regclass, attname)
        FROM tables c JOIN pg_attribute ON attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped
        WHERE relreplident = 'f' OR EXISTS (SELECT FROM pg_index i WHERE \(Self.isKey) AND attnum = ANY (i.indkey))
      UNION ALL SELECT format('the trigger %I of the table %s would fire on \(terms.target) too; run ALTER TABLE %2$s '
          || 'ENABLE TRIGGER %1$I', tgname, tgrelid::regclass)
        FROM pg_trigger JOIN tables ON tables.oid = tgrelid WHERE tgenabled IN ('A', 'R')
      UNION ALL SELECT 'large objects are not replicated; store them as bytea'
        WHERE EXISTS (SELECT FROM pg_largeobject_metadata)
      ORDER BY 1 LIMIT 20
      """, in: database) + tablesWithoutIdentity(in: database)
  }
  /// Describes the tables whose rows a subscriber could not find for an `UPDATE` or a `DELETE`.
  private func tablesWithoutIdentity(in database: String) throws(SQLError) -> [String] {
    let tables = try client.run(
      """
      SELECT c.oid::regclass::text, relreplident::text,
        (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped),
        (SELECT count(*) FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indimmediate)
      FROM \(terms.relations) AND relkind = 'r'
        AND (relreplident = 'n' OR NOT EXISTS (SELECT FROM pg_index i WHERE \(Self.isKey))) ORDER BY 1
      """, in: database)
    var found: [String] = []
    for row in tables where found.count < 20 {
      let (table, isFull) = (try row.get(0, as: String.self), try row.get(1, as: String.self) == "f")
      var isComparable = true
      // Without a key, the subscriber compares all columns, with the operators that DISTINCT uses. This query fails
      // with SQLSTATE 42883 if a column's type has no such operator.
      do throws(SQLError) { try client.run("SELECT DISTINCT *, 0 FROM ONLY \(table) LIMIT 0", in: database) } catch {
        guard error.state == "42883" else { throw error }
        isComparable = false
      }
      let isDeferrable: Bool = try row.get(3, as: Int.self) > 0
      let key: String = isDeferrable ? "a primary key without DEFERRABLE" : "a primary key"
      if !isComparable {
        found.append(
          "the table \(table) needs a replica identity, because it has a column whose type has no "
            + "equality operator, such as json; give it \(key)")
      } else if !isFull {
        let other = try row.get(2, as: Int.self) == 0 ? ", or run ALTER TABLE \(table) REPLICA IDENTITY FULL" : ""
        let cause: String = isDeferrable ? ", because its key is deferrable" : ""
        found.append("the table \(table) has no replica identity\(cause); give it \(key)\(other)")
      }
    }
    return found
  }
}
