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
  /// Adds a reader and returns its name once it accepts connections.
  ///
  /// The reader shares the volume, so no data is copied. Other changes to the cluster can run while the reader starts.
  /// If one of them is a failover, the reader starts again with the new writer. A PostgreSQL reader cannot take its
  /// first snapshot while a transaction on the writer has more than 64 subtransactions, so this call then waits, and
  /// `ClusterStatus.underWay` reports the wait.
  ///
  /// - Parameters:
  ///   - capacity: The instance class, or the scaler of a serverless instance.
  ///   - tier: The promotion tier, from 0 (promoted first) to 15.
  ///   - name: The name of the reader, or nil to generate one.
  ///   - zone: One of the cluster's zones, or nil to use the zones in turn.
  /// - Throws: `.refused` if there are already 15 readers, the name is taken or there is no writer; `.configuration` if
  ///   a setting is invalid; `.engine` if the reader cannot start.
  @discardableResult
  public func addReader(
    _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard,
    identifier name: InstanceIdentifier? = nil, zone: String? = nil
  ) async throws(ClusterError) -> InstanceIdentifier {
    let (identifier, arrival) = try await serialized("the addition of a reader") { () async throws(ClusterError) in
      let identifier = name ?? nextIdentifier()
      var described = InstanceConfiguration(.reader, capacity, tier: tier, identifier: identifier, zone: zone)
      if described.zone == nil { described.zone = configuration.zones[members.count % configuration.zones.count] }
      try check(described)
      guard writerToFollow != nil else {
        throw .refused("the cluster currently has no writer; try again after the failover")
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
      let isNameInUse = directory.customEndpoints.contains { $0.name == name.name }
      if !isNameInUse, !members.contains(where: { $0.identifier == name }) { return name }
    }
  }
  private func check(_ described: InstanceConfiguration) throws(ClusterError) {
    let readers = members.count { $0.role == .reader }
    guard readers < ClusterConfiguration.readersMax else {
      throw .refused("the cluster has \(readers) readers, which is the maximum; remove one first")
    }
    if let name = described.identifier, members.contains(where: { $0.identifier == name }) {
      throw .refused("an instance named '\(name)' already exists; choose another name")
    }
    if let name = described.identifier, directory.customEndpoints.contains(where: { $0.name == name.name }) {
      throw .refused("an endpoint named '\(name)' already exists; choose another name")
    }
    try validate(described)
  }
  /// Validates an added or modified instance by the same rules as the initial configuration.
  private func validate(_ described: InstanceConfiguration) throws(ClusterError) {
    var alone = ClusterConfiguration(identifier)
    alone.zones = configuration.zones
    alone.storage.replication = configuration.storage.replication
    alone.instances = [described]
    do throws(ClusterConfigurationError) { try alone.validate() } catch { throw .configuration(error) }
  }

  /// Removes an instance, giving its open transactions at most one second to finish.
  ///
  /// Removing the writer causes a planned failover first.
  ///
  /// - Throws: `.refused` for the last instance and, unless the cluster allows empty endpoints, for the only instance
  ///   that a custom endpoint lists; `.notFound` if the instance does not exist.
  public func remove(_ name: InstanceIdentifier) async throws(ClusterError) {
    let i = try index(of: name)
    guard members.count > 1 else { throw .refused("'\(name)' is the last instance; stop the cluster instead") }
    _ = try customEndpoints(without: name)
    if members[i].role == .writer { try await failover() }
    try await serialized("the removal of \(name)") { () async throws(ClusterError) in try await removeReader(name) }
  }
  /// Removes a reader; the caller must be inside `serialized`.
  func removeReader(_ name: InstanceIdentifier) async throws(ClusterError) {
    precondition(isChanging, "a reader is removed within a serialized change")
    let i = try index(of: name)
    guard members[i].role == .reader else {
      throw .refused("'\(name)' has become the writer again; repeat the request")
    }
    let removed = members[i]
    // A custom endpoint that lists a removed instance would make the configuration invalid at the next start.
    directory.setCustomEndpoints(try customEndpoints(without: name))
    members.remove(at: i).arrival?.finish(.failure(.refused("'\(name)' was removed before it had started")))
    // Update the endpoints and post the event first, so that routers stop using the reader before it stops.
    directory.drain(name)
    log.add(.instanceRemovalBegan(name))
    await endJoin(name)
    await holdingClients(readersOnly: true) { _ = await perform(.stop, on: removed) }
    directory.remove(name)
    log.add(.instanceRemoved(name))
  }

  /// Returns the custom endpoints with an instance removed from their lists.
  ///
  /// - Throws: `.refused` if an endpoint lists only this instance, unless `allowsEmptyEndpoints` is set.
  func customEndpoints(without name: InstanceIdentifier) throws(ClusterError) -> [CustomEndpoint] {
    var endpoints = directory.customEndpoints
    for i in endpoints.indices {
      switch endpoints[i].members {
      case .only([name]) where !configuration.allowsEmptyEndpoints:
        throw .refused(
          "'\(name)' is the only member of endpoint '\(endpoints[i].name)'; change or remove the endpoint first")
      case .only(let list): endpoints[i].members = .only(list.filter { $0 != name })
      case .allExcept(let list): endpoints[i].members = .allExcept(list.filter { $0 != name })
      }
    }
    return endpoints
  }

  /// Changes the promotion tier or the capacity of an instance; a nil argument keeps the current value.
  ///
  /// The instance keeps its current size if that is within the bounds of the new scaler, and otherwise takes the
  /// nearest bound. Its page cache and the limit on in-process connections change immediately. A server engine applies
  /// its own memory and connection limits at its next start.
  ///
  /// - Throws: `.notFound` if the instance does not exist, `.refused` if the tier is outside 0 to 15, and
  ///   `.configuration` if the capacity is invalid.
  public func modify(
    _ name: InstanceIdentifier, tier: PromotionTier? = nil, capacity: (any CapacityScaler)? = nil
  ) async throws(ClusterError) {
    try await serialized("the modification of \(name)") { () async throws(ClusterError) in
      let i = try index(of: name)
      if let capacity { try validate(InstanceConfiguration(.reader, capacity, identifier: name)) }
      if let tier {
        guard PromotionTier.range.contains(tier.value) else {
          throw .refused("tier \(tier) is out of range; use 0 (promoted first) to 15 (promoted last)")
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

  /// Adds a custom endpoint or replaces the one with the same name; open connections are not affected.
  ///
  /// - Throws: `.configuration` if the name or the members are invalid.
  public func setEndpoint(_ endpoint: CustomEndpoint) async throws(ClusterError) {
    // This is serialized, because an instance that is being added could take the same name.
    try await serialized("the modification of endpoint '\(endpoint.name)'") { () async throws(ClusterError) in
      var described = ClusterConfiguration(identifier)
      described.zones = configuration.zones
      described.storage.replication = configuration.storage.replication
      described.allowsEmptyEndpoints = configuration.allowsEmptyEndpoints
      described.instances = members.map { InstanceConfiguration($0.role, $0.scaler, identifier: $0.identifier) }
      described.customEndpoints = directory.customEndpoints.filter { $0.name != endpoint.name } + [endpoint]
      do throws(ClusterConfigurationError) { try described.validate() } catch { throw .configuration(error) }
      directory.setCustomEndpoints(described.customEndpoints)
    }
  }
  /// Removes a custom endpoint; open connections are not affected.
  ///
  /// - Throws: `.notFound` if there is no such endpoint.
  public func removeEndpoint(_ name: String) async throws(ClusterError) {
    _ = try endpoint(name)
    directory.setCustomEndpoints(directory.customEndpoints.filter { $0.name != name })
    directory.setAddress(nil, of: name)
  }
}
