#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisService

  /// How far a limited key may go with a resource; each level includes the previous ones.
  enum Reach: Comparable, Sendable {
    case nothing
    /// Descriptions, tags, events and metrics.
    case see
    /// Logs and Performance Insights, which contain statements.
    case inspect
    /// The data and the password, and what is needed to run and to delete a branch.
    case use
    case manage
  }

  /// The reach of a limited key for each resource of one version of the catalog.
  struct KeyScope: Sendable {
    /// The attribute of a branch that has the ID of the key that created it, and the name that it was given.
    private static let creatorAttribute: String = "CreatedByKey"

    let key: LimitedKey
    let catalog: Catalog
    /// Returns the instances of a cluster, including the readers that auto scaling has added.
    let instances: @Sendable (ClusterRecord) -> [InstanceRecord]

    /// The reach for anything whose name matches the key's patterns.
    var reachByName: Reach {
      switch key.role {
      case .readOnly: .inspect
      case .owner: .manage
      case .branches: .see
      }
    }
    func reach(ofName name: String) -> Reach { key.matches(name) ? reachByName : .nothing }
    /// Returns whether a name matches a pattern, or begins with a matching name and a hyphen, as in `shop-1`.
    func isDerived(_ name: String) -> Bool {
      key.matches(name) || key.patterns.contains { name.hasPrefix($0 + "-") }
    }

    // MARK: Clusters

    func reach(of cluster: ClusterRecord) -> Reach {
      if key.role == .branches, let creator = Self.creator(of: cluster) { return creator == key.id ? .use : .nothing }
      // The members of a global cluster share their data, and those of other services are not in the catalog.
      let members: [String] = catalog.globalClusters.first { $0.members.contains(cluster.id) }?.members ?? []
      let isShared: Bool = members.contains { catalog.cluster(id: $0).map { key.matches($0.identifier) } != true }
      return min(reach(ofName: cluster.identifier), isShared ? .inspect : .manage)
    }
    /// Returns the reach for an existing cluster, or for the backup of a deleted one.
    ///
    /// A name can be given to another team, so a key reaches no cluster that was deleted before the key was created.
    func reach(ofClusterID id: String) -> Reach {
      if let cluster = catalog.cluster(id: id) { return reach(of: cluster) }
      guard let (record, time) = catalog.deletion(ofCluster: id), time ?? 0 >= key.created else { return .nothing }
      return reach(of: record)
    }

    /// Returns the ID of the key that owns a branch; a rename or deletion protection takes the branch from that key.
    private static func creator(of cluster: ClusterRecord) -> String? {
      let mark: [String] = cluster.annotations[attribute: creatorAttribute].strings ?? []
      return mark.last == cluster.identifier && !cluster.hasDeletionProtection ? mark.first : nil
    }
    var ownBranches: [ClusterRecord] { catalog.clusters.filter { !$0.isDeleting && Self.creator(of: $0) == key.id } }
    /// Records the key as the owner of the branches that a changed catalog has in addition.
    func claimNewBranches(in changed: inout Catalog) {
      guard key.role == .branches else { return }
      let known: Set<String> = Set(catalog.clusters.map(\.id))
      for cluster in changed.clusters where !known.contains(cluster.id) {
        changed.update(cluster: cluster.id) {
          $0.annotations[attribute: Self.creatorAttribute] = [.string(key.id), .string(cluster.identifier)]
        }
      }
    }

    // MARK: What belongs to clusters

    /// A snapshot follows its cluster, whatever the snapshot's own name is, and also after a rename of the cluster.
    func reach(of snapshot: SnapshotRecord) -> Reach {
      if let cluster = catalog.cluster(id: snapshot.source.id) { return reach(of: cluster) }
      let deletion: (record: ClusterRecord, time: UInt64?)? = catalog.deletion(ofCluster: snapshot.source.id)
      guard deletion?.time ?? snapshot.created >= key.created else { return .nothing }
      return reach(of: deletion?.record ?? snapshot.source)
    }
    func reach(of deployment: BlueGreenRecord) -> Reach {
      [deployment.blue, deployment.green].compactMap(catalog.cluster(id:)).map(reach(of:)).min()
        ?? reach(ofClusterID: deployment.blue)
    }
    func reach(of global: GlobalClusterRecord) -> Reach {
      min(global.members.map(reach(ofClusterID:)).min() ?? .nothing, .see)
    }
    func reach(of proxy: ProxyRecord) -> Reach {
      min(reach(ofName: proxy.name), proxy.cluster.flatMap(catalog.cluster(id:)).map(reach(of:)) ?? .manage)
    }
    /// A master secret follows its cluster, and any other secret the part of its name before the first slash.
    func reach(of secret: Secret) -> Reach {
      secret.isManaged ? catalog.owner(of: secret).map(reach(of:)) ?? .nothing : reach(ofSecretName: secret.name)
    }
    func reach(ofSecretName name: String) -> Reach {
      key.role == .branches ? .nothing : reach(ofName: String(name.prefix { $0 != "/" }))
    }
    /// A group can be changed only if its name matches, and the key manages every cluster that uses it.
    func reach(ofGroup name: String, kind: ParameterGroupRecord.Kind, in region: String) -> Reach {
      guard !name.hasPrefix("default.") else { return .see }
      let users: [Reach] = catalog.clusters.filter { (cluster: ClusterRecord) -> Bool in
        let groups: [String?] = kind == .cluster ? [cluster.parameterGroup] : cluster.instances.map(\.parameterGroup)
        return cluster.region == region && groups.contains(name)
      }.map(reach(of:))
      guard key.matches(name) else { return min(users.max() ?? .nothing, .see) }
      return users.allSatisfy { $0 == .manage } ? reachByName : .see
    }
    /// Returns the reach for a log group, whose streams of Enhanced Monitoring are filtered separately.
    func reach(ofLogGroup name: String, in region: String) -> Reach {
      guard name != APIContext.monitoringLogGroup else { return .inspect }
      guard let match = name.wholeMatch(of: /\/aws\/rds\/cluster\/([^\/]+)\/[^\/]+/) else { return .nothing }
      return (try? catalog.cluster(String(match.1), in: region)).map(reach(of:)) ?? reach(ofName: String(match.1))
    }

    /// Returns the events of the visible resources, without those of earlier resources that had the same names.
    func visible(_ events: [LifecycleEvent], in region: String) -> [LifecycleEvent] {
      var created: [[String]: UInt64] = [:]
      for cluster in catalog.clusters where cluster.region == region && reach(of: cluster) >= .see {
        created[["db-cluster", cluster.identifier]] = cluster.created
        for instance in cluster.instances { created[["db-instance", instance.identifier]] = instance.created }
      }
      for snapshot in catalog.snapshots where snapshot.region == region && reach(of: snapshot) >= .see {
        created[["db-cluster-snapshot", snapshot.identifier]] = snapshot.created
      }
      return events.filter { $0.region == region && $0.time >= created[[$0.sourceType, $0.source]] ?? .max }
    }
  }

  extension AWSRequest {
    /// The scope of the limited key that has signed the request, or nil for a key with full access.
    var scope: KeyScope? { limits as? KeyScope }
    /// Returns whether a listing may show a resource.
    func sees(_ reach: (KeyScope) -> Reach) -> Bool { scope.map { reach($0) >= .see } ?? true }
    /// Returns whether a listing shows a cluster, which must be in the request's Region.
    func lists(_ cluster: ClusterRecord) -> Bool { cluster.region == region && sees { $0.reach(of: cluster) } }
    func lists(_ snapshot: SnapshotRecord) -> Bool { snapshot.region == region && sees { $0.reach(of: snapshot) } }
  }
#endif
