import BorealisComputeEngine

/// A running server that answers the cluster's own monitoring queries.
package protocol InspectableServer: RunningServer {
  /// Runs read-only queries with all privileges, and returns the rows of each; blocks.
  ///
  /// The connection does not count as a client, so it keeps no serverless instance from pausing.
  func inspect(_ queries: [String]) throws(SQLError) -> [[SQLRow]]
}
