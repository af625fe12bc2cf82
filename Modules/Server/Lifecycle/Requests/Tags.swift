import BorealisParsing

extension Catalog {
  /// Reads or changes the annotations of a resource: its tags, and the settings that only the API module interprets.
  package mutating func withAnnotations<Value>(
    of resource: LifecycleError.Resource, _ identifier: String, in region: String,
    _ body: (inout Annotations) throws -> Value
  ) throws -> Value {
    let name = identifier.lowercased()
    switch resource {
    case .clusterParameterGroup, .instanceParameterGroup:
      let index = try index(ofOwnGroup: name, resource == .clusterParameterGroup ? .cluster : .instance, region)
      return try body(&parameterGroups[index].annotations)
    case .globalCluster:
      let index = try index(ofGlobalCluster: name)
      return try body(&globalClusters[index].annotations)
    case .snapshot:
      if let index = snapshots.firstIndex(where: { $0.region == region && $0.identifier == name }) {
        return try body(&snapshots[index].annotations)
      }
    case .cluster, .instance, .endpoint:
      for (index, cluster) in clusters.enumerated() where cluster.region == region {
        if resource == .cluster, cluster.identifier == name {
          let value = try body(&clusters[index].annotations)
          try clusters[index].checkStorageLimit()
          return value
        }
        if resource == .instance, let position = cluster.instances.firstIndex(where: { $0.identifier == name }) {
          return try body(&clusters[index].instances[position].annotations)
        }
        if resource == .endpoint, let position = cluster.endpoints.firstIndex(where: { $0.identifier == name }) {
          return try body(&clusters[index].endpoints[position].annotations)
        }
      }
    }
    throw LifecycleError(.notFound, resource, "The \(resource) \(identifier) does not exist in \(region).")
  }
}

extension ClusterRecord {
  /// The tag whose value is the storage limit of a cluster, such as `100GiB`.
  private static let storageLimitTag = "borealis:storage-limit"

  /// The limit in bytes that the cluster's tag sets.
  var storageLimit: UInt64? { annotations.tags[Self.storageLimitTag].flatMap { SizeParser.bytes($0) } }

  func checkStorageLimit() throws(LifecycleError) {
    guard annotations.tags[Self.storageLimitTag] != nil, storageLimit == nil else { return }
    throw LifecycleError(.invalidValue, .cluster, "The tag \(Self.storageLimitTag) must be a size such as 100GiB.")
  }
}
