import BorealisComputeEngine
import BorealisSystem

// Finding what would make a cutover fail or lose rows, and what it leaves behind.
extension CutoverServer {
  private static let subscriptions: String = "pg_subscription WHERE subdbid = \(ownDatabase)"

  // MARK: One server

  /// Describes the obstacles that both the source and the target can have.
  private func commonObstacles(allowing subscription: String) throws(SQLError) -> [String] {
    let privileges: [String] = try client.texts(
      """
      SELECT format('the user %I cannot read and update %s; grant it the role %s, and USAGE on the schema',
        current_user, c.oid::regclass, relowner::regrole)
      FROM \(terms.relations) AND relkind IN ('r', 'S') AND NOT (has_schema_privilege(n.oid, 'USAGE')
        AND has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'UPDATE')) ORDER BY 1 LIMIT 20
      """)
    let hidden: [String] = try client.texts(
      """
      SELECT format('row-level security hides rows of the table %s from the user %I; run ALTER ROLE %2$I BYPASSRLS',
        c.oid::regclass, current_user)
      FROM \(terms.relations) AND relkind = 'r' AND row_security_active(c.oid) ORDER BY 1 LIMIT 20
      """)
    let settings: [String] = try client.texts(
      """
      SELECT 'wal_level must be logical; set it, or rds.logical_replication=1 in a parameter group, and restart'
        WHERE current_setting('wal_level') <> 'logical'
      UNION ALL SELECT format('the subscription %I also writes to the database; run ALTER SUBSCRIPTION %1$I DISABLE',
        subname) FROM \(Self.subscriptions) AND subenabled AND subname <> '\(subscription)'
      UNION ALL SELECT format('the prepared transaction %L must be committed or rolled back', gid)
        FROM pg_prepared_xacts WHERE database = current_database()
      """)
    // The examination of the tables reads them.
    return try settings + privileges + hidden + ((privileges + hidden).isEmpty ? obstaclesInTables(of: database) : [])
  }
  /// Describes why this database could not be replicated completely, or could not be closed.
  func obstaclesAsSource() throws(SQLError) -> [String] {
    let closing: [String] = try client.texts(
      """
      SELECT format('the user %I cannot close the database; grant it the role %s', current_user, datdba::regrole)
        FROM pg_database WHERE datname = current_database() AND NOT pg_has_role(datdba, 'USAGE')
      UNION ALL SELECT DISTINCT format('the user %I cannot end the sessions of %I%s; close them%s', current_user, rolname,
          ' (' || nullif(backend_type, 'client backend') || ')',
          CASE WHEN NOT rolsuper THEN ', or grant it pg_signal_backend' END)
        FROM \(SourceLock.clients) AND NOT \(SourceLock.canEnd)
      """)
    return try (commonObstacles(allowing: "") + closing).map { "on the source, \($0)" }
  }
  /// Describes what stays behind on the source without preventing a cutover.
  func notesAsSource() throws(SQLError) -> [String] {
    try client.texts(
      """
      SELECT 'DDL, roles and privileges are not replicated; make every change on both servers until the switch'
      UNION ALL SELECT format('the rows of the materialized view %s are not replicated; refresh it on the target',
        c.oid::regclass) FROM \(Self.userRelations) AND relkind = 'm'
      UNION ALL SELECT format('these tables of extensions are not compared, so copy any rows of your own: %s',
          string_agg(c.oid::regclass::text, ', ' ORDER BY relname))
        FROM \(Self.userRelations) AND relkind = 'r' AND \(Self.isOfExtension) HAVING count(*) > 0
      UNION ALL SELECT format('each other database needs a move of its own: %s',
          string_agg(quote_ident(datname), ', ' ORDER BY datname))
        FROM pg_database WHERE NOT datistemplate AND datname NOT IN (current_database(), 'rdsadmin') HAVING count(*) > 0
      """)
  }

  // MARK: The source and its target

  /// Describes why `target` does not receive every change of this database.
  func obstacles(to target: CutoverServer) throws(SQLError) -> [String] {
    var found: [String] = try target.commonObstacles(allowing: Self.name).map { "on the target, \($0)" }
    let (own, other) = (
      try property("pg_encoding_to_char(encoding)"), try target.property("pg_encoding_to_char(encoding)")
    )
    if own != other {
      found.append("the source has the encoding \(own), and the target \(other); create the target with \(own)")
    }
    let (columns, otherColumns) = (try columnsByRelation(), try target.columnsByRelation())
    found += columns.keys.sorted().filter { columns[$0] != otherColumns[$0] }.prefix(20).map { name in
      otherColumns[name] == nil
        ? "the target lacks \(name); create it there" : "\(name) has other columns on the target; make them equal"
    }
    if columns["the table \(Self.name).marker"] == nil {
      found.append("the source lacks the table \(Self.name).marker; begin with `borealis cutover prepare`")
    }
    let unpublished: [String] = try obstaclesInPublication()
    return try found + (unpublished.isEmpty ? obstaclesInSubscription(of: target) : unpublished)
  }
  private func obstaclesInPublication() throws(SQLError) -> [String] {
    let publication: String = "pg_publication WHERE pubname = '\(Self.name)'"
    guard try !client.run("SELECT FROM \(publication)").isEmpty else {
      return ["the source lacks the publication \(Self.name); begin with `borealis cutover prepare`"]
    }
    // Row filters and column lists exist since version 15.
    return try client.texts(
      """
      SELECT \(AdminClient.literal("the publication omits some kinds of changes; \(terms.restart)"))
        FROM \(publication) AND NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate)
      UNION ALL SELECT format('the publication omits rows or columns of the table %s; \(terms.restart)',
          prrelid::regclass) FROM pg_publication_rel r WHERE prpubid IN (SELECT oid FROM \(publication))
        AND coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NOT NULL
      UNION ALL SELECT format('the table %s is missing from the publication; run ALTER PUBLICATION \(Self.name) ADD '
          || 'TABLE ONLY %1$s on the source, and ALTER SUBSCRIPTION \(Self.name) REFRESH PUBLICATION on the target',
          c.oid::regclass) FROM \(terms.relations) AND relkind = 'r' AND relpersistence = 'p'
        AND (nspname, relname) NOT IN (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = '\(Self.name)')
      ORDER BY 1 LIMIT 20
      """)
  }
  private func obstaclesInSubscription(of target: CutoverServer) throws(SQLError) -> [String] {
    let query: String = """
      SELECT subenabled, coalesce(subslotname, '')::text, \(target.version >= 16 ? "substream = 'p'" : "false")
      FROM \(Self.subscriptions) AND subname = '\(Self.name)' AND subpublications = '{\(Self.name)}'
      """
    guard let subscription = try target.client.run(query).first else {
      return ["the target lacks the subscription \(Self.name); create it as the migration guide shows"]
    }
    guard try subscription.get(0, as: Bool.self) else {
      return ["the subscription is disabled; unless the target is in use, run ALTER SUBSCRIPTION \(Self.name) ENABLE"]
    }
    // A parallel worker writes before the source has committed, and could not be told apart from a client.
    guard try !subscription.get(2, as: Bool.self) else {
      return ["the subscription applies changes in parallel; run ALTER SUBSCRIPTION \(Self.name) SET (streaming = off)"]
    }
    let slot: String = """
      SELECT FROM pg_replication_slots
      WHERE slot_name::text = $1 AND database = current_database() AND wal_status IS DISTINCT FROM 'lost'
      """
    guard try !client.run(slot, subscription.get(1, as: String.self)).isEmpty else {
      return ["the subscription's replication slot is missing from the source or has lost WAL; \(terms.restart)"]
    }
    var states: [String: String] = [:]
    let listing: String = """
      SELECT \(ObjectKind.unquoted("srrelid::regclass::text")), srsubstate::text FROM pg_subscription_rel
      WHERE srsubid IN (SELECT subid FROM pg_stat_subscription WHERE subname = '\(Self.name)')
      """
    for row in try target.client.run(listing) {
      states[try row.get(0, as: String.self)] = try row.get(1, as: String.self)
    }
    let tables: [String] = try client.texts(
      "SELECT \(ObjectKind.unquoted("c.oid::regclass::text")) FROM \(terms.relations) AND relkind = 'r'")
    return tables.sorted().filter { states[$0] != "r" }.prefix(20).map { table in
      states[table] == nil
        ? "the subscription lacks the table \(table); run ALTER SUBSCRIPTION \(Self.name) REFRESH PUBLICATION"
        : "the table \(table) is still being copied; if that does not end, the target's log shows why"
    }
  }

  private func property(_ expression: String) throws(SQLError) -> String {
    try client.texts("SELECT (\(expression))::text FROM pg_database d WHERE datname = current_database()").first ?? ""
  }
  private func columnsByRelation() throws(SQLError) -> [String: [String: Inventory.Value]] {
    let column: String = "concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod), attgenerated)"
    let kind: ObjectKind = ObjectKind(
      "format('the %s %s', CASE relkind WHEN 'S' THEN 'sequence' ELSE 'table' END, c.oid::regclass)",
      from: "\(terms.relations) AND relkind IN ('r', 'S')",
      [ObjectKind.Property("columns", "CASE relkind WHEN 'r' THEN \(CatalogScope.columns(column)) END")])
    return try client.inventory(of: [kind]).objects
  }
}
