import BorealisComputeEngine
import CBorealisPQ

extension PQSession {
  /// The last choice of `ParameterTypes` for a statement.
  struct TypeChoice {
    let inferred: [Oid]?
    let shapes: [ParameterTypes.Shape]
    let types: [Oid]
  }
  private static let typeChoicesMax = 512
  /// The errors that a type for a number can resolve: an indeterminate, ambiguous or mismatched type or function.
  private static let typeErrors: [String] = ["42P18", "42P08", "42725", "42804", "42883"]

  /// Returns the types with which to send values, for which the server may have to describe the statement.
  func types(of values: [SQLValue], in sql: String) throws(SQLError) -> [Oid] {
    let untyped: [Oid] = PQValues.types(of: values)
    let shapes: [ParameterTypes.Shape] = values.map(ParameterTypes.Shape.init)
    guard shapes.contains(where: \.isNumber), PQtransactionStatus(connection) != PQTRANS_INERROR else { return untyped }
    // The key is a hash, because statements can be megabytes long.
    var hasher = Hasher()
    hasher.combine(sql)
    hasher.combine(untyped)
    let key: Int = hasher.finalize()
    let known: TypeChoice? = typeChoices[key]
    if let known {
      if let inferred = known.inferred, !zip(shapes, inferred).contains(where: { $0.isMisread(as: $1) }) {
        return untyped
      }
      // A type that overrides an inferred one is verified for each use, because the schema may have changed.
      if known.shapes == shapes, known.inferred == nil || known.types == untyped { return known.types }
    }
    // An invalid trial must not abort the caller's transaction. Any other error does, as that of the statement would.
    let hasSavepoint: Bool = isInTransaction
    if hasSavepoint { try command("SAVEPOINT borealis_types", for: sql) }
    func attempt(_ types: [Oid]) throws(SQLError) -> Result<[Oid], SQLError> {
      do throws(SQLError) { return .success(try describe(sql, types)) } catch {
        let isInvalid: Bool = types == untyped ? Self.typeErrors.contains(error.state ?? "") : error.code == .statement
        guard isInvalid else { throw error }
        if hasSavepoint { try command("ROLLBACK TO borealis_types", for: sql) }
        return .failure(error)
      }
    }
    let inferred: [Oid]? = if case .success(let found) = try attempt(untyped) { found } else { nil }
    let chosen: [Oid]
    if let known, known.inferred == inferred, known.shapes == shapes {
      chosen = known.types
    } else if let inferred, !zip(shapes, inferred).contains(where: { $0.isMisread(as: $1) }) {
      chosen = untyped
    } else {
      do throws(SQLError) { chosen = try ParameterTypes(sql, values).choose(inferred: inferred, attempt) } catch {
        if hasSavepoint, PQtransactionStatus(connection) == PQTRANS_INTRANS {
          try command("RELEASE borealis_types", for: sql)
        }
        throw error
      }
    }
    if hasSavepoint { try command("RELEASE borealis_types", for: sql) }
    if typeChoices.count == Self.typeChoicesMax { typeChoices = [:] }
    typeChoices[key] = TypeChoice(inferred: inferred, shapes: shapes, types: chosen)
    return chosen
  }

  /// Returns the types of a statement's parameters without running it; the server infers those that are 0 in `types`.
  func describe(_ sql: String, _ types: [Oid]) throws(SQLError) -> [Oid] {
    let prepared: OpaquePointer? = PQprepare(connection, "", sql, Int32(clamping: types.count), types)
    defer { PQclear(prepared) }
    try check(prepared, of: sql)
    let described: OpaquePointer? = PQdescribePrepared(connection, "")
    defer { PQclear(described) }
    try check(described, of: sql)
    return types.indices.map { PQparamtype(described, Int32($0)) }
  }
  private func command(_ text: String, for sql: String) throws(SQLError) {
    let result: OpaquePointer? = PQexec(connection, text)
    defer { PQclear(result) }
    try check(result, of: sql)
  }
  private func check(_ result: OpaquePointer?, of sql: String) throws(SQLError) {
    guard !isLost else { throw lost(sql, isOutcomeUnknown: false) }
    guard let result else {
      throw SQLError(.invalidArgument, PQSession.trimmed(PQerrorMessage(connection)), sql: sql, instance: instance)
    }
    guard PQresultStatus(result) == PGRES_COMMAND_OK else { throw PQSession.error(result, sql, instance) }
  }
}
