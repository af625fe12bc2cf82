#if MySQL
  import BorealisComputeEngine

  /// The statements that keep a starting server from giving a new row the document ID of a deleted one.
  ///
  /// After a crash, InnoDB continues after the highest ID that a full-text index has stored or that a row has. It still
  /// lists higher IDs as deleted, so no search would find the rows that get them. The statements are in the startup
  /// script, because that runs before any client or event can write. Plugins/ComputeEngine/MySQL.md has the details.
  struct FullTextRecovery {
    /// The view with the tables that could not be repaired; it exists only if there are any.
    static let failuresView: String = "mysql.rds_borealis_unrepaired"
    private static let name: String = "VARCHAR(1000) CHARACTER SET utf8mb3 COLLATE utf8mb3_bin"

    let flavor: MySQLFlavor
    /// Whether the repair has to outlast this server, because the next one does not run these statements.
    let isLasting: Bool
    /// The user's parameter `time_zone`, under which a rebuild has to compute generated columns.
    let timeZone: String?

    /// The lines for the startup script.
    var script: String {
      let first: String =
        "SET NAMES utf8mb4, sql_big_selects = 1, lock_wait_timeout = 3, innodb_lock_wait_timeout = 3;\n"
      guard flavor == .mysql else { return first + "BEGIN NOT ATOMIC \(body) END;\n" }
      let procedure: String = "mysql.rds_borealis_full_text"
      return first + """
        DROP PROCEDURE IF EXISTS \(procedure);
        DELIMITER $$
        CREATE PROCEDURE \(procedure)() SQL SECURITY INVOKER BEGIN \(body) END$$
        DELIMITER ;
        CALL \(procedure)();
        DROP PROCEDURE \(procedure);

        """
    }

    /// Selects the database and the name of each table that has a full-text index.
    static func tablesQuery(_ flavor: MySQLFlavor) -> String {
      guard flavor == .mariadb else {
        return """
          SELECT DISTINCT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'FULLTEXT'
          """
      }
      // MariaDB would open every table for `statistics`.
      return """
        SELECT CONVERT(BINARY SUBSTRING_INDEX(name, '/', 1) USING filename), \
        CONVERT(BINARY SUBSTRING_INDEX(name, '/', -1) USING filename) FROM information_schema.innodb_sys_tables \
        WHERE name NOT LIKE '%/#sql%' \
        AND table_id IN (SELECT table_id FROM information_schema.innodb_sys_indexes WHERE type & 32)
        """
    }

    private var body: String {
      """
      DECLARE own_schema, own_name, own_index, own_column, target, path \(Self.name); \
      DECLARE failures TEXT CHARACTER SET utf8mb3; DECLARE is_over, is_loaded INT DEFAULT 0; DECLARE gap BIGINT; \
      DECLARE indexed CURSOR FOR \(Self.tablesQuery(flavor)); \
      BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION SET failures = 'all tables'; \
      OPEN indexed; each_table: LOOP \
      BEGIN DECLARE CONTINUE HANDLER FOR NOT FOUND SET is_over = 1; FETCH indexed INTO own_schema, own_name; END; \
      IF is_over THEN LEAVE each_table; END IF; \
      SET target = CONCAT(\(Self.quoted("own_schema")), '.', \(Self.quoted("own_name"))); \
      BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION SET failures = LEFT(CONCAT_WS(', ', failures, target), 2000); \
      \(loading)\(measurement)\(isLasting ? "" : skipping)\(rebuild)END; \
      END LOOP; CLOSE indexed; END; SET GLOBAL innodb_ft_aux_table = DEFAULT; \
      IF failures IS NOT NULL THEN \
      \(Self.run("CONCAT('CREATE OR REPLACE SQL SECURITY INVOKER VIEW \(Self.failuresView) AS SELECT ', QUOTE(failures), ' AS names')"))\
      END IF;
      """
    }
    /// Makes the server find the highest ID of the rows now, before a client deletes that row.
    ///
    /// The search fails if the index is invisible. An update then has the same effect.
    private var loading: String {
      let columns: String =
        "FROM information_schema.statistics WHERE table_schema = own_schema AND table_name = own_name"
      let list: String = "GROUP_CONCAT(\(Self.quoted("column_name")) ORDER BY seq_in_index)"
      return """
        SELECT MIN(index_name) INTO own_index \(columns) AND index_type = 'FULLTEXT'; \
        SELECT MIN(column_name), \(list) INTO own_column, @columns \(columns) AND index_name = own_index; \
        SET is_loaded = 0; BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END; \
        \(Self.run("CONCAT('SELECT COUNT(*) INTO @found FROM ', target, ' WHERE MATCH (', @columns, ') AGAINST (\"\")')"))\
        SET is_loaded = 1; END;\u{20}
        """
    }
    /// Sets `gap` to at least the number of IDs that must not be used.
    private var measurement: String {
      // InnoDB knows a table by the name of its file, in which most characters are encoded.
      let path: String =
        flavor == .mariadb
        ? "CONCAT(BINARY CONVERT(own_schema USING filename), '/', BINARY CONVERT(own_name USING filename))"
        : """
        COALESCE((SELECT SUBSTRING_INDEX(SUBSTRING_INDEX(s.path, '/', -2), '.', 1) \
        FROM information_schema.innodb_tablespaces_brief s WHERE s.name = CONCAT(own_schema, '/', own_name)), \
        CONCAT(own_schema, '/', own_name))
        """
      // The stored value is the first ID that the index may lack. The cache has the rows from there on.
      return """
        SET path = \(path); SET GLOBAL innodb_ft_aux_table = path; \
        SET @deleted = (SELECT COALESCE(MAX(doc_id), 0) + 0E0 FROM information_schema.innodb_ft_deleted); \
        SET gap = @deleted - GREATEST(\(Self.setting("synced_doc_id")) - 1, 0); \
        IF gap > 0 THEN \
        SET gap = LEAST(gap, @deleted - (SELECT COALESCE(MAX(doc_id), 0) FROM information_schema.innodb_ft_index_cache)); \
        END IF; IF NOT is_loaded THEN SET gap = GREATEST(gap, 1); END IF; \
        IF EXISTS (SELECT 1 FROM information_schema.columns WHERE table_schema = own_schema AND table_name = own_name \
        AND column_name = 'FTS_DOC_ID') THEN SET gap = 0; END IF;\u{20}
        """
    }
    /// Uses up the IDs by updates of an indexed column that are rolled back, and leaves `gap` positive if that fails.
    ///
    /// A trigger that names the column could undo the change, which would then need no ID.
    private var skipping: String {
      let column: String = Self.quoted("own_column")
      return """
        IF gap > 0 AND NOT EXISTS (SELECT 1 FROM information_schema.triggers WHERE event_object_schema = own_schema \
        AND event_object_table = own_name AND event_manipulation = 'UPDATE' AND action_timing = 'BEFORE' \
        AND LOCATE(LOWER(own_column), LOWER(action_statement))) THEN \
        BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END; \
        SET @statement = CONCAT('UPDATE ', target, ' SET ', \(column), ' = IF(', \(column), ' <=> "0", "1", "0") LIMIT 1'); \
        PREPARE prepared FROM @statement; START TRANSACTION; \
        skip: WHILE gap > 0 DO EXECUTE prepared; IF ROW_COUNT() < 1 THEN LEAVE skip; END IF; SET gap = gap - 1; \
        IF gap MOD 100 = 0 THEN ROLLBACK AND CHAIN NO RELEASE; END IF; END WHILE; END; \
        ROLLBACK AND NO CHAIN NO RELEASE; END IF;\u{20}
        """
    }
    /// Rebuilds the table with the stopwords that its indexes have, which empties the list of deleted IDs.
    private var rebuild: String {
      """
      IF gap > 0 THEN SET @stopwords = NULLIF(\(Self.setting("stopword_table_name")), ''); \
      SET @has_stopwords = \(Self.setting("use_stopword")) <> '0'; \
      SET innodb_ft_enable_stopword = @has_stopwords, innodb_ft_user_stopword_table = NULL; \
      \(timeZone.map { "SET time_zone = \(BoundStatement.quoted($0)); " } ?? "")\
      IF @stopwords IS NOT NULL THEN SET innodb_ft_user_stopword_table = @stopwords; END IF; \
      \(Self.run("CONCAT('ALTER TABLE ', target, ' FORCE')"))END IF;\u{20}
      """
    }

    private static func setting(_ key: String) -> String {
      "(SELECT MAX(c.value) FROM information_schema.innodb_ft_config c WHERE c.key = '\(key)')"
    }
    private static func quoted(_ name: String) -> String { "CONCAT('`', REPLACE(\(name), '`', '``'), '`')" }
    private static func run(_ expression: String) -> String {
      "SET @statement = \(expression); PREPARE prepared FROM @statement; EXECUTE prepared; "
    }
  }

  extension MySQLServer {
    /// Returns whether any table has a full-text index; blocks.
    func hasFullTextIndex() throws(SQLError) -> Bool {
      let session: MySQLSession = try unloggedSession()
      defer { session.close() }
      return try !session.query(FullTextRecovery.tablesQuery(flavor) + " LIMIT 1").isEmpty
    }
    /// Returns what the user has to do about the tables that `FullTextRecovery` could not repair, if any; blocks.
    func takeFullTextProblem() throws(SQLError) -> String? {
      let session: MySQLSession = try unloggedSession()
      defer { session.close() }
      let view: String = FullTextRecovery.failuresView
      guard let names = try session.rowsIfExists("SELECT names FROM \(view)")?.first?[0] else { return nil }
      try session.execute("DROP VIEW \(view)")
      return "the full-text indexes of \(names) could not be checked or repaired, and can miss new rows; end any "
        + "prepared XA transaction on these tables, and run ALTER TABLE … FORCE"
    }
  }
#endif
