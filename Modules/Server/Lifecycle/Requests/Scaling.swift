import Borealis

extension Catalog {
  /// Sets or removes the reader scaler of the cluster with a resource ID.
  package mutating func setReaderScaling(_ scaler: String?, of id: String) throws(LifecycleError) {
    do { if let scaler { _ = try BuiltInScalers.readerScaler(named: scaler) } } catch {
      throw LifecycleError(.invalidValue, .cluster, "The reader scaling is invalid: \(error).")
    }
    update(cluster: id) { $0.readerScaling = scaler }
  }
}

extension LifecycleService {
  /// Sets the scaler that adds and removes a cluster's readers, such as `1-8 cpu 0.6`, or removes it.
  public func setReaderScaling(_ scaler: String?, ofCluster identifier: String, in region: String) async throws {
    try await change { catalog in
      let cluster = try catalog.cluster(identifier, in: region)
      try catalog.setReaderScaling(scaler, of: cluster.id)
    }
  }
}
