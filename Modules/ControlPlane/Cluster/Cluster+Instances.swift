import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume
public import BorealisCapacityScaler
public import BorealisClusterModel
import BorealisComputeEngine
public import BorealisEndpointResolver

// Changing a cluster while it runs.
extension Cluster {
  /// Adds a reader; returns when it takes connections.
  ///
  /// Nothing is copied: it shares the volume. Other changes go on meanwhile, and a failover too: the reader then begins
  /// again with the new writer. PostgreSQL's wait for transactions of the writer that have more than 64 savepoints
  /// (`underWay` says so).
  ///
  /// - Throws: `.refused` where there are fifteen, the name is taken, or a setting is out of range.
  @discardableResult
  public func addReader(
    _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard,
    identifier name: InstanceIdentifier? = nil, zone: String? = nil
  ) async throws(ClusterError) -> InstanceIdentifier {
    let (identifier, arrival) = try await serialized("a reader is added") { () async throws(ClusterError) in
      let identifier = name ?? nextIdentifier()
      var described = InstanceConfiguration(.reader, capacity, tier: tier, identifier: identifier, zone: zone)
      if described.zone == nil { described.zone = configuration.zones[members.count % configuration.zones.count] }
      try check(described)
      guard writerToFollow != nil else {
        throw .refused("there is no writer at the moment; try again after the failover")
      }
      return (identifier, enter(described, isKept: false))
    }
    let bytes = host.position(of: try await arrival.outcome().get())?.bytesRead ?? 0
    log.add(.instanceAdded(identifier, bytesCopied: bytes))
    return identifier
  }
  private func nextIdentifier() -> InstanceIdentifier {
    while true {
      nextNumber += 1
      let name = InstanceIdentifier("\(configuration.instancePrefix)-\(nextNumber)")
      let isTaken = directory.customEndpoints.contains { $0.name == name.name }
      if !isTaken, !members.contains(where: { $0.identifier == name }) { return name }
    }
  }
  private func check(_ described: InstanceConfiguration) throws(ClusterError) {
    let readers = members.count { $0.role == .reader }
    guard readers < ClusterConfiguration.readersMax else {
      throw .refused("the cluster has \(readers) readers, as many as it may have; remove one first")
    }
    if let name = described.identifier, members.contains(where: { $0.identifier == name }) {
      throw .refused("there is an instance '\(name)' already; choose another name")
    }
    if let name = described.identifier, directory.customEndpoints.contains(where: { $0.name == name.name }) {
      throw .refused("there is an endpoint '\(name)'; choose another name")
    }
    try validate(described)
  }
  /// The rules of the configuration hold for what comes later, too.
  private func validate(_ described: InstanceConfiguration) throws(ClusterError) {
    var alone = ClusterConfiguration(identifier)
    alone.zones = configuration.zones
    alone.storage.replication = configuration.storage.replication
    alone.instances = [described]
    do throws(ClusterConfigurationError) { try alone.validate() } catch { throw .configuration(error) }
  }

  /// Removes an instance; its transactions end first, as far as they do within a second.
  ///
  /// Removing the writer is a failover first. - Throws: `.refused` for the last instance, and for the last one of a
  /// custom endpoint's list; `.notFound`.
  public func remove(_ name: InstanceIdentifier) async throws(ClusterError) {
    let i = try index(of: name)
    guard members.count > 1 else { throw .refused("'\(name)' is the last instance; stop the cluster instead") }
    _ = try customEndpoints(without: name)
    if members[i].role == .writer { try await failover() }
    try await serialized("\(name) is removed") { () async throws(ClusterError) in try await removeReader(name) }
  }
  /// Part of a change.
  func removeReader(_ name: InstanceIdentifier) async throws(ClusterError) {
    let i = try index(of: name)
    guard members[i].role == .reader else { throw .refused("'\(name)' has become the writer again; try once more") }
    let removed = members[i]
    // Who is gone is in no list: the description of the cluster would be refused at its next start.
    directory.setCustomEndpoints(try customEndpoints(without: name))
    members.remove(at: i).arrival?.finish(.failure(.refused("'\(name)' was removed before it had started")))
    // Before its end: who hears of it, as a router does, leads nobody there any more.
    directory.drain(name)
    log.add(.instanceRemovalBegan(name))
    await endJoin(name)
    await perform(.stop, on: removed)
    directory.remove(name)
    log.add(.instanceRemoved(name))
  }

  /// The custom endpoints once an instance is gone.
  func customEndpoints(without name: InstanceIdentifier) throws(ClusterError) -> [CustomEndpoint] {
    var endpoints = directory.customEndpoints
    for i in endpoints.indices {
      switch endpoints[i].members {
      case .only([name]):
        throw .refused(
          "'\(name)' is the only member of endpoint '\(endpoints[i].name)'; change or remove the endpoint first")
      case .only(let list): endpoints[i].members = .only(list.filter { $0 != name })
      case .allExcept(let list): endpoints[i].members = .allExcept(list.filter { $0 != name })
      }
    }
    return endpoints
  }

  /// Changes an instance's tier or size.
  ///
  /// The instance keeps the size that it has, as far as the new scaler allows. Its cache changes at once, and so does
  /// the number of connections of this process; a server has its own memory and limit anew with its next start.
  public func modify(
    _ name: InstanceIdentifier, tier: PromotionTier? = nil, capacity: (any CapacityScaler)? = nil
  ) async throws(ClusterError) {
    try await serialized("\(name) is changed") { () async throws(ClusterError) in
      let i = try index(of: name)
      if let capacity { try validate(InstanceConfiguration(.reader, capacity, identifier: name)) }
      if let tier {
        guard PromotionTier.range.contains(tier.value) else {
          throw .refused("tier \(tier) is out of range; give 0 (promoted first) to 15 (last)")
        }
        members[i].tier = tier
      }
      guard let capacity else { return }
      count(until: SystemClock.now)
      members[i].scaler = capacity
      members[i].capacity = capacity.bounds.nearest(to: members[i].capacity)
      log.add(.capacityChanged(name, members[i].capacity))
      await resize(name)
    }
  }

  /// Adds a custom endpoint, or changes the one of that name.
  ///
  /// Connections that are open stay.
  public func setEndpoint(_ endpoint: CustomEndpoint) async throws(ClusterError) {
    // Among the other changes: an instance that is being added may want the same name.
    try await serialized("endpoint '\(endpoint.name)' is changed") { () async throws(ClusterError) in
      var described = ClusterConfiguration(identifier)
      described.zones = configuration.zones
      described.storage.replication = configuration.storage.replication
      described.instances = members.map { InstanceConfiguration($0.role, $0.scaler, identifier: $0.identifier) }
      described.customEndpoints = directory.customEndpoints.filter { $0.name != endpoint.name } + [endpoint]
      do throws(ClusterConfigurationError) { try described.validate() } catch { throw .configuration(error) }
      directory.setCustomEndpoints(described.customEndpoints)
    }
  }
  /// Removes a custom endpoint; connections that are open stay.
  public func removeEndpoint(_ name: String) async throws(ClusterError) {
    _ = try endpoint(name)
    directory.setCustomEndpoints(directory.customEndpoints.filter { $0.name != name })
    directory.setAddress(nil, of: name)
  }
}
