import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// The settings of an instance that can be chosen at its creation and changed later.
///
/// A nil value selects the default for a new instance, and keeps the current value for an existing one.
public struct InstanceSettings: Sendable {
  /// The promotion tier, from 0 to 15; a failover prefers the lowest.
  public var promotionTier: Int?
  /// The name of the instance parameter group.
  public var parameterGroup: String?
  /// The tags, which replace all existing ones.
  public var tags: [String: String]?
  /// The settings that only the API module interprets, which are merged into the existing ones.
  package var attributes: [String: String] = [:]
  /// Whether a change of the instance class is applied at once or deferred to the maintenance window.
  package var timing = ChangeTiming.immediate

  /// Creates settings.
  public init(promotionTier: Int? = nil, parameterGroup: String? = nil, tags: [String: String]? = nil) {
    (self.promotionTier, self.parameterGroup, self.tags) = (promotionTier, parameterGroup, tags)
  }

  /// Validates the settings and writes them to `cluster.instances[index]`.
  fileprivate func apply(to cluster: inout ClusterRecord, at index: Int, in catalog: Catalog) throws(LifecycleError) {
    if let promotionTier {
      try Catalog.check(promotionTier, in: 0...15, as: "The promotion tier")
      cluster.instances[index].promotionTier = promotionTier
    }
    if let parameterGroup, parameterGroup.lowercased() != cluster.instances[index].parameterGroup {
      cluster.instances[index].parameterGroup = try catalog.checkParameterGroup(
        parameterGroup, kind: .instance, for: cluster)
      try catalog.checkParameters(of: cluster)
    }
    if let tags { cluster.instances[index].annotations.tags = tags }
    cluster.instances[index].annotations.attributes.merge(attributes) { _, new in new }
  }
}

extension LifecycleService {
  /// Returns the instance with an identifier, which may be a reader that auto scaling has added, and its cluster.
  public func instance(_ identifier: String, in region: String) throws(LifecycleError)
    -> (cluster: ClusterRecord, instance: ClusterState.Instance)
  {
    let identifier = identifier.lowercased()
    let clusters = catalog.clusters.filter { $0.region == region }
    let owner = clusters.first { $0.instances.contains { $0.identifier == identifier } }
    for cluster in owner.map({ [$0] }) ?? clusters {
      if let instance = state(of: cluster).instances.first(where: { $0.record.identifier == identifier }) {
        return (cluster, instance)
      }
    }
    throw LifecycleError(.notFound, .instance, "Instance \(identifier.prefix(64)) was not found in \(region).")
  }

  /// Adds an instance to a cluster; the first instance becomes the writer.
  ///
  /// - Parameters:
  ///   - identifier: The name of the instance.
  ///   - cluster: The cluster, which may still be being created.
  ///   - instanceClass: The name of an `InstanceClass`, or `InstanceRecord.serverlessClass`.
  ///   - zone: `a`, `b` or `c`; the default is the zone with the fewest instances of the cluster.
  ///   - settings: The settings that differ from the defaults.
  @discardableResult
  public func createInstance(
    _ identifier: String, in cluster: ClusterRecord, instanceClass: String, zone: String? = nil,
    settings: InstanceSettings = InstanceSettings()
  ) async throws(LifecycleError) -> InstanceRecord {
    let zones = ["a", "b", "c"]
    if let zone, !zones.contains(zone) {
      throw LifecycleError(.invalidValue, .instance, "Zone \(zone.prefix(64)) does not exist. Specify a, b or c.")
    }
    let instance = try await submit { [self] catalog in
      var cluster = try catalog.started(cluster)
      let identifier = try unusedInstanceIdentifier(identifier, in: cluster.region)
      let others = cluster.instances
      guard let host = ManagedNetwork.instanceHosts.first(where: { !others.map(\.host).contains($0) }) else {
        throw LifecycleError(
          .quotaExceeded, .instance, "A cluster can have one writer and 15 readers. Delete an instance first.")
      }
      // If zones have equally few instances of this cluster, a service on several machines chooses the zone with the
      // fewest instances of all clusters. All zones are equal for a cluster's first instance, which becomes the writer,
      // so this rule spreads the writers over the zones.
      let all = options.machine == nil ? [] : catalog.clusters.flatMap(\.instances)
      let counts = zones.map { zone in
        (zone: zone, count: (others.count { $0.zone == zone && !$0.isDeleting }, all.count { $0.zone == zone }))
      }
      var instance = InstanceRecord(
        id: Catalog.newID(for: identifier), identifier: identifier, created: SystemClock.wallClock, host: host,
        instanceClass: instanceClass, zone: zone ?? counts.min { $0.count < $1.count }?.zone ?? "a")
      instance.memoryLimit = try memoryLimit(of: instance, in: cluster, catalog: catalog)
      cluster.instances.append(instance)
      try settings.apply(to: &cluster, at: others.count, in: catalog)
      return try catalog.store(cluster).instances[others.count]
    }
    reportMemoryLimit(of: instance, in: cluster.region)
    return instance
  }

  /// Changes the name, the class or the settings of an instance.
  @discardableResult
  public func modifyInstance(
    _ instance: InstanceRecord, of cluster: ClusterRecord, identifier: String? = nil, instanceClass: String? = nil,
    settings: InstanceSettings = InstanceSettings()
  ) async throws(LifecycleError) -> InstanceRecord {
    let changed = try await submit { [self] catalog in
      var cluster = try catalog.changeable(cluster)
      let index = try cluster.index(ofChangeable: instance)
      var instance = cluster.instances[index]
      if let identifier, identifier.lowercased() != instance.identifier {
        instance.identifier = try unusedInstanceIdentifier(identifier, in: cluster.region)
      }
      if let wanted = instanceClass ?? (settings.timing == .withDeferred ? instance.deferredClass : nil) {
        let changed = try resized(instance, to: wanted, in: cluster, catalog: catalog)
        let waits = settings.timing == .deferred && wanted != instance.instanceClass
        if !waits, wanted != instance.instanceClass { try checkCanRestart(instance, of: cluster) }
        if waits { instance.deferredClass = wanted } else { instance = changed }
      }
      cluster.instances[index] = instance
      try settings.apply(to: &cluster, at: index, in: catalog)
      return try catalog.store(cluster).instances[index]
    }
    if changed.instanceClass != instance.instanceClass { reportMemoryLimit(of: changed, in: cluster.region) }
    return changed
  }

  /// Restarts the server of an instance, which applies a deferred class change and the parameters that need a reboot.
  public func rebootInstance(_ instance: InstanceRecord, of cluster: ClusterRecord) async throws(LifecycleError) {
    try await submit { [self] catalog in
      var cluster = try catalog.started(cluster)
      let index = try cluster.index(ofChangeable: instance)
      if let wanted = cluster.instances[index].deferredClass {
        cluster.instances[index] = try resized(cluster.instances[index], to: wanted, in: cluster, catalog: catalog)
      }
      guard cluster.instances[index].hasBeenAvailable else {
        throw instance.stateError("has not started yet. It can be rebooted when it is available.")
      }
      guard !cluster.commands.contains(.reboot(instance: instance.id)) else {
        throw instance.stateError("is already rebooting. Wait until it is available.")
      }
      try checkCanRestart(instance, of: cluster)
      cluster.commands.append(.reboot(instance: instance.id))
      // As in RDS, the cluster that a blue/green switch has replaced stays read-only until a reboot. A cluster that
      // still belongs to a deployment stays read-only even then.
      if catalog.deployment(of: cluster) == nil { cluster.isReadOnly = nil }
      _ = try catalog.store(cluster)
    }
  }

  /// Deletes an instance; the cluster keeps its data even if this was the last one.
  public func deleteInstance(_ instance: InstanceRecord, of cluster: ClusterRecord) async throws(LifecycleError) {
    try await submit { catalog in
      var cluster = catalog.cluster(id: cluster.id) ?? cluster
      cluster.instances[try cluster.index(ofChangeable: instance)].isDeleting = true
      _ = try catalog.changeable(cluster)
      if cluster.instances.allSatisfy(\.isDeleting) {
        try catalog.checkIsInNoDeployment(cluster, toDo: "lose its last instance")
      }
      for index in cluster.endpoints.indices {
        cluster.endpoints[index].staticMembers?.removeAll { $0 == instance.id }
        cluster.endpoints[index].excludedMembers.removeAll { $0 == instance.id }
      }
      _ = try catalog.store(cluster)
    }
  }

  /// Throws if the instance is a writer that its host would refuse to restart, so that no request is half applied.
  private func checkCanRestart(_ instance: InstanceRecord, of cluster: ClusterRecord) throws(LifecycleError) {
    guard let seen = supervisor.observation(of: cluster.id), seen.instance(instance.id)?.isWriter == true,
      let problem = seen.status?.definitionProblems?.first(where: { $0.contains(EngineOperation.unrestartable) })
    else { return }
    throw instance.stateError("cannot be restarted now: \(problem).")
  }

  /// Returns a copy of the instance that has the class `name` and no deferred class change.
  private func resized(_ instance: InstanceRecord, to name: String, in cluster: ClusterRecord, catalog: Catalog)
    throws(LifecycleError) -> InstanceRecord
  {
    var result = instance
    result.deferredClass = nil
    guard name != instance.instanceClass else { return result }
    result.instanceClass = name
    result.memoryLimit = try memoryLimit(of: result, in: cluster, catalog: catalog)
    return result
  }

  func unusedInstanceIdentifier(_ identifier: String, in region: String) throws(LifecycleError) -> String {
    let identifier = try Catalog.check(identifier: identifier, of: .instance)
    guard (try? instance(identifier, in: region)) == nil else {
      throw LifecycleError(
        .alreadyExists, .instance, "Instance \(identifier) already exists. Choose another identifier.")
    }
    return identifier
  }

  /// Validates the class of an instance, and returns its memory limit in MiB, or nil if it gets all the class's memory.
  ///
  /// All instances share the service's memory budget. An instance gets as much memory as the instance `model`, if that
  /// is given, or else as much as another instance of its class in the cluster. The first instance of a class is
  /// limited to a quarter of the unused budget, so that further instances still fit, and to `options.memory`. That
  /// limit is never below 256 MiB. The call throws if the unused budget is too small.
  func memoryLimit(
    of instance: InstanceRecord, in cluster: ClusterRecord, catalog: Catalog, like model: InstanceRecord? = nil
  )
    throws(LifecycleError) -> Int?
  {
    if instance.instanceClass == InstanceRecord.serverlessClass {
      guard cluster.serverless == nil else { return nil }
      throw cluster.stateError("has no Serverless v2 capacity range. Set one before you use the class db.serverless.")
    }
    guard let wanted = instance.classMemory else {
      throw LifecycleError(
        .invalidValue, .instance,
        "The instance class \(instance.instanceClass.prefix(64)) does not exist. Specify one of db.serverless, "
          + InstanceClass.all.map(\.name).joined(separator: ", ") + ".")
    }
    let budget: ByteCount = catalog.memoryBudget ?? options.memory
    let unused: Int = catalog.unusedMemory(of: budget, besides: instance.id)
    let equal =
      model
      ?? cluster.instances.first {
        $0.id != instance.id && !$0.isDeleting && $0.instanceClass == instance.instanceClass
      }
    let minimum = equal.map { $0.memoryLimit ?? wanted } ?? 256
    guard unused >= minimum else {
      throw LifecycleError(
        .insufficientCapacity, .instance,
        "An instance needs \(minimum) MiB, but only \(max(0, unused)) MiB of the service's memory budget of "
          + "\(budget) are unused. Delete or shrink an instance, use db.serverless, or raise the budget.")
    }
    let granted = equal == nil ? max(minimum, min(unused / 4, Int(options.memory.value >> 20))) : minimum
    return granted < wanted ? granted : nil
  }

  private func reportMemoryLimit(of instance: InstanceRecord, in region: String) {
    guard let limit = instance.memoryLimit else { return }
    post(
      "The instance gets \(limit) MiB of memory, which is less than \(instance.instanceClass) has, to fit the "
        + "service's memory budget of \(options.memory).",
      category: "notification", sourceType: "db-instance", source: instance.identifier, region: region)
  }
}

extension Catalog {
  /// The memory of all machines but the largest, so that the instances still fit after its loss; nil on one machine.
  fileprivate var memoryBudget: ByteCount? {
    let sizes = machines.filter { $0.state == .active || $0.state == .draining }.map(\.memory).sorted()
    return sizes.count > 1 ? ByteCount(sizes.dropLast().reduce(0, +)) : nil
  }
  /// Returns the mebibytes that the instances leave of a budget, which by default is that of the machines.
  func unusedMemory(of budget: ByteCount? = nil, besides instance: String? = nil) -> Int {
    clusters.reduce(Int(((budget ?? memoryBudget)?.value ?? 0) >> 20)) { unused, cluster in
      let own: [InstanceRecord] = cluster.instances.filter { !$0.isDeleting }
      let scaled: Int = (cluster.placement?.scaledReaders.count ?? 0) * (own.first?.grantedMemory ?? 0)
      return own.filter { $0.id != instance }.reduce(unused - scaled) { $0 - $1.grantedMemory }
    }
  }
}

extension InstanceRecord {
  /// The mebibytes that the instance takes from the memory budget.
  var grantedMemory: Int { memoryLimit ?? classMemory ?? 0 }
  /// The memory of the class in MiB, or nil if the instance is serverless or the class does not exist.
  fileprivate var classMemory: Int? { InstanceClass.named(instanceClass).map { Int($0.memory.value >> 20) } }

  fileprivate func stateError(_ predicate: String) -> LifecycleError {
    LifecycleError(.invalidState, .instance, "Instance \(identifier) \(predicate)")
  }
}

extension ClusterRecord {
  /// Returns the index of an instance that users have created and not deleted.
  fileprivate func index(ofChangeable instance: InstanceRecord) throws(LifecycleError) -> Int {
    guard let index = instances.firstIndex(where: { $0.id == instance.id }) else {
      throw instance.stateError(
        "has been deleted, or is managed by auto scaling. To change such a reader, change the scaling policy.")
    }
    guard !instances[index].isDeleting else { throw instance.stateError("is already being deleted.") }
    return index
  }
}
