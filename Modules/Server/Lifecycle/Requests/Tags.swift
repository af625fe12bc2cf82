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
      let before: Annotations = globalClusters[index].annotations
      let value: Value = try body(&globalClusters[index].annotations)
      if globalClusters[index].annotations != before { _ = try self.index(ofOwnGlobalCluster: name) }
      return value
    case .snapshot:
      if let index = snapshots.firstIndex(where: { $0.region == region && $0.identifier == name }) {
        let value: Value = try body(&snapshots[index].annotations)
        try snapshots[index].scrubDays()
        return value
      }
    case .cluster, .instance, .endpoint:
      for (index, cluster) in clusters.enumerated() where cluster.region == region {
        if resource == .cluster, cluster.identifier == name {
          let value = try body(&clusters[index].annotations)
          try clusters[index].applyTags()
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

  /// The name of the load-balancing policy of the endpoints (an `EndpointResolver`), if one was chosen.
  var balancing: String? {
    taggedSettings?["balancing"].flatMap { $0 == "null" ? nil : String($0.dropFirst().dropLast()) }
      ?? plugins?.balancing
  }
  /// Validates the tags that set the storage limit or a setting, and stores those settings in `taggedSettings`.
  ///
  /// A setting whose tag was removed stays there as `null`, so that the running cluster is told to reset it.
  mutating func applyTags() throws(LifecycleError) {
    let values: [String: String] = try TaggedSettings.values(in: annotations.tags, engine: engine)
    let all: [String: String] = (taggedSettings ?? [:]).mapValues { _ in "null" }.merging(values) { $1 }
    taggedSettings = all.isEmpty ? nil : all
    guard annotations.tags[Self.storageLimitTag] != nil, storageLimit == nil else { return }
    throw LifecycleError(.invalidValue, .cluster, "The tag \(Self.storageLimitTag) must be a size such as 100GiB.")
  }
}
