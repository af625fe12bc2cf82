import BorealisCore

/// An instance that can run a write transaction on its own snapshot, without a lock and without ever committing it.
package protocol TentativeEngineInstance: EngineInstance {
  func connectTentatively() async throws(SQLError) -> any SQLConnection
}

/// The statements of a tentative transaction with their results, which the writer replays and compares.
///
/// If all results are the same, the caller has seen exactly what it would have seen under SQLite's write lock.
package struct TransactionRecord: Sendable {
  /// What a statement has returned.
  package enum Outcome: Sendable {
    case changes(Int)
    case rows([SQLRow])
    case failure(SQLError)

    fileprivate var encoded: [UInt8] {
      var bytes: [UInt8] = []
      switch self {
      case .changes(let count): bytes.append(values: [.integer(Int64(count))])
      case .failure(let error): bytes.append(values: [.null, .text(error.engineCode), .text(error.message)])
      case .rows(let rows):
        bytes.append(texts: rows.first?.columns ?? [])
        for row in rows { bytes.append(values: row.values) }
      }
      return bytes
    }
  }
  /// The pseudo-statement that asks the writer to replay the record in its parameter.
  ///
  /// It returns one value, which is 1 if all results were the same.
  package static let statement = "REPLAY TRANSACTION ?"
  /// The maximum size of a record; a larger transaction runs directly on the writer, under the write lock.
  package static let bytesMax = 4 << 20
  private static let version: UInt8 = 1
  /// The text of a step that does nothing, and whose parameters are the positions of the next step's decimals.
  private static let decimalsStep: String = "-- decimals"

  private var steps: [UInt8] = []

  package init() {}
  package var isEmpty: Bool { steps.isEmpty }

  /// Adds a statement, or returns false if the record would become too large.
  ///
  /// If `outcome` is nil, the writer replays the statement without comparing its result.
  package mutating func add(_ sql: String, _ parameters: [SQLValue], isQuery: Bool, _ outcome: Outcome?) -> Bool {
    let before = steps.count
    let decimals: [SQLValue] = parameters.decimalPositions
    if !decimals.isEmpty { append(Self.decimalsStep, decimals, isQuery: false, nil) }
    append(sql, parameters, isQuery: isQuery, outcome)
    guard steps.count > Self.bytesMax else { return true }
    steps.removeLast(steps.count - before)
    return false
  }
  private mutating func append(_ sql: String, _ parameters: [SQLValue], isQuery: Bool, _ outcome: Outcome?) {
    steps.append(isQuery ? 1 : 0)
    steps.append(counted: sql.utf8)
    steps.append(values: parameters)
    steps.append(counted: outcome?.encoded ?? [])
  }
  /// Encodes the record as the parameter of `statement`; if `commits` is false, the writer compares and rolls back.
  ///
  /// The writer stores `ticket` as part of the transaction, so that the client can find out after a failover whether
  /// this attempt has committed.
  package func request(_ ticket: CommitTicket, commits: Bool) -> SQLValue {
    var bytes = [Self.version, commits ? 1 : 0]
    bytes.appendInteger(ticket.client)
    bytes.appendInteger(ticket.attempt)
    return .blob(bytes + steps)
  }

  /// A request as the writer has received it.
  package struct Replay {
    package let commits: Bool
    private let ticket: CommitTicket
    private var steps: [(isQuery: Bool, sql: String, parameters: [SQLValue], expected: [UInt8])] = []

    package init(_ bytes: [UInt8]) throws(SQLError) {
      let decoded = bytes.first == version ? bytes.withUnsafeBytes { try? Self(decoding: $0) } : nil
      guard let decoded else { throw SQLError(.invalidArgument, "this release cannot read the transaction") }
      self = decoded
    }
    private init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
      var reader = ByteReader(bytes, offset: 1, structure: "transaction record")
      commits = try reader.u8() == 1
      ticket = CommitTicket(client: Int64(bitPattern: try reader.u64()), attempt: Int64(bitPattern: try reader.u64()))
      while reader.remaining > 0 {
        let (isQuery, sql) = (try reader.u8() == 1, String(decoding: try reader.counted(), as: UTF8.self))
        let decimals: [SQLValue] = steps.last?.sql == decimalsStep ? steps.removeLast().parameters : []
        steps.append((isQuery, sql, try reader.values().withDecimals(at: decimals), Array(try reader.counted())))
      }
    }

    /// Runs the statements in the writer's transaction until a result differs, and returns whether none did.
    package func run(in session: any SQLSession) throws(SQLError) -> Bool {
      try ticket.claim(in: session)
      return steps.allSatisfy { step in
        let outcome = Outcome(of: step.sql, step.parameters, isQuery: step.isQuery, in: session)
        return step.expected.isEmpty || outcome.encoded == step.expected
      }
    }
  }
}

extension TransactionRecord.Outcome {
  /// Runs a statement.
  package init(of sql: String, _ parameters: [SQLValue], isQuery: Bool, in session: any SQLSession) {
    do {
      self =
        isQuery
        ? .rows(try session.query(sql, parameters: parameters))
        : .changes(try session.execute(sql, parameters: parameters))
    } catch { self = .failure(error) }
  }
  /// Returns the statement's result, or throws its error.
  ///
  /// For a query, `changes` is 0. For any other statement, `rows` is empty.
  package func get() throws(SQLError) -> (changes: Int, rows: [SQLRow]) {
    switch self {
    case .changes(let count): (count, [])
    case .rows(let rows): (0, rows)
    case .failure(let error): throw error
    }
  }
}
