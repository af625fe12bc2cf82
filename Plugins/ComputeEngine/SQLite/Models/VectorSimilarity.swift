import CBorealisSQLite

/// The SQL function `ml_similarity`, which returns the cosine similarity of two embeddings.
enum VectorSimilarity {
  static func add(to connection: OpaquePointer) {
    sqlite3_create_function_v2(
      connection, "ml_similarity", 2, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil,
      { context, _, values in VectorSimilarity.answer(context, values?[0], values?[1]) }, nil, nil, nil)
  }

  private static func answer(_ context: OpaquePointer?, _ first: OpaquePointer?, _ second: OpaquePointer?) {
    let types = (sqlite3_value_type(first), sqlite3_value_type(second))
    guard types.0 != SQLITE_NULL, types.1 != SQLITE_NULL else { return }
    guard types == (SQLITE_BLOB, SQLITE_BLOB), sqlite3_value_bytes(first) == sqlite3_value_bytes(second),
      sqlite3_value_bytes(first) % 4 == 0
    else { return sqlite3_result_error(context, "ml_similarity needs two embeddings of the same model", -1) }
    guard let left = sqlite3_value_blob(first), let right = sqlite3_value_blob(second) else { return }
    var (product, leftSquares, rightSquares) = (0.0, 0.0, 0.0)
    for offset in stride(from: 0, to: Int(sqlite3_value_bytes(first)), by: 4) {
      let (a, b) = (number(left, offset), number(right, offset))
      (product, leftSquares, rightSquares) = (product + a * b, leftSquares + a * a, rightSquares + b * b)
    }
    // If either vector is all zeros, the quotient is NaN, which SQLite turns into NULL.
    sqlite3_result_double(context, product / (leftSquares * rightSquares).squareRoot())
  }
  private static func number(_ bytes: UnsafeRawPointer, _ offset: Int) -> Double {
    Double(Float(bitPattern: UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))))
  }
}
