/// Lets every instance of a SQLite cluster, in any Region, run write transactions.
///
/// Add this part in every Region, and in every process that clients use. A write transaction then first runs on an
/// instance in the client's process, which keeps the changes private. In one round trip, the writer replays the
/// statements, and commits if their results are the same. Different results are a conflict. A successful transaction is
/// applied exactly once, even across a failover.
///
/// **The closure that you pass to an endpoint's `transaction` method can run several times**, because a conflict is
/// retried. After three conflicts, each of its statements is sent to the writer, which holds SQLite's write lock until
/// the transaction ends.
public struct MultipleWriters: ClusterPart {
  /// A deliberate bug that makes the writer commit without comparing results, to prove that the tests detect that.
  package var skipsValidation = false

  /// Creates the cluster part that enables the feature.
  public init() {}
  /// Enables the feature in the process that is started with `configuration`.
  public func add(to configuration: inout ClusterConfiguration) { configuration.multipleWriters = self }
}
