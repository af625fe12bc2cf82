public import Borealis
import BorealisClusterDirectory

extension Catalog {
  /// Returns a custom endpoint and its cluster.
  public func endpoint(_ identifier: String, in region: String) throws(LifecycleError) -> (
    cluster: ClusterRecord, endpoint: EndpointRecord
  ) {
    for cluster in clusters where cluster.region == region {
      if let found = cluster.endpoints.first(where: { $0.identifier == identifier.lowercased() }) {
        return (cluster, found)
      }
    }
    throw LifecycleError(.notFound, .endpoint, "The custom endpoint \(identifier) does not exist in \(region).")
  }

  /// Changes a custom endpoint that is not being deleted, and returns the result.
  mutating func update(
    endpoint identifier: String, in region: String, _ change: (inout EndpointRecord, ClusterRecord) throws -> Void
  ) throws -> (cluster: ClusterRecord, endpoint: EndpointRecord) {
    var (cluster, endpoint) = try endpoint(identifier, in: region)
    guard !endpoint.isDeleting else {
      throw LifecycleError(.invalidState, .endpoint, "The custom endpoint \(identifier) is being deleted.")
    }
    try change(&endpoint, cluster)
    cluster.endpoints = cluster.endpoints.map { $0.id == endpoint.id ? endpoint : $0 }
    update(cluster: cluster.id) { $0 = cluster }
    return (cluster, endpoint)
  }
}

extension EndpointRecord {
  /// Sets the static members to `only` and the excluded members to `excluded`, unless they are nil.
  ///
  /// An endpoint routes either only to its static members, or to the instances that are not excluded. Setting a list
  /// that is not empty therefore clears the other list.
  fileprivate mutating func setMembers(only: [String]?, excluded: [String]?, of cluster: ClusterRecord) throws {
    func resourceID(_ identifier: String) throws -> String {
      guard let found = cluster.instances.first(where: { $0.identifier == identifier.lowercased() }) else {
        throw LifecycleError(
          .notFound, .instance,
          "Cluster \(cluster.identifier) has no instance \(identifier); list only instances that you have created in it."
        )
      }
      return found.id
    }
    let (only, excluded) = (try only?.map(resourceID), try excluded?.map(resourceID))
    guard only?.isEmpty != false || excluded?.isEmpty != false else {
      throw LifecycleError(
        .invalidCombination, .endpoint, "An endpoint cannot have both static and excluded members; specify one list.")
    }
    if only?.isEmpty == false || excluded?.isEmpty == false { (staticMembers, excludedMembers) = (nil, []) }
    if let only { staticMembers = only.isEmpty ? nil : Set(only).sorted() }
    if let excluded { excludedMembers = Set(excluded).sorted() }
  }
}

extension LifecycleService {
  /// Adds a custom endpoint to a cluster; its members are given by their identifiers.
  @discardableResult
  public func createEndpoint(
    _ identifier: String, cluster clusterIdentifier: String, in region: String, kind: CustomEndpoint.Kind,
    staticMembers: [String]? = nil, excludedMembers: [String]? = nil, annotations: Annotations = Annotations()
  ) async throws -> (cluster: ClusterRecord, endpoint: EndpointRecord) {
    let identifier = try Catalog.check(identifier: identifier, of: .endpoint)
    return try await change { catalog in
      let cluster = try catalog.cluster(clusterIdentifier, in: region)
      guard cluster.deletion == nil else {
        throw LifecycleError(.invalidState, .cluster, "Cluster \(cluster.identifier) is being deleted.")
      }
      guard (try? catalog.endpoint(identifier, in: region)) == nil else {
        throw LifecycleError(
          .alreadyExists, .endpoint, "The custom endpoint \(identifier) already exists; choose another name.")
      }
      let taken = cluster.endpoints.map(\.host)
      guard let host = ManagedNetwork.endpointHosts.first(where: { !taken.contains($0) }) else {
        throw LifecycleError(
          .quotaExceeded, .endpoint,
          "Cluster \(cluster.identifier) has \(taken.count) custom endpoints, which is the maximum; delete one first.")
      }
      var endpoint = EndpointRecord(
        id: Catalog.newID(for: identifier), identifier: identifier, host: host, kind: kind, annotations: annotations)
      try endpoint.setMembers(only: staticMembers, excluded: excludedMembers, of: cluster)
      catalog.update(cluster: cluster.id) { $0.endpoints.append(endpoint) }
      return try catalog.endpoint(identifier, in: region)
    }
  }

  /// Changes the settings of a custom endpoint for which the argument is not nil.
  @discardableResult
  public func modifyEndpoint(
    _ identifier: String, in region: String, kind: CustomEndpoint.Kind? = nil, staticMembers: [String]? = nil,
    excludedMembers: [String]? = nil
  ) async throws -> (cluster: ClusterRecord, endpoint: EndpointRecord) {
    try await change { catalog in
      try catalog.update(endpoint: identifier, in: region) { endpoint, cluster in
        endpoint.kind = kind ?? endpoint.kind
        try endpoint.setMembers(only: staticMembers, excluded: excludedMembers, of: cluster)
      }
    }
  }

  /// Begins to delete a custom endpoint.
  @discardableResult
  public func deleteEndpoint(_ identifier: String, in region: String) async throws -> (
    cluster: ClusterRecord, endpoint: EndpointRecord
  ) {
    try await change { try $0.update(endpoint: identifier, in: region) { endpoint, _ in endpoint.isDeleting = true } }
  }
}
