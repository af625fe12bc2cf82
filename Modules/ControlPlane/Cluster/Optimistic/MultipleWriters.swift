/// Lets every instance of a SQLite cluster, in any Region, run write transactions.
///
/// A write transaction first runs tentatively on a reader of this process. In one round trip, the writer then replays
/// its statements, and commits if their results are the same. Different results are a conflict. A successful
/// transaction is applied exactly once, even across a failover. **The closure that contains its statements can run
/// several times**, because a conflict is retried; after three conflicts the closure runs directly on the writer, with
/// SQLite's write lock.
public struct MultipleWriters: ClusterPart {
  /// A deliberate bug that makes the writer commit without comparing results, to prove that the tests detect that.
  package var skipsValidation = false

  /// Creates the cluster part that enables the feature.
  public init() {}
  /// Enables the feature for the endpoints of this process.
  public func add(to configuration: inout ClusterConfiguration) { configuration.multipleWriters = self }
}
