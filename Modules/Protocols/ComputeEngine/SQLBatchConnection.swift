/// A connection that runs many statements with one thread switch, whose cost would dominate the loading of a dump.
package protocol SQLBatchConnection: SQLConnection {
  /// Runs statements in order until one fails, and discards their rows.
  ///
  /// Once they are durable, it returns the number that succeeded and the error of the next one.
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?)
  /// Returns the latest progress message of the running statement, or nil if there is no new one.
  func takeProgress() -> String?
}
