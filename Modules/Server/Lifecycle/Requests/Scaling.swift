import Borealis

extension Catalog {
  /// Sets or removes the reader scaler of the cluster whose resource ID is `id`.
  package mutating func setReaderScaling(_ scaler: String?, of id: String) throws(LifecycleError) {
    do { if let scaler { _ = try BuiltInScalers.readerScaler(named: scaler) } } catch {
      throw LifecycleError(.invalidValue, .cluster, "The reader scaling is invalid: \(error).")
    }
    update(cluster: id) { $0.readerScaling = scaler }
  }
}

extension LifecycleService {
  /// Sets a cluster's reader scaler, or removes it if `scaler` is nil.
  ///
  /// For example, `1-8 cpu 0.6` keeps between 1 and 8 readers, and aims at a CPU utilization of 60 %.
  public func setReaderScaling(_ scaler: String?, ofCluster identifier: String, in region: String) async throws {
    try await change { catalog in
      let cluster = try catalog.cluster(identifier, in: region)
      try catalog.setReaderScaling(scaler, of: cluster.id)
    }
  }
}
