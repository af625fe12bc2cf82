import BorealisEncryption
import Borealis
import BorealisSystem
import BorealisTCP

/// Replaces, adds, drains and removes the storage machines of a running volume, as `borealis machine` does.
///
/// Each change is an edit of the roster. It is stored on a majority of the machines, which pass it on to the others.
/// Every step can be repeated after an interruption. All calls block.
///
/// To *drain* a machine is to move its segments to the other machines of its zone. A *member* here is a machine that
/// belongs to the volume, which includes a draining one.
package final class FleetEditor: Sendable {
  /// A machine of the volume.
  package struct Machine: Sendable {
    package let index: Int
    /// The name that was given when the machine was added, or else its address.
    ///
    /// As an exception, a machine that was the only one in its zone when the volume was created is named after the
    /// zone.
    package let name: String
    package let address: String
    package let zone: String
    package let nodes: [String]
    package let isDraining: Bool
    package let isRemoved: Bool
    /// The disk usage, or nil if the machine has been removed, does not respond, or reports an outdated generation.
    package let disk: (segments: Int, usedBytes: UInt64, freeBytes: UInt64?)?
  }
  /// How long a step waits for the machines, in milliseconds.
  private static let timeoutMilliseconds: UInt64 = 30_000
  private let link: NodeLink
  private let keyProvider: NodeKeys.Resolver

  /// Connects, and waits until a majority of the machines have responded.
  package init(
    cluster: String, nodes: [String], security: TCPOptions.Security,
    keyProvider: @escaping @Sendable (String) -> (any KeyProvider)? = { FileKey.named($0) }
  ) throws(MachinesError) {
    self.keyProvider = keyProvider
    link = try NodeLink(cluster: cluster, nodes, security)
    let begin = SystemClock.now
    try retrying { () throws(MachinesError) in
      let (reports, addresses) = (link.recentReports(), link.addresses)
      let silent = addresses.filter { reports[$0] == nil }
      let isSettled =
        silent.allSatisfy { link.rpc.transport.connectionError(with: $0) != nil }
        || SystemClock.now > begin.advanced(byMilliseconds: 5000)
      if let roster = link.reportedRoster, roster.metadata != nil, isSettled,
        voters(of: roster).count >= roster.majority
      {
        return link.adopt(roster)
      }
      let empty = addresses.filter { reports[$0] != nil && reports[$0]?.state.membership?.roster.metadata == nil }
      throw MachinesError(
        .network,
        "too few machines of cluster '\(cluster)' respond: "
          + (silent.map(link.unreachableReason) + empty.map { "\($0) holds no volume" }).joined(separator: "; "),
        advice: "start the storage nodes of a majority of the machines")
    }
  }
  deinit { link.rpc.close() }

  private var roster: Roster {
    guard let roster = link.roster else { preconditionFailure("the initializer adopts a roster") }
    return roster
  }
  /// Returns the members that respond and have the generation that the roster lists, by their index in the roster.
  private func voters(of roster: Roster) -> [Int: (address: TCPAddress, received: NodeLink.Received)] {
    var voters: [Int: (address: TCPAddress, received: NodeLink.Received)] = [:]
    for (address, received) in link.recentReports() {
      guard let own = received.state.membership, own.roster.volume == roster.volume,
        roster.members.contains(own.machine),
        own.generation == roster.machines[own.machine].generation
      else { continue }
      voters[own.machine] = (address, received)
    }
    return voters
  }
  /// Repeats a step while it fails with a network error, until the timeout expires.
  private func retrying<T>(_ step: () throws(MachinesError) -> T) throws(MachinesError) -> T {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.timeoutMilliseconds)
    while true {
      do { return try step() } catch { if error.code != .network || SystemClock.now >= deadline { throw error } }
      ThreadSignal().wait(milliseconds: .random(in: 100...300))
    }
  }

  /// The machines that belong to the volume, or have belonged to it.
  package var machines: [Machine] {
    let roster = roster
    let voters = voters(of: roster)
    return roster.machines.enumerated().filter { $0.element.state != .reserved }.map { index, entry in
      let isAlone = entry.claim == nil && roster.machines.count { $0.claim == nil && $0.zone == entry.zone } == 1
      let disk = voters[index].map { voter in
        let segments = voter.received.state.nodes.flatMap { $0.running?.segments ?? [] }
        return (segments.count, segments.reduce(0) { $0 &+ $1.usedBytes }, voter.received.state.freeBytes)
      }
      return Machine(
        index: index, name: entry.name ?? (isAlone ? entry.zone : entry.address), address: entry.address,
        zone: entry.zone, nodes: roster.nodes(of: index).map(\.node.description), isDraining: entry.state == .draining,
        isRemoved: entry.state == .removed, disk: disk)
    }
  }
  /// The client addresses of the etcd members, or nil if `setEtcdEndpoints` has never stored any in the roster.
  package var etcdEndpoints: [String]? { roster.etcd?.endpoints }

  // MARK: New disks

  /// Returns true if `path` holds the current storage nodes of the machine at `address`, and false if it holds none.
  ///
  /// - Throws: `.directory` if it holds obsolete nodes, or those of another machine or cluster.
  package func hasNodes(of address: String, in path: String) throws(MachinesError) -> Bool {
    guard let own = try NodeDirectory.load(from: path) else { return false }
    var roster = roster
    roster.merge(own.roster)
    guard own.roster.volume == roster.volume, roster.machines.indices.contains(own.machine),
      case let entry = roster.machines[own.machine], entry.isMember, entry.address == address,
      entry.generation == own.generation
    else {
      throw MachinesError(
        .directory, "\(path) contains storage nodes that are obsolete, or that belong to another machine or cluster",
        advice: "move its contents away, and run the command again")
    }
    return true
  }

  /// Returns whether `path` holds storage nodes of this volume whose machine has been removed from it.
  package func hasRemovedNodes(in path: String) throws(MachinesError) -> Bool {
    guard let own = try NodeDirectory.load(from: path), own.roster.volume == roster.volume else { return false }
    return own.isRemoved
  }

  /// Replaces the lost disk of the machine at `address`, by creating new storage nodes in the empty directory `path`.
  package func replace(_ address: String, in path: String) throws(MachinesError) {
    guard let machine = machines.first(where: { $0.address == address && !$0.isRemoved }) else {
      throw MachinesError(
        .invalidArgument, "the cluster has no machine at \(address)", advice: "use `borealis machine add` instead")
    }
    guard machine.disk == nil else {
      throw MachinesError(
        .taken, "the storage nodes at \(address) are running with their data",
        advice: "stop the old machine before you replace it")
    }
    let directory = try emptyDirectory(path)
    defer { directory.release() }
    let membership = try retrying { () throws(MachinesError) in
      let roster = roster
      let others = voters(of: roster).values.compactMap { voter in
        voter.received.state.membership.map { (voter.received.peer, $0) }
      }
      return try link.rpc.newGeneration(of: machine.index, in: roster, from: Dictionary(others) { first, _ in first })
    }
    _ = try directory.format(membership)
  }

  /// Creates the nodes of an additional machine in an empty directory; `announce(_:)` then makes them known.
  package func add(_ name: String?, at address: String, zone: String, in path: String) throws(MachinesError) {
    try requireLevel(for: "adding a machine")
    let directory = try emptyDirectory(path)
    defer { directory.release() }
    let membership = try retrying { () throws(MachinesError) in
      if let other = machines.first(where: { !$0.isRemoved && ($0.address == address || $0.name == name) }) {
        throw MachinesError(
          .invalidArgument, "the cluster already has machine \(other.name) at \(other.address)",
          advice: "if its disk is lost, use `borealis machine replace`")
      }
      var new = roster
      let (index, claim) = (new.machines.count, UInt32.random(in: 1...UInt32.max))
      let places = new.newPlaces(at: index, in: zone)
      new.machines.append(
        Roster.Machine(address: address, zone: zone, places: places, name: name, state: .reserved, claim: claim))
      guard new.isValid else {
        let zones = Set(roster.machines.map(\.zone)).sorted().joined(separator: ", ")
        throw places.isEmpty
          ? MachinesError(.invalidArgument, "the cluster has no zone '\(zone)'", advice: "use one of \(zones)")
          : MachinesError(.invalidArgument, "the cluster has reached the maximum number of machine changes")
      }
      // Concurrent additions may choose the same roster index, from which node IDs are derived. Each machine keeps the
      // first claim to an index that it receives, so at most one claim reaches a majority.
      try store(new) { $0.machines.indices.contains(index) && $0.machines[index].claim == claim }
      // A majority has accepted the claim, so the state changes from `.reserved` to nil, which means in service.
      new.set(nil, of: index)
      return Membership(format: link.rpc.transport.formatLevel, roster: new, machine: index, generation: 0)
    }
    _ = try directory.format(membership)
  }
  /// Announces the new nodes in a directory to the other machines.
  ///
  /// The new machine does not run yet, so the required majority is counted among the other machines only.
  package func announce(_ path: String) throws(MachinesError) {
    guard let own = try NodeDirectory.load(from: path) else { return }
    try retrying { () throws(MachinesError) in try store(own.roster, ignoring: own.machine) }
  }
  private func emptyDirectory(_ path: String) throws(MachinesError) -> NodeDirectory {
    let directory = try NodeDirectory(path, keyProvider: keyProvider)
    try directory.checkCanRun(roster)
    guard try directory.load() == nil else { throw MachinesError(.directory, "\(path) already contains storage nodes") }
    return directory
  }

  // MARK: Removal

  /// Throws if the rest of a machine's zone has too few nodes or too little free space to take over its segments.
  package func checkRemoval(of machine: Machine) throws(MachinesError) {
    try requireLevel(for: "removing a machine")
    let roster = roster
    let others = machines.filter {
      $0.zone == machine.zone && $0.index != machine.index && !$0.isRemoved && !$0.isDraining
    }
    let zone = Int(roster.nodes(of: machine.index)[0].zone.value)
    let needed = BuiltInPolicies.named(roster.policy)?.slots.count { $0.zone == zone } ?? 1
    guard others.reduce(0, { $0 + $1.nodes.count }) >= needed else {
      throw MachinesError(
        .invalidArgument, "zone \(machine.zone) needs \(needed) storage nodes besides those of machine \(machine.name)",
        advice: "add a machine to that zone first")
    }
    let free = others.compactMap { $0.disk?.freeBytes }
    guard let used = machine.disk?.usedBytes, free.count == others.count, used > free.reduce(0, &+) else { return }
    throw MachinesError(
      .invalidArgument,
      "machine \(machine.name) holds \(ByteCount(used)), and the other machines of zone \(machine.zone) have only "
        + "\(ByteCount(free.reduce(0, &+))) of free space", advice: "add a machine to that zone first")
  }
  /// Starts or cancels a drain, in which the writer moves a machine's segments to the other machines of its zone.
  package func setDraining(_ isDraining: Bool, _ machine: Machine) throws(MachinesError) {
    try change {
      if ($0.machines[machine.index].state == .draining) != isDraining {
        $0.set(isDraining ? .draining : nil, of: machine.index)
      }
    }
  }
  /// Returns the number of protection groups that still have a segment on `machine`, which is being drained.
  ///
  /// - Throws: `.network` if another machine does not respond, because it may know a later group configuration.
  package func remainingGroups(on machine: Machine) throws(MachinesError) -> Int {
    let roster = roster
    guard roster.machines[machine.index].state != nil else {
      throw MachinesError(.taken, "the removal of machine \(machine.name) has been canceled")
    }
    let voters = voters(of: roster)
    var held: [MachineReply.Group] = []
    for other in roster.members where roster.machines[other].state == nil {
      guard let address = voters[other]?.address, let groups = try link.reply(of: address, to: .listGroups).groups
      else {
        throw MachinesError(.network, "the storage nodes at \(roster.machines[other].address) are not all running")
      }
      held += groups
    }
    return Dictionary(grouping: held, by: \.number).values.count { copies in
      // A group remains on the machine if its newest configuration names a node of the machine, or if a node of that
      // configuration still stores an older one that does. Nodes that have left the group are ignored, because they may
      // keep an old configuration.
      let newest = copies.max { ($0.proposedBy, $0.epoch) < ($1.proposedBy, $1.epoch) }?.members ?? []
      let named = newest + copies.filter { newest.contains($0.holder) }.flatMap(\.members)
      return named.contains { roster.machine(of: NodeID($0)) == machine.index }
    }
  }
  /// Removes a drained machine permanently.
  package func remove(_ machine: Machine) throws(MachinesError) { try change { $0.set(.removed, of: machine.index) } }
  /// Tells all hosts and failover controllers where the etcd members are.
  package func setEtcdEndpoints(_ endpoints: [String]) throws(MachinesError) {
    try change { $0.etcd = Roster.Etcd(endpoints: endpoints, revision: ($0.etcd?.revision ?? 0) + 1) }
  }

  private func requireLevel(for change: String) throws(MachinesError) {
    let level = link.rpc.transport.formatLevel
    guard level < Roster.changeLevel else { return }
    throw MachinesError(
      .invalidArgument, "\(change) needs format level \(Roster.changeLevel), and the cluster runs at level \(level)",
      advice: "upgrade all machines, and run `borealis upgrade finish DIRECTORY`")
  }
  private func change(_ body: (inout Roster) -> Void) throws(MachinesError) {
    var new = roster
    body(&new)
    try retrying { () throws(MachinesError) in try store(new) }
  }
  /// Sends a roster to all members that respond, and throws unless a majority have stored what `isAccepted` expects.
  ///
  /// A machine whose request fails counts as not having stored the roster.
  private func store(_ new: Roster, ignoring newcomer: Int? = nil, isAccepted: (Roster) -> Bool = { _ in true })
    throws(MachinesError)
  {
    let before = roster
    let accepting = voters(of: before).filter { _, voter in
      (try? link.ask(voter.address, .learn(new)))?.membership.map { isAccepted($0.roster) } ?? false
    }
    // The replies were merged into `roster`, and may have revealed added machines. A majority is therefore required
    // both of the earlier members and of the current members.
    let after = roster
    let hasMajorities = [before, after].allSatisfy { roster in
      let members = roster.members.filter { $0 != newcomer }
      return accepting.keys.count(where: members.contains) > members.count / 2
    }
    guard hasMajorities else {
      throw MachinesError(
        .network, "only \(accepting.count) of \(after.members.count) machines have stored the change",
        advice: "start the other machines, and run the command again")
    }
  }
}
