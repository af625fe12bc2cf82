#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// Returns the cluster that a member of a request names by its identifier or its ARN.
    func namedCluster(_ request: AWSRequest, _ member: String = "DBClusterIdentifier") throws -> ClusterRecord {
      let (region, name) = Self.resource(request.requiredText(member), type: "cluster", region: request.region)
      return try service.catalog.cluster(name, in: region)
    }

    /// Returns the instance that a member of a request names by its identifier or its ARN, and its cluster.
    func namedInstance(_ request: AWSRequest, _ member: String = "DBInstanceIdentifier") throws
      -> (cluster: ClusterRecord, instance: ClusterState.Instance)
    {
      let (region, name) = Self.resource(request.requiredText(member), type: "db", region: request.region)
      return try service.instance(name, in: region)
    }

    /// Returns the snapshot that a field of a request names by its identifier, or by a `snapshot` or `cluster-snapshot`
    /// ARN.
    func namedSnapshot(_ request: AWSRequest, _ member: String = "DBClusterSnapshotIdentifier") throws -> SnapshotRecord
    {
      let (region, name) = Self.snapshotName(request.requiredText(member), region: request.region)
      return try service.catalog.snapshot(name, in: region)
    }
    static func snapshotName(_ text: String, region: String) -> (region: String, name: String) {
      resource(
        text, type: text.split(separator: ":").contains("snapshot") ? "snapshot" : "cluster-snapshot", region: region)
    }
  }

  /// The filters of a request, whose values are compared without regard to case.
  struct ResourceFilters {
    private var values: [String: Set<String>]

    /// Reads the filters of a request; `shorthands` maps fields such as `DBClusterIdentifier` to equivalent filters.
    init(_ request: AWSRequest, allowing names: [String], shorthands: [String: String] = [:]) throws {
      values = try request.filters(allowing: names).mapValues { Set($0.map { $0.lowercased() }) }
      for (member, name) in shorthands {
        guard let value = request.given(member)?.lowercased() else { continue }
        values[name] = values[name]?.intersection([value]) ?? [value]
      }
    }

    /// Returns whether a filter is absent or includes one of the values that describe a resource.
    func admit(_ name: String, _ candidates: @autoclosure () -> [String]) -> Bool {
      values[name].map { wanted in candidates().contains { wanted.contains($0.lowercased()) } } ?? true
    }

    /// Returns whether a cluster passes the filters for its identifier, its resource ID and its engine.
    func admit(_ cluster: ClusterRecord) -> Bool {
      admit("db-cluster-id", [cluster.identifier, cluster.clusterARN]) && admit("db-cluster-resource-id", [cluster.id])
        && admit("engine", [InstalledEngine.rdsName(of: cluster.engine)]) && admit("domain", [])
    }
  }
#endif
