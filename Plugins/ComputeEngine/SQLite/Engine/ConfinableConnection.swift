import BorealisComputeEngine
import CBorealisSQLite

/// A connection that can be given to a client who may use the databases, but not the machine that runs them.
package protocol ConfinableConnection: SQLConnection {
  /// Denies, for the rest of the connection's life, all statements that reach beyond the volume.
  func confine() async throws(SQLError)
}

extension SQLiteSession {
  /// Denies access to the machine's files, to native code, and to the settings of the whole process.
  func confine() throws(SQLiteError) {
    // SQL functions may now call only the machine learning models that set `allowsApplications`.
    models?.isForApplication = true
    // The SQL function `fts3_tokenizer` accepts the address of native code. An expression in the schema can also call
    // the function, without a check by SQLite's authorizer callback, so the function is removed instead of denied.
    let removals = [Int32(1), 2].map {
      sqlite3_create_function_v2(handle, "fts3_tokenizer", $0, SQLITE_UTF8, nil, nil, nil, nil, nil)
    }
    authorizer.isConfined = true
    let installation = authorizer.install(on: handle)
    if let code = (removals + [installation]).first(where: { $0 != SQLITE_OK }) {
      throw SQLiteError(code: code, message: "the connection could not be restricted to the volume")
    }
  }
}
