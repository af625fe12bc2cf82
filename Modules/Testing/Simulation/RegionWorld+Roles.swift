import BorealisCore
import BorealisGlobal
import BorealisLeadership

// The hosts of a Region, each with the production `RoleController`, and their faults.
extension RegionWorld {
  /// Delivers the reachable hosts' heartbeats to the failover controller, and gives those hosts the writer assignment.
  func assignWriter(in region: SimulatedRegion) {
    guard region.hosts.count > 1, now.nanoseconds % 100_000_000 == 0 else { return }
    let reachable = region.hosts.filter { now >= max($0.downUntil, $0.cutOffUntil) }
    for host in reachable {
      var state = HostState(name: host.name)
      (state.appointment, state.duty, state.reachesQuorum) = (host.assignment, host.role.duty, true)
      region.policy.roll.hear(state, now: now)
      for other in reachable { other.detector.hear(state, now: now) }
    }
    region.policy.read(region.assignment, now: now)
    if let proposal = region.policy.decide(now: now) {
      note("\(proposal.appointment.host) is assigned the volume: \(proposal.reason.message)")
      (region.assignment, counts.hostFailovers) = (proposal.appointment, counts.hostFailovers + 1)
    }
    for host in reachable {
      host.detector.learn(region.assignment, now: now)
      host.lease.read(region.assignment, startedAt: now, host.detector)
    }
    for host in region.hosts where now >= host.downUntil { host.lease.tick(host.detector, nodesAgree: false, now: now) }
  }

  /// Steps the role controller of a host, and performs its action at once.
  func drive(_ host: SimulatedRegionHost, in region: SimulatedRegion) {
    let (holds, state) = (region.holder === host, host.role.state)
    var known = RoleController.Region()
    if holds, let machine = region.machine {
      let others: [String] = machine.state?.record.members.map(\.name).filter { $0 != region.name } ?? []
      (known.role, known.isBehind) = (machine.isPrimary ? .primary : .secondary, machine.state?.isBehind == true)
      known.hasCheckedAll = machine.isPrimary && others.allSatisfy { machine.secondary($0).isChecked }
    }
    (known.term, known.waitsForSecondary) = (region.stored?.record.term.nonce, waitsForSecondary)
    known.isSuperseded = holds && region.later != nil
    known.isSwitchingOver = region.switchover != nil
    known.isChanging = known.isSwitchingOver
    // A Region that runs in one process has no writer lease.
    var inputs =
      region.hosts.count > 1
      ? host.rules.inputs(host.detector, host.lease, now: now) : RoleController.Inputs(host.assignment)
    (inputs.region, inputs.hasWriter, inputs.hasFailed) = (
      known, holds && state == .writing, !holds && state != .following
    )
    inputs.hasWriterElsewhere = !holds && now >= host.cutOffUntil && region.holder?.role.state == .writing
    guard let action = host.role.step(inputs, now: now) else { return }
    if action == .open || action == .promote {
      guard now >= host.cutOffUntil, host.role.mayHold(under: region.assignment) else {
        if holds { release(region) }
        return host.role.finish(failing: .store, now: now)
      }
      if !holds, region.holder != nil { release(region) }
      if region.hosts.count > 1 { region.gate = nil }
    } else if !holds {
      return host.role.finish(now: now)
    }
    // A switchover stops the writer and reopens the volume. The state of the switchover is therefore kept while the
    // volume is closed, unless the writer has been assigned to another host.
    let switchover = host.assignment?.host == host.name ? region.switchover : nil
    if region.isOpen { close(region) }
    (region.holder, region.switchover) = (action == .open || action == .promote ? host : nil, switchover)
    host.role.finish(now: now)
  }
  /// Closes the volume on the host that holds it, and discards that host's in-memory state.
  func release(_ region: SimulatedRegion) {
    if region.isOpen { close(region) }
    (region.holder, region.gate, region.inbox, region.later, region.switchover) = (nil, nil, [], nil, nil)
  }
  func restart(_ host: SimulatedRegionHost) {
    host.role = RoleController(host: host.name)
    (host.role.listening, host.role.plantedBug) = (50, hostBug)
  }

  /// Kills a host of a Region that has several, or cuts it off from the others.
  func injectFault(_ host: SimulatedRegionHost?, in region: SimulatedRegion, milliseconds: UInt64) {
    guard let host, region.hosts.count > 1 else { return }
    let end = now.advanced(byMilliseconds: milliseconds)
    guard chance.chance(1, in: 2) else {
      note("\(host.name) is cut off for \(milliseconds) ms")
      return host.cutOffUntil = end
    }
    note("\(host.name) is down for \(milliseconds) ms")
    if region.holder === host { release(region) }
    host.downUntil = end
    restart(host)
  }
  /// Fails the host that holds a Region's volume, and checks that another host takes over automatically.
  func loseHolder(of region: SimulatedRegion) {
    guard let lost = region.holder, region.hosts.count > 1 else { return }
    injectFault(lost, in: region, milliseconds: 10_000)
    let isReplaced = pass(milliseconds: 3000) { region.holder.map { $0 !== lost && $0.role.duty == .writes } ?? false }
    if !isReplaced { fail("no failover: no other host of \(region.name) takes over within 3 s") }
    pass(milliseconds: chance.below(300))
  }
}
