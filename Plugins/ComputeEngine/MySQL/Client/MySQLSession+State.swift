#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer

  extension MySQLSession {
    /// The statement that makes a user's session read and write UTF-8, even if `init_connect` has chosen otherwise.
    ///
    /// The client library asks for `utf8mb4_general_ci`, whereas the engine's own client gets the default collation.
    static let encodingSetup: String = """
      SET character_set_client = utf8mb4, character_set_results = utf8mb4, collation_connection = \
      IF(@@character_set_connection = 'utf8mb4' AND (@@collation_connection <> 'utf8mb4_general_ci' \
      OR @@init_connect LIKE '%general_ci%'), @@collation_connection, COLLATION(_utf8mb4'a'))
      """

    func bodies(ofRoutines names: [String]) throws(SQLError) -> [SQLRow] {
      let list: String = names.indices.map { "$\($0 + 1)" }.joined(separator: ", ")
      let sql: String = """
        SELECT LOWER(routine_name), routine_definition FROM information_schema.routines
        WHERE routine_schema <> 'sys' AND LOWER(routine_name) IN (\(list)) LIMIT 10000
        """
      return try query(sql, parameters: names.map { .text($0) })
    }
    /// Returns the state of the session, and releases its locks, because no query lists them.
    func state(with variables: [String]) throws(SQLError) -> [SQLRow] {
      let parts: [(name: String, expression: String)] =
        [("the role", "CURRENT_ROLE()"), ("the locks", "RELEASE_ALL_LOCKS()")]
        + RoutineUse.systemVariables.map { ($0, "@@SESSION.\($0)") } + variables.map { ("@\($0)", "@\($0)") }
      let values: [SQLValue] = try query("SELECT \(parts.map(\.expression).joined(separator: ", ")) LIMIT 1")
        .flatMap(\.values)
      return zip(parts, values).map { SQLRow(columns: ["name", "value"], values: [.text($0.name), $1]) }
    }
  }
#endif
