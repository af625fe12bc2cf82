import Borealis
import BorealisService
import BorealisSystem

/// What is different about the green cluster of a new deployment; nil keeps what the blue cluster has.
package struct GreenSettings: Sendable {
  package var engineVersion: String?
  package var clusterGroup: String?
  package var instanceGroup: String?
  package var instanceClass: String?

  package init() {}
}

extension LifecycleService {
  /// Creates a deployment together with its green cluster, which gets copies of blue's instances and endpoints.
  package func createDeployment(
    _ name: String, of source: ClusterRecord, _ settings: GreenSettings, tags: [String: String]
  )
    async throws(LifecycleError) -> BlueGreenRecord
  {
    try require(.blueGreen, engine: source.engine, of: source)
    return try await submit { [self] catalog in
      let blue = try catalog.started(source)
      let name = try Catalog.check(identifier: name, of: .cluster)
      guard !catalog.blueGreenDeployments.contains(where: { $0.region == blue.region && $0.name == name }) else {
        throw LifecycleError(.alreadyExists, nil, "The deployment \(name) already exists. Choose another name.")
      }
      try checkCanBeBlue(blue, in: catalog)
      var green = try copy(of: blue, instanceClass: settings.instanceClass, in: &catalog)
      let engine = InstalledEngine.rdsName(of: blue.engine)
      let change = ClusterRecord.VersionChange(
        version: try InstalledEngine.version(settings.engineVersion, of: engine, replacing: blue.engineVersion),
        clusterGroup: settings.clusterGroup ?? blue.parameterGroup,
        instanceGroup: settings.instanceGroup ?? blue.instances.lazy.compactMap(\.parameterGroup).first)
      var changed = green
      changed.engineVersion = change.version
      try changed.setGroups(of: change, in: catalog, checkingCurrent: true)
      try catalog.checkReplicatesLogically(changed)
      var deployment = BlueGreenRecord(
        id: "bgd-" + hexadecimal(.random(in: 0...UInt64.max), digits: 16), region: blue.region, name: name,
        created: green.created, blue: blue.id, green: green.id, annotations: Annotations(tags: tags))
      if changed.majorVersion == blue.majorVersion { green = changed } else { deployment.upgrade = change }
      _ = try catalog.store(green)
      catalog.storedDeployments = catalog.blueGreenDeployments + [deployment]
      return deployment
    }
  }

  /// Requests that green takes over the names and the addresses of blue.
  package func switchOver(_ deployment: BlueGreenRecord, timeout: Int) async throws(LifecycleError) -> BlueGreenRecord {
    try Catalog.check(timeout, in: 30...3600, as: "The switchover timeout in seconds")
    return try await submit { [self] catalog in
      var deployment = try catalog.deployment(id: deployment.id)
      guard deployment.phase == .following else {
        throw deployment.stateError("can only be switched over when it is available.")
      }
      var trial = catalog
      try trial.exchangeRoles(in: deployment)
      for cluster in [deployment.blue, deployment.green].compactMap(catalog.cluster(id:)) { try checkIsIdle(cluster) }
      (deployment.phase, deployment.timeout, deployment.failure) = (.switching, timeout, nil)
      catalog.update(deployment: deployment.id) { $0 = deployment }
      return deployment
    }
  }

  /// Deletes a deployment.
  ///
  /// If the switch has not happened, the green cluster is deleted too if `deletingGreen` is set, and otherwise becomes
  /// an independent, writable cluster.
  package func deleteDeployment(_ deployment: BlueGreenRecord, deletingGreen: Bool) async throws(LifecycleError) {
    try await submit { [self] catalog in
      let deployment = try catalog.deployment(id: deployment.id)
      // A switch cannot complete while one of the clusters is down, and a cluster cannot be deleted while it is part of
      // a deployment. Deleting the deployment is therefore allowed during such a switch. Otherwise, the cluster that is
      // down could never be deleted.
      let isStuck = [deployment.blue, deployment.green].contains { supervisor.observation(of: $0)?.isDown == true }
      guard deployment.phase != .switching && deployment.phase != .moving || isStuck else {
        throw deployment.stateError("is switching over. Wait until that has ended.")
      }
      guard !deletingGreen || !deployment.hasSwitched else {
        throw deployment.stateError("has switched over, so its green cluster is production. Omit DeleteTarget.")
      }
      catalog.storedDeployments?.removeAll { $0.id == deployment.id }
      guard !deployment.hasSwitched else { return }
      try catalog.update(cluster: deployment.green) { green in
        (green.isReadOnly, green.continuesSource) = (nil, nil)
        guard deletingGreen, green.deletion == nil else { return }
        guard !green.hasDeletionProtection else { throw green.stateError("is protected. Disable that first.") }
        for index in green.instances.indices { green.instances[index].isDeleting = true }
        green.deletion = .init(backupExpires: 0)
      }
    }
  }

  /// Returns the status of a deployment in the words of RDS, with its reason.
  package func status(of deployment: BlueGreenRecord) -> (status: String, details: String?) {
    let clusters = [deployment.blue, deployment.green].compactMap(catalog.cluster(id:))
    let failed = deployment.isReplicating ? clusters.first { state(of: $0).status == .failed } : nil
    let invalid = failed.map { ("INVALID_CONFIGURATION", "Cluster \($0.identifier) has failed; its events show why.") }
    switch deployment.phase {
    case .publishing, .copying: return invalid ?? ("PROVISIONING", nil)
    case .switching, .moving: return ("SWITCHOVER_IN_PROGRESS", nil)
    case .switched: return ("SWITCHOVER_COMPLETED", nil)
    case .failed: return ("INVALID_CONFIGURATION", deployment.failure)
    case .following:
      let problems = clusters.flatMap { supervisor.observation(of: $0.id)?.status?.definitionProblems ?? [] }
      let stalled = problems.first { $0.hasPrefix(ManagedBlueGreen.stalled) }.map { ("INVALID_CONFIGURATION", $0) }
      if let problem = invalid ?? stalled { return problem }
      if let rebuilt = clusters.first(where: { supervisor.observation(of: $0.id)?.isInDeployment == false }) {
        return ("INVALID_CONFIGURATION", "Cluster \(rebuilt.identifier) was recovered. Create a new deployment.")
      }
      if let failure = deployment.failure { return ("SWITCHOVER_FAILED", failure) }
      return (clusters.last.map(isIdle) == true ? "AVAILABLE" : "PROVISIONING", nil)
    }
  }

  private func isIdle(_ cluster: ClusterRecord) -> Bool {
    let state = state(of: cluster)
    return state.status == .available && !state.instances.isEmpty
      && state.instances.allSatisfy { $0.status == .available || $0.isScaled }
  }
  private func checkIsIdle(_ cluster: ClusterRecord) throws(LifecycleError) {
    if !isIdle(cluster) { throw cluster.stateError("and its instances must be available. Try again when they are.") }
  }
  private func checkCanBeBlue(_ cluster: ClusterRecord, in catalog: Catalog) throws(LifecycleError) {
    guard cluster.majorVersion != nil, cluster.replication == nil else {
      throw LifecycleError(
        .invalidCombination, nil,
        "A blue/green deployment needs an aurora-postgresql cluster that has never been in a global cluster.")
    }
    try catalog.checkIsInNoDeployment(cluster, toDo: "begin another one")
    try cluster.checkIsNotImporting()
    try cluster.checkIsCleaned()
    try catalog.checkReplicatesLogically(cluster)
    try checkIsIdle(cluster)
  }

  /// Returns the record of the green cluster, a read-only copy of `blue` with the same settings.
  ///
  /// Each instance keeps the last byte of its address (`host`), by which `exchangeRoles` pairs it with its original.
  private func copy(of blue: ClusterRecord, instanceClass: String?, in catalog: inout Catalog) throws -> ClusterRecord {
    let suffix = "-green-" + hexadecimal(.random(in: 0..<1 << 24), digits: 6)
    var green = try newCluster(
      blue.identifier.ending(with: suffix), in: blue.region, engine: blue.engine, version: blue.engineVersion,
      port: blue.port, like: blue, catalog: catalog)
    (green.masterUsername, green.databaseName, green.keyName) = (blue.masterUsername, blue.databaseName, blue.keyName)
    (green.acceptsIAMTokens, green.securityGroups) = (blue.acceptsIAMTokens, blue.securityGroups)
    (green.backupRetentionDays, green.backtrackWindowSeconds) = (blue.backupRetentionDays, blue.backtrackWindowSeconds)
    (green.isIOOptimized, green.serverless, green.annotations) = (blue.isIOOptimized, blue.serverless, blue.annotations)
    (green.parameterGroup, green.isReadOnly, green.continuesSource) = (blue.parameterGroup, true, true)
    green.taggedSettings = blue.taggedSettings
    green.origin = blue.backup.origin(at: .time(green.created), isCopied: true)
    let writer = state(of: blue).instances.first(where: \.isWriter)?.record.id
    var ids: [String: String] = [:]
    // Blue's writer is copied first, because the first instance of green becomes its writer.
    for old in blue.instances.filter({ $0.id == writer }) + blue.instances.filter({ $0.id != writer }) {
      let identifier = old.identifier.ending(with: suffix)
      var new = InstanceRecord(
        id: Catalog.newID(for: identifier), identifier: identifier, created: green.created, host: old.host,
        instanceClass: instanceClass ?? old.instanceClass, promotionTier: old.promotionTier, zone: old.zone,
        parameterGroup: old.parameterGroup, annotations: old.annotations)
      // An instance that keeps its class takes its memory limit from its original, because green must not be smaller
      // than the cluster that it replaces.
      let isAlike = new.instanceClass == old.instanceClass
      new.memoryLimit = try memoryLimit(of: new, in: green, catalog: catalog, like: isAlike ? old : nil)
      green.instances.append(new)
      ids[old.id] = new.id
      _ = try catalog.store(green)
    }
    green.endpoints = blue.endpoints.filter { !$0.isDeleting }.map { old in
      let identifier = old.identifier.ending(with: suffix)
      return EndpointRecord(
        id: Catalog.newID(for: identifier), identifier: identifier, host: old.host, kind: old.kind,
        staticMembers: old.staticMembers?.compactMap { ids[$0] },
        excludedMembers: old.excludedMembers.compactMap { ids[$0] }, annotations: old.annotations)
    }
    return green
  }
}

extension Catalog {
  /// Returns the deployment with an ID.
  package func deployment(id: String) throws(LifecycleError) -> BlueGreenRecord {
    if let found = blueGreenDeployments.first(where: { $0.id == id.lowercased() }) { return found }
    throw LifecycleError(.notFound, nil, "The blue/green deployment \(id.prefix(64)) was not found.")
  }
  /// Throws if a deployment depends on the cluster; `action` follows "cannot" in the message.
  func checkIsInNoDeployment(_ cluster: ClusterRecord, toDo action: String) throws(LifecycleError) {
    guard let deployment = deployment(of: cluster) else { return }
    throw cluster.stateError(
      "is a part of the blue/green deployment \(deployment.name), so it cannot \(action). Delete the deployment first.")
  }
  fileprivate func checkReplicatesLogically(_ cluster: ClusterRecord) throws(LifecycleError) {
    guard AuroraParameters.translated(parameters(of: cluster), for: cluster.engine)["wal_level"] != "logical" else {
      return
    }
    throw LifecycleError(
      .invalidCombination, nil,
      "Both clusters of a blue/green deployment need a cluster parameter group with rds.logical_replication=1.")
  }

  /// Gives green the names, the addresses, the proxy and the auto scaling of blue, which becomes read-only.
  mutating func exchangeRoles(in deployment: BlueGreenRecord) throws {
    _ = try self.deployment(id: deployment.id)
    guard var blue = cluster(id: deployment.blue), var green = cluster(id: deployment.green),
      Set(blue.instances.map(\.host)) == Set(green.instances.map(\.host)),
      Set(blue.endpoints.map(\.host)) == Set(green.endpoints.map(\.host)),
      !proxies.contains(where: { $0.cluster == deployment.green })
    else {
      throw deployment.stateError(
        "cannot switch over, because its clusters no longer have the same instances and endpoints, or green has a "
          + "proxy. Undo that change, or create a new deployment.")
    }
    let taken = Set(clusters.filter { $0.region == blue.region }.flatMap(\.allIdentifiers))
    let suffixes = (1...).lazy.map { "-old\($0)" }
    let suffix =
      suffixes.first { taken.isDisjoint(with: blue.allIdentifiers.map { [s = $0] in $0.ending(with: s) }) } ?? ""
    (green.identifier, blue.identifier) = (blue.identifier, blue.identifier.ending(with: suffix))
    for (index, old) in blue.instances.enumerated() {
      blue.instances[index].identifier = old.identifier.ending(with: suffix)
      for index in green.instances.indices where green.instances[index].host == old.host {
        green.instances[index].identifier = old.identifier
      }
    }
    for (index, old) in blue.endpoints.enumerated() {
      blue.endpoints[index].identifier = old.identifier.ending(with: suffix)
      for index in green.endpoints.indices where green.endpoints[index].host == old.host {
        green.endpoints[index].identifier = old.identifier
      }
    }
    swap(&blue.network, &green.network)
    swap(&blue.readerScaling, &green.readerScaling)
    (blue.isReadOnly, green.isReadOnly) = (true, nil)
    green.hasDeletionProtection = green.hasDeletionProtection || blue.hasDeletionProtection
    for cluster in [blue, green] { _ = try store(cluster) }
    for proxy in proxies where proxy.cluster == blue.id { _ = try update(proxy: proxy.id) { $0.cluster = green.id } }
    // The API module stores some settings, such as the scaling policy, by resource ID, so those are exchanged too.
    for (kind, entries) in documents {
      documents[kind]?[blue.id] = entries[green.id]
      documents[kind]?[green.id] = entries[blue.id]
    }
    update(deployment: deployment.id) { $0.phase = .moving }
  }
}

extension BlueGreenRecord {
  fileprivate func stateError(_ predicate: String) -> LifecycleError {
    LifecycleError(.invalidState, nil, "The blue/green deployment \(name) \(predicate)")
  }
}

extension ClusterRecord {
  fileprivate var allIdentifiers: [String] { [identifier] + instances.map(\.identifier) + endpoints.map(\.identifier) }
}

extension String {
  /// Appends a suffix to an identifier within the limit of 63 characters.
  ///
  /// A long identifier loses its middle, because the instances of a cluster usually differ at the end.
  package func ending(with suffix: String) -> String {
    guard count + suffix.count > 63 else { return self + suffix }
    return (prefix(24) + self.suffix(39 - suffix.count)).split(separator: "-").joined(separator: "-") + suffix
  }
}
