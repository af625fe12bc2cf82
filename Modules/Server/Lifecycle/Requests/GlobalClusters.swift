import Borealis
import BorealisSystem

/// A switchover or failover of a global cluster that has not finished.
public struct PendingPromotion: Equatable, Sendable {
  /// The resource ID of the cluster that becomes the primary.
  public let cluster: String
  /// Whether this is a failover, which does not wait for the commits of the current primary.
  public let allowsDataLoss: Bool
}

extension Catalog {
  /// Returns the global cluster with an identifier.
  public func globalCluster(_ identifier: String) throws(LifecycleError) -> GlobalClusterRecord {
    globalClusters[try index(ofGlobalCluster: identifier)]
  }
  /// Returns the global cluster of which a cluster is a member.
  public func globalCluster(of cluster: ClusterRecord) -> GlobalClusterRecord? {
    globalClusters.first { $0.members.contains(cluster.id) }
  }
  /// Returns the primary of a secondary cluster, and nil for any other cluster.
  package func primary(of cluster: ClusterRecord) -> ClusterRecord? {
    globalCluster(of: cluster)?.members.first.flatMap { $0 == cluster.id ? nil : member(id: $0) }
  }
  /// Returns the switchover or failover that is in progress in a global cluster.
  public func promotion(in global: GlobalClusterRecord) -> PendingPromotion? {
    for member in global.members.compactMap(member(id:)) {
      for case .promote(let allowsDataLoss) in member.commands {
        return PendingPromotion(cluster: member.id, allowsDataLoss: allowsDataLoss)
      }
    }
    return nil
  }

  /// Makes a cluster a member of a global cluster.
  ///
  /// The first member becomes the primary. Later members copy its data, so they must be new clusters.
  package mutating func join(_ cluster: inout ClusterRecord, toGlobalCluster identifier: String) throws(LifecycleError)
  {
    let index = try index(ofGlobalCluster: identifier)
    let global = globalClusters[index]
    let members = global.members.compactMap(member(id:))
    func refusal(_ reason: String) -> LifecycleError {
      LifecycleError(
        .invalidCombination, .globalCluster,
        "Cluster \(cluster.identifier) cannot join global cluster \(global.identifier), because \(reason).")
    }
    try checkIsInNoDeployment(cluster, toDo: "join a global cluster")
    guard cluster.engine == global.engine else {
      throw refusal("their engines differ; use \(InstalledEngine.rdsName(of: global.engine))")
    }
    try InstalledEngine.checkChange(from: global.engineVersion, to: cluster.engineVersion, of: global.engine)
    guard cluster.serverless?.minimum != 0 else { throw refusal("members cannot pause; use at least 0.5 ACU") }
    guard cluster.backtrackWindowSeconds == 0 else { throw refusal("members cannot backtrack; use a window of 0") }
    guard !members.contains(where: { [region = cluster.region] in $0.region == region }) else {
      throw refusal("that already has a member in \(cluster.region); use another Region")
    }
    if let primary = members.first {
      guard cluster.origin == nil else { throw refusal("a secondary gets its data from the primary; create a new one") }
      try checkNoPromotion(in: global)
      guard primary.deletion == nil, !primary.isStopped, primary.failure == nil else {
        throw LifecycleError(
          .invalidState, .cluster,
          "The primary cluster \(primary.identifier) is not available, so no secondary can copy it; start it first.")
      }
      guard primary.serverless?.minimum != 0, primary.backtrackWindowSeconds == 0 else {
        throw refusal("its primary can pause or backtrack; give that at least 0.5 ACU and a backtrack window of 0")
      }
      try primary.checkIsNotImporting()
      guard primary.origin?.isCopied != false else {
        throw refusal("its primary is a clone, which cannot be replicated; restore a full copy and use that")
      }
      let databaseID = primary.replication?.databaseID ?? primary.id
      update(cluster: primary.id) { $0.replication = $0.replication ?? RegionReplication(databaseID: databaseID) }
      cluster.replication = RegionReplication(databaseID: databaseID, sourceAddress: primary.writerAddress)
      (cluster.masterUsername, cluster.databaseName) = (primary.masterUsername, primary.databaseName)
      cluster.pendingPassword = nil
      if cluster.keyName == nil, let name = primary.keyName {
        guard let keys else { throw refusal("its primary is encrypted; start this Region's service with --key") }
        cluster.keyName = keys[name] == nil ? LifecycleService.Options.defaultKey : name
      }
    } else {
      _ = try self.index(ofOwnGlobalCluster: identifier)
      // A term of an earlier global cluster cannot be compared with those of this one.
      update(cluster: cluster.id) { $0.placement?.primary = nil }
      if cluster.phase == .new, cluster.origin == nil {
        cluster.databaseName = cluster.databaseName ?? global.databaseName
      }
    }
    // As in Aurora, a member forwards writes only on request. Those that an earlier release added have nil, and do.
    cluster.forwardsWrites = cluster.forwardsWrites ?? false
    update(cluster: cluster.id) { $0.forwardsWrites = $0.forwardsWrites ?? false }
    globalClusters[index].members.append(cluster.id)
  }

  func index(ofGlobalCluster identifier: String) throws(LifecycleError) -> Int {
    guard let index = globalClusters.firstIndex(where: { $0.identifier == identifier.lowercased() }) else {
      throw LifecycleError(.notFound, .globalCluster, "Global cluster \(identifier) does not exist.")
    }
    return index
  }
  fileprivate func freeGlobalIdentifier(_ identifier: String) throws(LifecycleError) -> String {
    guard (try? globalCluster(identifier)) == nil else {
      throw LifecycleError(
        .alreadyExists, .globalCluster, "Global cluster \(identifier) already exists; choose another name.")
    }
    return try Self.check(identifier: identifier, of: .globalCluster)
  }
  func checkNoPromotion(in global: GlobalClusterRecord) throws(LifecycleError) {
    guard promotion(in: global) != nil else { return }
    throw LifecycleError(
      .invalidState, .globalCluster,
      "Global cluster \(global.identifier) is changing its primary; wait until it is available.")
  }
  /// Returns the index of a global cluster whose settings this service owns.
  func index(ofOwnGlobalCluster identifier: String) throws(LifecycleError) -> Int {
    let index: Int = try index(ofGlobalCluster: identifier)
    guard let home = globalClusters[index].home else { return index }
    throw LifecycleError(
      .invalidCombination, .globalCluster,
      "Global cluster \(identifier) belongs to \(home). Change it, delete it or give it a first member in that Region."
    )
  }
}

extension LifecycleService {
  /// Creates a global cluster without members; the first cluster that joins it becomes its primary.
  @discardableResult
  public func createGlobalCluster(
    _ identifier: String, rdsEngine: String, engineVersion: String? = nil, databaseName: String? = nil,
    hasDeletionProtection: Bool = false, annotations: Annotations = Annotations()
  ) async throws -> GlobalClusterRecord {
    if let databaseName, databaseName.wholeMatch(of: /[A-Za-z][A-Za-z0-9_]{0,62}/) == nil {
      throw LifecycleError(
        .invalidValue, .globalCluster,
        "'\(databaseName)' is not a valid database name; use up to 63 letters, digits and underscores, and begin with "
          + "a letter.")
    }
    return try await change { [self] catalog in
      let identifier = try catalog.freeGlobalIdentifier(identifier)
      let installed = try InstalledEngine.find(rdsEngine: rdsEngine, version: engineVersion)
      try require(.globalDatabase, engine: installed.engine)
      let global = GlobalClusterRecord(
        id: Catalog.newID(for: identifier), identifier: identifier, engine: installed.engine,
        engineVersion: engineVersion ?? installed.version, databaseName: databaseName,
        hasDeletionProtection: hasDeletionProtection, annotations: annotations)
      catalog.globalClusters.append(global)
      return global
    }
  }

  /// Creates a global cluster whose primary is an existing cluster.
  @discardableResult
  public func createGlobalCluster(
    _ identifier: String, from source: String, in region: String, hasDeletionProtection: Bool = false,
    annotations: Annotations = Annotations()
  ) async throws -> GlobalClusterRecord {
    try await change { [self] catalog in
      let identifier = try catalog.freeGlobalIdentifier(identifier)
      var cluster = try catalog.cluster(source, in: region)
      try require(.globalDatabase, engine: cluster.engine, of: cluster)
      guard catalog.globalCluster(of: cluster) == nil, cluster.deletion == nil else {
        throw LifecycleError(
          .invalidState, .cluster,
          "Cluster \(source) is being deleted or is a member of a global cluster; choose another source.")
      }
      catalog.globalClusters.append(
        GlobalClusterRecord(
          id: Catalog.newID(for: identifier), identifier: identifier, engine: cluster.engine,
          engineVersion: cluster.engineVersion, databaseName: cluster.databaseName,
          hasDeletionProtection: hasDeletionProtection, annotations: annotations))
      try catalog.join(&cluster, toGlobalCluster: identifier)
      return try catalog.globalCluster(identifier)
    }
  }

  /// Changes the settings of a global cluster; a nil argument leaves its setting unchanged.
  ///
  /// A new engine version must have the same major version as the old one, and a server for it must be installed. The
  /// version is recorded for the members as well.
  @discardableResult
  public func modifyGlobalCluster(
    _ identifier: String, newIdentifier: String? = nil, hasDeletionProtection: Bool? = nil, engineVersion: String? = nil
  ) async throws -> GlobalClusterRecord {
    try await change { catalog in
      let index = try catalog.index(ofOwnGlobalCluster: identifier)
      var global = catalog.globalClusters[index]
      if let newIdentifier, newIdentifier.lowercased() != global.identifier {
        global.identifier = try catalog.freeGlobalIdentifier(newIdentifier)
      }
      if let engineVersion {
        try InstalledEngine.checkChange(from: global.engineVersion, to: engineVersion, of: global.engine)
        global.engineVersion = engineVersion
        for member in global.members { catalog.update(cluster: member) { $0.engineVersion = engineVersion } }
      }
      global.hasDeletionProtection = hasDeletionProtection ?? global.hasDeletionProtection
      catalog.globalClusters[index] = global
      return global
    }
  }

  /// Deletes a global cluster that has no members.
  @discardableResult
  public func deleteGlobalCluster(_ identifier: String) async throws -> GlobalClusterRecord {
    try await change { catalog in
      let index = try catalog.index(ofOwnGlobalCluster: identifier)
      guard !catalog.globalClusters[index].hasDeletionProtection else {
        throw LifecycleError(
          .invalidCombination, .globalCluster,
          "Global cluster \(identifier) is protected; disable deletion protection and try again.")
      }
      guard catalog.globalClusters[index].members.isEmpty else {
        throw LifecycleError(
          .invalidState, .globalCluster, "Global cluster \(identifier) is not empty; remove its members first.")
      }
      return catalog.globalClusters.remove(at: index)
    }
  }

  /// Begins to make a member an independent cluster that accepts writes; the primary can only be removed last.
  @discardableResult
  public func removeCluster(_ cluster: String, in region: String, fromGlobalCluster identifier: String) async throws
    -> GlobalClusterRecord
  {
    try await request(MemberChange(kind: .removal, global: identifier, cluster: cluster, region: region))
  }
  /// Begins to make a secondary cluster the primary.
  ///
  /// A switchover needs the current primary and loses no commit. With `allowsDataLoss`, the secondary takes over with
  /// the commits that it has, even if the primary cannot be reached. A failover to a primary that waits for a
  /// secondary, or has older data than one, makes it accept writes.
  @discardableResult
  public func promoteCluster(
    _ cluster: String, in region: String, ofGlobalCluster identifier: String, allowsDataLoss: Bool = false
  ) async throws -> GlobalClusterRecord {
    let kind: MemberChange.Kind = allowsDataLoss ? .failover : .switchover
    return try await request(MemberChange(kind: kind, global: identifier, cluster: cluster, region: region))
  }
  private func request(_ wanted: MemberChange) async throws -> GlobalClusterRecord {
    let (peer, global): (String?, GlobalClusterRecord) = try await change { [supervisor] catalog in
      (try supervisor.apply(wanted, to: &catalog), try catalog.globalCluster(wanted.global))
    }
    guard let peer else { return global }
    try await onThread(throwing: { [supervisor] in
      try supervisor.peers.synchronize(with: peer, after: wanted, for: supervisor)
    })
    return try catalog.globalCluster(wanted.global)
  }

  /// Returns whether both a secondary cluster and its primary have recently reported that it applies the primary's log.
  package func isFollowing(_ secondary: ClusterRecord, _ primary: ClusterRecord) -> Bool {
    [primary, secondary].allSatisfy { member in
      let regions: [ClusterStatus.Region] = supervisor.observation(of: member.id)?.status?.regions ?? []
      return regions.contains { $0.name == secondary.region && $0.state == .following }
    }
  }
}
