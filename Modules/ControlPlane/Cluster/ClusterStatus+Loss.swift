// Whether a cluster would survive the loss of a machine. Everything here is a pure function of a status.
extension ClusterStatus {
  private typealias Reason = FleetStatus.Reason

  /// Returns whether the other machines could commit and replace the writer if `machine` were lost now.
  ///
  /// They need a write quorum and a read quorum of complete, current copies in every protection group. A multi-host
  /// cluster also needs a host, a failover controller and a majority of etcd. The answer does not depend on which host
  /// runs the writer, because that can change at any time.
  ///
  /// - Parameter machine: The `address` of a machine in `fleet`.
  package func verdict(onLossOf machine: String) -> FleetStatus.Verdict {
    var reasons = [storageReason(without: machine)]
    if let fleet, !fleet.hosts.isEmpty {
      reasons += [
        hostReason(fleet, without: machine), controllerReason(fleet, without: machine),
        etcdReason(fleet, without: machine),
      ]
    }
    return FleetStatus.Verdict(reasons.compactMap(\.self))
  }

  /// Sets `fleet` to the hosts, failover controllers and etcd members in `probed`.
  ///
  /// It also adds every machine that runs a host, an etcd member or a storage node, and whether the cluster would
  /// survive the loss of that machine.
  package mutating func describeFleet(_ probed: FleetStatus, localHost: String? = nil) {
    var described = probed
    fleet = probed
    let (hosts, etcd) = (probed.hosts, probed.etcdMembers ?? [])
    let addresses = Set(nodes.compactMap(\.machine) + hosts.map(\.machine) + etcd.map(\.machine))
    described.machines = addresses.map { address in
      let (ownNodes, ownHosts) = (nodes.filter { $0.machine == address }, hosts.filter { $0.machine == address })
      // A machine can be named after its zone if it holds all nodes of that zone and no others.
      let zone = ownNodes.first.flatMap { own in
        nodes.allSatisfy { ($0.zone == own.zone) == ($0.machine == address) } ? own.zone : nil
      }
      let isReachable =
        ownNodes.contains(where: \.isRunning) || ownHosts.contains(where: \.isReachable)
        || etcd.contains { $0.machine == address && $0.version != nil }
        || probed.controllers?.contains { $0.machine == address } == true
      return FleetStatus.Machine(
        name: ownHosts.count == 1 ? ownHosts[0].name : zone ?? address, address: address,
        storageNodes: ownNodes.map(\.identifier), isReachable: isReachable,
        isLocal: ownHosts.contains { $0.name == localHost }, loss: verdict(onLossOf: address))
    }.sorted { ($0.name, $0.address) < ($1.name, $1.address) }
    var distinct: [Reason] = []
    for reason in described.machines.flatMap(\.loss.reasons) where !distinct.contains(reason) {
      distinct.append(reason)
    }
    described.nextFailure = FleetStatus.Verdict(
      distinct.map { reason in
        let names = described.machines.filter { $0.loss.reasons.contains(reason) }.map(\.name)
        let lost = names.count > 1 && names.count == addresses.count ? "any machine" : names.joined(separator: " or ")
        var named = reason
        named.message = "after the loss of \(lost), \(reason.message)"
        return named
      })
    fleet = described
  }

  // MARK: Storage

  private func storageReason(without machine: String) -> Reason? {
    guard let isCritical = redundancy?.criticalMachines?.contains(machine) else {
      guard nodes.contains(where: { $0.machine == machine }) else { return nil }
      return Reason(
        component: "storage", isCertain: false,
        message: "it is unknown whether a quorum of copies would remain, because no writer has counted them")
    }
    guard isCritical else { return nil }
    return Reason(
      component: "storage", isCertain: true,
      message: "too few complete, current copies would remain for a quorum, so commits would stop")
  }

  // MARK: Failover

  private func hostReason(_ fleet: FleetStatus, without machine: String) -> Reason? {
    let needed = Set(nodes.filter { $0.isRunning && $0.machine != machine }.map(\.identifier))
    let others = fleet.hosts.filter {
      $0.machine != machine && $0.isReachable && $0.canRunWriter != false
        && needed.isDisjoint(with: $0.unreachableNodes ?? [])
    }
    if others.contains(where: { $0.canRunWriter == true }) { return nil }
    return Reason(
      component: "host", isCertain: others.isEmpty,
      message: others.isEmpty
        ? "no host would remain that can run the writer" : "it is unknown whether a remaining host can run the writer")
  }

  private func controllerReason(_ fleet: FleetStatus, without machine: String) -> Reason? {
    let others = fleet.controllers?.filter { $0.machine != machine && $0.reachesEtcd != false }
    if let others {
      // A controller remains if one is known to be on another machine. One also remains if the controllers report
      // different operating system host names, because they cannot all be on the lost machine then.
      if others.contains(where: { $0.machine != nil }) || Set(others.compactMap(\.hostName)).count > 1 { return nil }
    }
    let isCertain = others?.isEmpty == true
    return Reason(
      component: "controller", isCertain: isCertain,
      message: isCertain
        ? "no failover controller would remain that reaches etcd, so a failed writer would not be replaced"
        : "it is unknown whether a failover controller would remain, because their machines are not known")
  }

  private func etcdReason(_ fleet: FleetStatus, without machine: String) -> Reason? {
    func reason(_ message: String, isCertain: Bool = true) -> Reason {
      Reason(component: "etcd", isCertain: isCertain, message: message)
    }
    guard let members = fleet.etcdMembers, !members.isEmpty else {
      return reason("it is unknown whether etcd would have a majority, because it was not probed", isCertain: false)
    }
    if let alarm = members.flatMap(\.alarms).first {
      return reason("a failed writer would not be replaced, because etcd has the alarm \(alarm) and rejects writes")
    }
    let voters = members.filter(\.isVoter)
    let (others, majority) = (voters.filter { $0.machine != machine }, voters.count / 2 + 1)
    let healthy = others.filter { $0.isHealthy == true }
    guard others.count(where: { $0.isHealthy != false }) >= majority else {
      return reason(
        "etcd would have only \(healthy.count) of its \(voters.count) members, so a failed writer would not be replaced"
      )
    }
    // If no etcd member is known to be on the lost machine, a member whose address matches no known machine may still
    // run there, because a machine can have several addresses. Assume that one such member is lost too.
    let known = Set(nodes.compactMap(\.machine) + fleet.hosts.map(\.machine))
    let mayLoseOne = others.count == voters.count && healthy.contains { !known.contains($0.machine) }
    guard healthy.count - (mayLoseOne ? 1 : 0) < majority else { return nil }
    return reason(
      "it is unknown whether etcd would have a majority, because a member was not probed or its machine is not known",
      isCertain: false)
  }
}

extension ClusterStatus.Node {
  /// The address of the node's machine; nil for a node in this process.
  package var machine: String? { address.map(FleetStatus.machine(at:)) }
}
