import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisSystem

extension LifecycleService {
  /// Creates a cluster without instances; its database starts when the first instance is added.
  ///
  /// - Parameters:
  ///   - identifier: The name of the cluster.
  ///   - region: The Region, which is a namespace for identifiers.
  ///   - engine: `aurora-postgresql` or `aurora-mysql`.
  ///   - masterUsername: The name of the master user; nil only for a secondary cluster of a global cluster.
  ///   - password: The master user's password; nil only for a secondary cluster.
  ///   - databaseName: The name of a database to create.
  ///   - globalCluster: The identifier of a global cluster to join.
  ///   - settings: The settings that differ from the defaults.
  @discardableResult
  public func createCluster(
    _ identifier: String, in region: String, engine: String, masterUsername: String?, password: String?,
    databaseName: String? = nil, globalCluster: String? = nil, settings: ClusterSettings = ClusterSettings()
  ) async throws(LifecycleError) -> ClusterRecord {
    let global = catalog.globalClusters.first { $0.identifier == globalCluster?.lowercased() }
    let globalVersion = global.flatMap { InstalledEngine.rdsName(of: $0.engine) == engine ? $0.engineVersion : nil }
    let (installed, version) = try await onThread(throwing: { () throws(LifecycleError) in
      let version = try InstalledEngine.version(settings.engineVersion, of: engine, replacing: globalVersion)
      return (try InstalledEngine.find(rdsEngine: engine, version: version), version)
    })
    if let masterUsername { try Catalog.check(masterUsername: masterUsername, engine: installed.engine) }
    if let password { try Catalog.check(password: password, engine: installed.engine) }
    if let databaseName { try Catalog.check(databaseName: databaseName, engine: installed.engine) }
    if globalCluster != nil { try require(.globalDatabase, engine: installed.engine) }
    let cluster = try await submit { [self] catalog in
      var cluster = try newCluster(
        identifier, in: region, engine: installed.engine, version: version,
        port: settings.checkedPort() ?? installed.defaultPort, catalog: catalog)
      cluster.masterUsername = masterUsername ?? ""
      (cluster.pendingPassword, cluster.databaseName) = (password, databaseName)
      try settings.apply(to: &cluster, in: catalog)
      if let globalCluster { try catalog.join(&cluster, toGlobalCluster: globalCluster) }
      try cluster.checkReplication()
      if catalog.isSecondaryCluster(cluster) {
        guard password == nil, masterUsername ?? cluster.masterUsername == cluster.masterUsername else {
          throw LifecycleError(
            .invalidCombination, .cluster,
            "A secondary cluster has the users of its primary cluster. Omit the master user name and password.")
        }
      } else if masterUsername == nil || password == nil {
        throw LifecycleError(.invalidValue, .cluster, "A new cluster needs a master user name and a password.")
      }
      return try catalog.store(cluster, then: settings.edit)
    }
    let isOther = installed.engine != "postgresql" && !installed.server.contains(" \(installed.majorVersion).")
    let warning = " That is not MySQL \(installed.majorVersion), so some statements and authentication plugins differ."
    post(
      "DB cluster created. Engine version \(cluster.engineVersion) is served by \(installed.server).\(isOther ? warning : "")",
      category: "creation", sourceType: "db-cluster", source: cluster.identifier, region: region)
    if installed.engine == "postgresql", case let target = ClusterTarget(cluster, in: catalog),
      !target.network.sortsAsAurora, target.parameters?[Collation.localeParameter] == nil
    {
      post(
        "The DB cluster gets the locale C.UTF-8 instead of en_US.UTF-8 if it starts before all machines are upgraded.",
        category: "creation", sourceType: "db-cluster", source: cluster.identifier, region: region)
    }
    return cluster
  }

  /// Changes the name, the master password or the settings of a cluster.
  @discardableResult
  public func modifyCluster(
    _ cluster: ClusterRecord, identifier: String? = nil, password: String? = nil,
    settings: ClusterSettings = ClusterSettings()
  ) async throws(LifecycleError) -> ClusterRecord {
    try await submit { catalog in
      var cluster = try catalog.changeable(cluster)
      if let identifier, identifier.lowercased() != cluster.identifier {
        cluster.identifier = try catalog.unusedClusterIdentifier(identifier, in: cluster.region)
      }
      if let password {
        try Catalog.check(password: password, engine: cluster.engine)
        try catalog.checkIsWritable(cluster, toDo: "change the master password")
        if cluster.isReadOnly == true { try catalog.checkIsInNoDeployment(cluster, toDo: "have its own password") }
        guard !settings.rotatesPassword || cluster.pendingPassword == nil || cluster.isRotationPending != true else {
          throw cluster.stateError("has not applied the previous rotation of its password yet. Try again later.")
        }
        (cluster.pendingPassword, cluster.isRotationPending) = (password, settings.rotatesPassword ? true : nil)
      }
      try settings.apply(to: &cluster, in: catalog)
      return try catalog.store(cluster, then: settings.edit)
    }
  }

  /// Deletes a cluster whose instances have been deleted or are being deleted.
  ///
  /// - Parameters:
  ///   - cluster: The cluster.
  ///   - finalSnapshot: The identifier of a snapshot to take first.
  ///   - backupRetention: How long to keep the backup; snapshots and clones keep what they need in any case. Without a
  ///     final snapshot, the backup of a cluster that has failed after its creation is never removed, because it may be
  ///     the only copy of the data.
  @discardableResult
  public func deleteCluster(
    _ cluster: ClusterRecord, finalSnapshot: String? = nil, backupRetention: Duration = .seconds(86_400)
  ) async throws(LifecycleError) -> ClusterRecord {
    try await deleteCluster(cluster, finalSnapshot: finalSnapshot, snapshotTags: [:], backupRetention: backupRetention)
    {
      _, _ in
    }
  }

  /// Deletes a cluster, and applies `edit` to the catalog in the same atomic change.
  package func deleteCluster(
    _ cluster: ClusterRecord, finalSnapshot: String?, snapshotTags: [String: String], backupRetention: Duration,
    edit: @escaping @Sendable (inout Catalog, ClusterRecord) throws -> Void
  ) async throws(LifecycleError) -> ClusterRecord {
    let keyProblem: String? = await onThread { [supervisor] in supervisor.keyProblem(of: cluster) }
    if let keyProblem, finalSnapshot != nil, catalog.cluster(id: cluster.id)?.hasNoData == false {
      throw cluster.stateError(
        "cannot get a final snapshot, because \(keyProblem). Restore the key, or skip the final snapshot, in which "
          + "case the backup and the snapshots are kept.")
    }
    let request: @Sendable (inout Catalog, LatestCommit.Found?) throws -> ClusterRecord = { [self] catalog, commit in
      var cluster = try catalog.changeable(cluster)
      guard !cluster.hasDeletionProtection else {
        throw LifecycleError(
          .invalidCombination, .cluster,
          "Cluster \(cluster.identifier) is protected. To delete it, disable deletion protection and try again.")
      }
      try catalog.checkIsAlone(cluster, toDo: "be deleted")
      if let instance = cluster.instances.first(where: { !$0.isDeleting }) {
        throw cluster.stateError("still has the instance \(instance.identifier). Delete its instances first.")
      }
      if let finalSnapshot, let commit {
        _ = try addSnapshot(finalSnapshot, of: cluster, at: commit, Annotations(tags: snapshotTags), to: &catalog)
      }
      for index in catalog.globalClusters.indices {
        catalog.globalClusters[index].members.removeAll { $0 == cluster.id }
      }
      let seconds = UInt64(min(max(0, backupRetention.components.seconds), Int64(Int32.max)))
      let hasFailed =
        cluster.failure != nil || cluster.cannotStart == true || cluster.isRecovering == true
        || cluster.placement?.isUnusable == true || keyProblem != nil
        || supervisor.layout.hasLostDirectory(cluster)
      let isOnlyCopy = hasFailed && cluster.phase == .created && finalSnapshot == nil
      let expires: UInt64 = seconds == 0 ? 0 : SystemClock.wallClock + seconds * 1_000_000_000
      cluster.deletion = .init(backupExpires: isOnlyCopy ? .max : expires)
      return try catalog.store(cluster, then: edit)
    }
    guard finalSnapshot != nil else { return try await submit { try request(&$0, nil) } }
    return try await submit(atLatestCommitOf: cluster, isFinal: true, request)
  }

  /// Waits until a cluster, its instances, its endpoints and its snapshots have no change in progress.
  ///
  /// - Returns: The state, whose status may be `.failed`, or nil once the cluster has been deleted.
  /// - Throws: `CancellationError` if the task is canceled.
  @discardableResult
  public func waitUntilSettled(_ cluster: ClusterRecord) async throws -> ClusterState? {
    while true {
      let catalog = catalog
      guard let current = catalog.cluster(id: cluster.id) else { return nil }
      let state = state(of: current)
      let statuses = [state.status] + state.instances.map(\.status) + state.endpoints.values
      let hasSnapshotInProgress = catalog.snapshots.contains {
        $0.source.id == cluster.id && ($0.status == .creating || $0.status == .deleting)
      }
      if !statuses.contains(where: \.isTransitional), !hasSnapshotInProgress { return state }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Applies `body` to the catalog atomically and durably, and reports every failure as a `LifecycleError`.
  func submit<Value: Sendable>(_ body: @escaping @Sendable (inout Catalog) throws -> Value)
    async throws(LifecycleError) -> Value
  {
    do { return try await change(body) } catch {
      throw error as? LifecycleError ?? LifecycleError(.unavailable, nil, "The request was not stored: \(error)")
    }
  }

  /// Returns the record of a cluster that has no master user and is not in the catalog yet; blocks.
  func newCluster(
    _ identifier: String, in region: String, engine: String, version: String, port: UInt16,
    like model: ClusterRecord? = nil, created: UInt64 = Catalog.requestTime, catalog: Catalog
  ) throws(LifecycleError) -> ClusterRecord {
    let identifier = try catalog.unusedClusterIdentifier(identifier, in: region)
    guard options.peers[region] == nil else {
      throw LifecycleError(
        .invalidValue, .cluster, "\(region) has a service of its own (--peer). Create the cluster there.")
    }
    let quota = options.machine == nil ? 250 : 2000
    guard catalog.clusters.count < quota else {
      throw LifecycleError(.quotaExceeded, .cluster, "A service can have \(quota) clusters. Delete one first.")
    }
    let id = Catalog.newID(for: identifier)
    let plugins: PluginChoice? = if let model { model.plugins } else { .of(identifier, in: options.plugins) }
    if plugins != nil { try require(.plugins, engine: engine) }
    return ClusterRecord(
      id: id, region: region, identifier: identifier, created: created, engine: engine,
      engineVersion: version, network: try allocateNetwork(port: port, in: catalog), port: port,
      backupLocation: supervisor.layout.backupLocation(of: id, in: plugins?.backupDestination),
      storage: options.storage.map { "\($0)/\(id)" }, plugins: plugins,
      masterUsername: "")
  }
}

extension Catalog {
  /// Returns the cluster that has an identifier in a Region, ignoring the identifier's letter case.
  public func cluster(_ identifier: String, in region: String) throws(LifecycleError) -> ClusterRecord {
    let identifier = identifier.lowercased()
    guard let cluster = clusters.first(where: { $0.identifier == identifier && $0.region == region }) else {
      throw LifecycleError(.notFound, .cluster, "Cluster \(identifier.prefix(64)) was not found in \(region).")
    }
    return cluster
  }

  /// Returns the current record of a cluster, unless it has been deleted or is being deleted.
  func changeable(_ cluster: ClusterRecord) throws(LifecycleError) -> ClusterRecord {
    guard let current = self.cluster(id: cluster.id) else {
      throw LifecycleError(.notFound, .cluster, "Cluster \(cluster.identifier) has been deleted.")
    }
    guard current.deletion == nil else { throw current.stateError("is already being deleted.") }
    return current
  }

  /// Returns the current record of a cluster, unless it is being deleted, is stopped or could not be created.
  func started(_ cluster: ClusterRecord) throws(LifecycleError) -> ClusterRecord {
    let current = try changeable(cluster)
    try current.checkHasNotFailed()
    guard !current.isStopped else { throw current.stateError("is stopped. Start it first.") }
    return current
  }

  /// Returns whether the cluster is a member of a global cluster other than the primary.
  func isSecondaryCluster(_ cluster: ClusterRecord) -> Bool { primary(of: cluster) != nil }

  /// Throws if the cluster is a secondary cluster; `action` follows "cannot" in the message.
  func checkIsWritable(_ cluster: ClusterRecord, toDo action: String) throws(LifecycleError) {
    guard isSecondaryCluster(cluster) else { return }
    throw cluster.stateError("is a secondary cluster, so it cannot \(action). Use the primary cluster.")
  }

  /// Throws if the cluster replicates to or from another one; `action` follows "cannot" in the message.
  func checkIsAlone(_ cluster: ClusterRecord, toDo action: String) throws(LifecycleError) {
    try checkIsInNoDeployment(cluster, toDo: action)
    guard let global = globalCluster(of: cluster), global.members.count > 1 else { return }
    throw cluster.stateError(
      "is a part of a global cluster with other members, so it cannot \(action). Remove the secondary clusters from "
        + "\(global.identifier) first.")
  }

  /// Adds or replaces a cluster, applies `edit`, and returns the resulting record.
  mutating func store(
    _ cluster: ClusterRecord, then edit: (@Sendable (inout Catalog, ClusterRecord) throws -> Void)? = nil
  ) throws -> ClusterRecord {
    if self.cluster(id: cluster.id) == nil { clusters.append(cluster) }
    update(cluster: cluster.id) { $0 = cluster }
    try edit?(&self, cluster)
    return self.cluster(id: cluster.id) ?? cluster
  }

  func unusedClusterIdentifier(_ identifier: String, in region: String) throws(LifecycleError) -> String {
    let identifier = try Self.check(identifier: identifier, of: .cluster)
    guard (try? cluster(identifier, in: region)) == nil else {
      throw LifecycleError(.alreadyExists, .cluster, "Cluster \(identifier) already exists. Choose another identifier.")
    }
    return identifier
  }
}

extension ClusterRecord {
  /// Returns an `.invalidState` error whose message is the cluster's name followed by `predicate`.
  func stateError(_ predicate: String) -> LifecycleError {
    LifecycleError(.invalidState, .cluster, "Cluster \(identifier) \(predicate)")
  }

  /// Throws if the cluster could not be created.
  func checkHasNotFailed() throws(LifecycleError) {
    if let failure { throw stateError("could not be created, and can only be deleted. The reason was: \(failure)") }
  }
}
