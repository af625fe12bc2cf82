/// Makes the storage nodes work in parallel to remove the rows and columns that a large SQLite scan does not need.
///
/// The results stay exactly the same. With PostgreSQL, the storage nodes filter nothing, and this feature instead sets
/// the number of parallel workers from the size of the instance. A configuration that enables the feature for MySQL or
/// MariaDB is refused.
public struct ParallelQuery: ClusterPart {
  /// Creates the configuration part.
  public init() {}
  /// Enables Parallel Query for all instances.
  public func add(to configuration: inout ClusterConfiguration) {
    PageFilters.register(LeafFilter.self)
    configuration.features.hasParallelQuery = true
  }
}
