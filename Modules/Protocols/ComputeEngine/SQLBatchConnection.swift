/// A connection that runs statements on a dedicated thread, and can pass many statements to that thread at once.
///
/// One thread switch for each statement would dominate the time that it takes to load a SQL dump.
package protocol SQLBatchConnection: SQLConnection {
  /// Runs statements in order until one fails, and discards their rows.
  ///
  /// The call returns when their commits are durable, with the number that succeeded and the error of the failed one.
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?)
  /// Returns the latest progress message of the running statement, or nil if there is no new one.
  func takeProgress() -> String?
}
