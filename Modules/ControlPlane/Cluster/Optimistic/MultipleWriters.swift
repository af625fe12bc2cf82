/// Lets every instance of a SQLite cluster, in any Region, run write transactions.
///
/// A transaction of the writer endpoint or an instance endpoint runs on a reader of this process at a snapshot, and the
/// writer validates it in one round trip. It is applied exactly once, also across a failover. **Its closure can run
/// several times**, because a conflict is retried; after three conflicts it runs under the writer's lock.
public struct MultipleWriters: ClusterPart {
  /// A planted bug for the tests of the checker, with which the writer does not compare the results.
  package var skipsValidation = false

  /// Describes the feature.
  public init() {}
  /// Enables it for the endpoints of this process.
  public func add(to configuration: inout ClusterConfiguration) { configuration.multipleWriters = self }
}
