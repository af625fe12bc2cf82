import BorealisComputeEngine

/// The session of a transaction, which shows each text to an observer that can refuse it.
struct ObservedSession: SQLSession {
  let session: any SQLSession
  let observe: (String) throws(SQLError) -> Void

  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
    try observe(sql)
    return try session.execute(sql, parameters: parameters)
  }
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
    try observe(sql)
    return try session.query(sql, parameters: parameters)
  }
}
