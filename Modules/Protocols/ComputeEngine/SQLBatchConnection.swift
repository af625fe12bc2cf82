/// A connection that runs many statements with one change of threads, which takes most of the time of each where a dump
/// is loaded.
package protocol SQLBatchConnection: SQLConnection {
  /// Runs statements and throws rows away, one after the other, until one fails.
  ///
  /// Returns, when they are durable, how many have succeeded, and why the next one has not.
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?)
  /// Takes the sentence that the running statement has last said of its progress; nil where there is no new one.
  func takeProgress() -> String?
}
