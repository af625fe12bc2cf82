import Borealis

/// A request to promote a member of a global cluster or to remove it, which the member's own service stores.
struct MemberChange: Codable, Sendable {
  enum Kind: String, Codable, Sendable { case switchover, failover, removal }
  let kind: Kind
  /// The identifiers of the global cluster and of the member, and the member's Region.
  let global: String
  let cluster: String
  let region: String
}

extension Supervisor {
  /// Checks a request, and stores it unless the member belongs to a peer, whose Region is then the result.
  @discardableResult
  func apply(_ change: MemberChange, to catalog: inout Catalog) throws(LifecycleError) -> String? {
    let index: Int = try catalog.index(ofGlobalCluster: change.global)
    let global: GlobalClusterRecord = catalog.globalClusters[index]
    let members: [ClusterRecord] = global.members.compactMap(catalog.member(id:))
    let name: String = change.cluster
    guard let member = members.first(where: { $0.region == change.region && $0.identifier == name.lowercased() }) else {
      if options.peers[change.region] == nil { _ = try catalog.cluster(name, in: change.region) }
      // The words "is not found in global cluster" must not change, because Terraform's AWS provider matches them.
      throw LifecycleError(
        .invalidValue, .cluster,
        "Cluster \(name.prefix(64)) of \(change.region) is not found in global cluster \(global.identifier).")
    }
    try catalog.checkNoPromotion(in: global)
    let peer: String? = catalog.peer(owning: member.id)
    let (isPrimary, isLeaving): (Bool, Bool) = (global.members.first == member.id, member.commands.contains(.detach))
    if change.kind != .removal {
      let endsWait: Bool = change.kind == .failover && observation(of: member.id)?.isWaitingPrimary == true
      guard !isPrimary || endsWait, !isLeaving else {
        throw member.stateError("is not a secondary of \(global.identifier); choose a secondary cluster.")
      }
      for needed in [member] + members.prefix(change.kind == .failover ? 0 : 1) {
        try checkHasInstance(needed, mayBeStarting: change.kind == .failover, in: catalog)
      }
      catalog.update(cluster: member.id) { target in
        target.commands.append(.promote(allowsDataLoss: change.kind == .failover))
        guard change.kind == .failover, target.placement != nil else { return }
        target.replication?.failoverFrom = global.members.first
        target.replication?.failoverExpires = platform.wallClock + 120_000_000_000
      }
    } else if members.count == 1 {
      if peer == nil { catalog.globalClusters[index].members = [] }
    } else if isPrimary {
      throw member.stateError(
        "is the primary of global cluster \(global.identifier); remove the secondary clusters first.")
    } else if !isLeaving {
      catalog.update(cluster: member.id) { $0.commands.append(.detach) }
    }
    return peer
  }
  /// Throws unless a member has an instance that could be the writer.
  ///
  /// A failover needs `mayBeStarting`, because a secondary's readers cannot start while its primary is down.
  private func checkHasInstance(_ member: ClusterRecord, mayBeStarting: Bool, in catalog: Catalog)
    throws(LifecycleError)
  {
    let seen: ClusterObservation? = observation(of: member.id)
    let found: [ClusterStatus.Instance] = member.instances.filter { !$0.isDeleting }.compactMap {
      seen?.instance($0.id)
    }
    if mayBeStarting, member.phase == .created, !found.isEmpty { return }
    let isAvailable: Bool =
      catalog.cluster(id: member.id) == nil
      ? found.contains(where: \.acceptsClients)
      : state(of: member, in: catalog).instances.contains { $0.status == .available }
    guard isAvailable else {
      throw member.stateError("of \(member.region) has no available instance; add one or wait for it.")
    }
  }
}
