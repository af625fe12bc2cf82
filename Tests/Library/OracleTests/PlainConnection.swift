import Borealis

/// Runs a caller's calls on a connection of its own to a second cluster, which has no faults.
///
/// It sends one statement at a time with literals, and writes out each transaction. Its results therefore depend on
/// none of the code for pools, parameters, scripts, streams and transactions that is being tested.
struct PlainConnection {
  private let cluster: Cluster
  private let tables: Tables
  private var connection: any SQLConnection
  /// The connection that reads the tables, on which the session state of the calls has no effect.
  private let observer: any SQLConnection
  private var dialect: Dialect { tables.dialect }

  init(to cluster: Cluster, _ tables: Tables) async throws {
    (self.cluster, self.tables) = (cluster, tables)
    connection = try await cluster.writer.connect()
    observer = try await cluster.writer.connect()
  }
  func close() { for one in [connection, observer] { one.close() } }
  mutating func reconnect() async throws {
    connection.close()
    connection = try await cluster.writer.connect()
  }
  func contents() async throws -> Rows { try await observer.rows(tables.contents).map(\.values) }

  /// Runs a call, and stops early at the first commit after which the tables have the contents `goal`.
  func run(_ form: Call.Form, until goal: Rows? = nil) async throws -> Result<Rows, any Error> {
    var rows: Rows = []
    var failure: (any Error)?
    for (statement, isCounted) in steps(of: form) {
      if let goal, !connection.isInTransaction, try await contents() == goal { break }
      do throws(SQLError) {
        let result: Rows = try await run(statement)
        if isCounted { rows += result }
      } catch {
        failure = error
        break
      }
    }
    if connection.isInTransaction { try await connection.execute("ROLLBACK") }
    if dialect == .sqlite { try await connection.execute("PRAGMA query_only = OFF") }
    if case .transaction(_, _, .abort) = form { failure = failure ?? Call.OwnError() }
    if case .stream(_, let taking) = form { rows = Array(rows.prefix(taking)) }
    return failure.map { .failure($0) } ?? .success(rows)
  }
  /// Returns the statements of a call, each with whether its result is a part of the call's result.
  private func steps(of form: Call.Form) -> [(Statement, Bool)] {
    switch form {
    case .single(let statement), .stream(let statement, _): return [(statement, true)]
    case .script(let statements):
      // PostgreSQL runs a script without transaction statements as one transaction.
      let isAtomic: Bool = dialect == .postgresql && statements[0].sql != "BEGIN"
      let steps: [(Statement, Bool)] = statements.indices.map { (statements[$0], $0 == statements.count - 1) }
      return isAtomic ? [("BEGIN", false)] + steps + [("COMMIT", false)] : steps
    case .transaction(let kind, let statements, let ending):
      let end: Statement = ending == .abort ? "ROLLBACK" : "COMMIT"
      var steps: [(Statement, Bool)] = dialect.begin(kind).map { ($0, false) }
      for statement in statements {
        // What follows the closure's own end of the transaction belongs to another one.
        if ["COMMIT", "ROLLBACK"].contains(steps[steps.count - 1].0.sql), statement.sql != "BEGIN" {
          steps.append(("BEGIN", false))
        }
        steps.append((statement, true))
      }
      return steps + [(end, false)]
    }
  }
  private func run(_ statement: Statement) async throws(SQLError) -> Rows {
    let isDeferred: Bool = dialect == .sqlite && statement.sql == "BEGIN"
    let isReadOnly: Bool = isDeferred ? try await connection.rows("PRAGMA query_only")[0][0] == 1 : false
    let sql: String = isDeferred && !isReadOnly ? "BEGIN IMMEDIATE" : dialect.withLiterals(statement)
    while true {
      do throws(SQLError) {
        if statement.isQuery { return try await connection.rows(sql).map(\.values) }
        if statement.sql.contains("RETURNING") { return [[try await connection.rows(sql).count.sqlValue]] }
        let count: Int = try await connection.execute(sql)
        return [[.integer(["INSERT", "UPDATE", "DELETE"].contains(where: sql.hasPrefix) ? Int64(count) : 0)]]
      } catch {
        // With SQLite, the callers share one write lock.
        guard dialect == .sqlite, error.code == .busy else { throw error }
      }
    }
  }
}
