/// Has the storage nodes remove the rows and columns that a large scan of SQLite does not need, in parallel.
///
/// The results stay exactly the same. With PostgreSQL, the number of parallel workers follows the size of the instance
/// instead. A configuration that enables it for MySQL or MariaDB is refused.
public struct ParallelQuery: ClusterPart {
  /// Creates the configuration part.
  public init() {}
  /// Enables Parallel Query for all instances.
  public func add(to configuration: inout ClusterConfiguration) {
    PageFilters.register(LeafFilter.self)
    configuration.features.hasParallelQuery = true
  }
}
