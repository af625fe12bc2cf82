#if API
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// Returns the operations of the Data API, which share the connections of the open transactions.
    func dataOperations() -> [AWSOperation] {
      let api = DataAPI(service: service)
      func operation(_ name: String, _ members: [String], _ body: @escaping @Sendable (AWSRequest) throws -> AWSValue)
        -> AWSOperation
      {
        AWSOperation(.dataAPI, name, members: ["resourceArn", "secretArn"] + members) { request in
          try await onThread(throwing: { try body(request) })
        }
      }
      let statement = ["sql", "database", "transactionId"]
      let options = ["includeResultMetadata", "continueAfterTimeout", "resultSetOptions", "formatRecordsAs"]
      return [
        operation("ExecuteStatement", statement + ["parameters"] + options) { try api.execute($0) },
        operation("BatchExecuteStatement", statement + ["parameterSets"]) { try api.executeBatch($0) },
        operation("BeginTransaction", ["database"]) { try api.begin($0) },
        operation("CommitTransaction", ["transactionId"]) { try api.end($0, "COMMIT", as: "Transaction Committed") },
        operation("RollbackTransaction", ["transactionId"]) { try api.end($0, "ROLLBACK", as: "Rollback Complete") },
      ]
    }
  }

  /// Runs the calls of the Data API; every method blocks.
  private struct DataAPI: Sendable {
    /// The timeout of a call.
    ///
    /// It is shorter than the 60 seconds after which the AWS SDKs give up and send the request again.
    private static let callMilliseconds: UInt64 = 45_000
    private static let start = "START TRANSACTION"

    let service: LifecycleService
    let connections = DataConnections()

    func execute(_ request: AWSRequest) throws -> AWSValue {
      let (sql, format) = (try request.sql(), try ResultFormat(request.input))
      let (values, transaction) = (try UserParameter.named(request["parameters"]), request.transaction)
      return try call(request, in: transaction, keepsTransaction: transaction != nil) { session, _ in
        let result = try session.run(sql, values, describesSources: format.includesMetadata)
        if transaction != nil { try Self.continueTransaction(session) }
        return format.output(of: result)
      }
    }

    /// Runs a statement once for each set of parameters, in the request's transaction or else in a new one.
    func executeBatch(_ request: AWSRequest) throws -> AWSValue {
      let (sql, format) = (try request.sql(), try ResultFormat(request.input))
      let (sets, transaction) = (
        try (request["parameterSets"].list ?? []).map(UserParameter.named), request.transaction
      )
      return try call(request, in: transaction, keepsTransaction: transaction != nil) { session, _ in
        if transaction == nil { try session.control(Self.start) }
        var limit = DataSession.resultLimit
        let results = try sets.map { values -> AWSValue in
          let result = try session.run(sql, values, limit: limit)
          limit -= result.size
          try Self.continueTransaction(session)
          return ["generatedFields": format.generatedFields(of: result)]
        }
        if transaction == nil { try session.control("COMMIT") }
        return ["updateResults": .list(results)]
      }
    }

    func begin(_ request: AWSRequest) throws -> AWSValue {
      try call(request, in: nil, keepsTransaction: true) { session, id in
        try session.control(Self.start)
        return ["transactionId": .string(id)]
      }
    }

    func end(_ request: AWSRequest, _ statement: String, as status: String) throws -> AWSValue {
      try call(request, in: request.transaction ?? "", keepsTransaction: false) { session, _ in
        try session.control(statement)
        return ["transactionStatus": .string(status)]
      }
    }

    /// Begins a new transaction if a statement has ended the current one, as DDL does in MySQL.
    ///
    /// The following statements would otherwise run in autocommit mode.
    private static func continueTransaction(_ session: DataSession) throws(AWSError) {
      guard !session.connection.isInTransaction else { return }
      do { try session.control(start) } catch {
        throw .database("The statement has ended the transaction, and no new one could begin: \(error.message)")
      }
    }

    /// Runs `body` with the connection of a transaction or with a new connection, and with that connection's ID.
    ///
    /// Afterward, the connection is closed unless `keepsTransaction` is set, a transaction is still open, and the call
    /// was not cancelled at its timeout.
    private func call(
      _ request: AWSRequest, in transaction: String?, keepsTransaction: Bool,
      _ body: @escaping @Sendable (DataSession, String) throws -> AWSValue
    ) throws -> AWSValue {
      let deadline = SystemClock.monotonic + Self.callMilliseconds * 1_000_000
      let target = try DataTarget(request, service: service)
      let (id, connection) = try connection(to: target, in: transaction)
      return try DataSession(connection, dialect: target.dialect).perform(
        until: deadline, continues: request["continueAfterTimeout"] == true, { try body($0, id) },
        release: { isUsable in
          if isUsable, keepsTransaction, connection.isInTransaction { return connections.keep(connection, as: id) }
          connection.close()
          connections.remove(id)
        })
    }

    private func connection(to target: DataTarget, in transaction: String?) throws -> (String, any UserConnection) {
      let owner = DataConnections.Owner(cluster: target.cluster.id, secret: target.secret.arn)
      if let transaction { return (transaction, try connections.take(transaction, for: owner)) }
      let id = try connections.reserve(for: owner)
      do { return (id, try target.connect()) } catch {
        connections.remove(id)
        throw error
      }
    }
  }

  extension AWSRequest {
    fileprivate var transaction: String? { self["transactionId"].string.flatMap { $0.isEmpty ? nil : $0 } }

    fileprivate func sql() throws(AWSError) -> String {
      let sql = self["sql"].string ?? ""
      guard (1...65536).contains(sql.unicodeScalars.count), !sql.utf8.contains(0) else {
        throw .badRequest("A statement must have 1 to 65536 characters and no zero byte. Pass values as parameters.")
      }
      return sql
    }
  }
#endif
