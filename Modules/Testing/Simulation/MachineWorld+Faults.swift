import BorealisCore
import BorealisLeadership

// Injects faults of machines, processes, network links and the cluster store. A fault lasts for `time` milliseconds,
// except that reverting the store to an earlier state is never undone.
extension MachineWorld {
  /// Counts a fault as active for `time` milliseconds, and then calls `undo` to end it.
  func fault(_ text: String, for time: UInt64, undo: @escaping () -> Void = {}) {
    note("\(text), for \(time) ms")
    simulation.counts.faults += 1
    openFaults += 1
    after(time) { [self] in
      note("over: \(text)")
      undo()
      openFaults -= 1
    }
  }

  /// Returns the addresses of all processes on a machine.
  func peers(of machine: SimulatedMachine) -> [PeerID] {
    [machine.hostPeer, machine.controlPeer] + machine.nodes.map { simulation.nodes[$0].peer }
  }
  /// Returns all addresses, including the store's, except those in `side`.
  func peers(beside side: [PeerID]) -> [PeerID] {
    (machines.flatMap(peers(of:)) + [Self.storePeer]).filter { !side.contains($0) }
  }

  func lose(_ machine: SimulatedMachine, for time: UInt64) {
    guard !machine.isLost else { return }
    machine.isLost = true
    fault("\(machine.name) is lost", for: time) { [self] in
      machine.isLost = false
      for i in machine.nodes {
        simulation.nodes[i].isHeldDown = false
        after(chance.within(1...300)) { self.simulation.startNode(i) }
      }
      startProcesses(on: machine)
    }
    endHost(on: machine)
    endControl(on: machine)
    for i in machine.nodes {
      simulation.nodes[i].isHeldDown = true
      simulation.crashNode(i, powerLoss: true, restartAfter: nil)
    }
  }

  func killHost(on machine: SimulatedMachine, for time: UInt64) {
    fault("the host of \(machine.name) is killed", for: time) { self.startHost(on: machine) }
    endHost(on: machine)
  }
  private func endHost(on machine: SimulatedMachine) {
    guard let host = machine.host else { return }
    (host.isAlive, machine.host) = (false, nil)
    if let writer = host.writer { simulation.end(writer) }
    for reader in host.readers { simulation.end(reader) }
  }
  private func endControl(on machine: SimulatedMachine) {
    machine.control?.isAlive = false
    machine.control = nil
  }

  func pause(_ process: SimulatedProcess?, _ name: String, for time: UInt64) {
    guard let process else { return }
    // A host that resumes may answer waiting clients before it learns that its writer was replaced, so check for stale
    // reads at that moment, if the pause lasted over a second.
    fault("\(name) is paused", for: time) { [self] in
      if let host = process as? SimulatedHost, host.isAlive, time > 1000 { checkReads(on: host, tolerating: 0) }
    }
    process.stoppedUntil = max(process.stoppedUntil, now.advanced(byMilliseconds: time))
    (process as? SimulatedHost)?.writer?.stoppedUntil = process.stoppedUntil
  }

  /// Partitions `side` from `others`, or from all peers if `others` is nil.
  ///
  /// With `oneWay`, only the messages that `side` sends are lost.
  func cut(_ side: [PeerID], from others: [PeerID]? = nil, oneWay: Bool = false, _ text: String, for time: UInt64) {
    let cut = simulation.network.cut(side, from: others, oneWay: oneWay)
    fault(text + (oneWay ? " (one way)" : ""), for: time) { self.simulation.network.endPartition(cut) }
  }
  func dropIncoming(_ machine: SimulatedMachine, for time: UInt64) {
    let host = [machine.hostPeer]
    cut(peers(beside: host), from: host, oneWay: true, "the host of \(machine.name) hears nothing", for: time)
  }
  func cutFromNodes(_ machine: SimulatedMachine, for time: UInt64) {
    cut(
      [machine.hostPeer], from: simulation.nodes.map(\.peer), oneWay: chance.chance(1, in: 3),
      "the host of \(machine.name) is cut off from the nodes", for: time)
  }

  /// Makes the store slow or unavailable, or reverts it to an earlier state.
  func injectStoreFault(for time: UInt64) {
    switch chance.below(storeForgets ? 4 : 2) {
    case 0:
      simulation.metadata.isAvailable = false
      fault("the store is away", for: time) { self.simulation.metadata.isAvailable = true }
    case 1:
      isStoreSlow = true
      fault("the store is slow", for: time) { self.isStoreSlow = false }
    case 2: putStoreBack(to: (nil, .zero), for: time)
    default: putStoreBack(to: backups[chance.index(backups.count)], for: time)
    }
  }
  private func putStoreBack(to state: (assignment: WriterAssignment?, epoch: VolumeEpoch), for time: UInt64) {
    fault("the store goes back to term \(state.assignment?.term ?? 0) and epoch \(state.epoch)", for: time)
    stored = state.assignment
    let epoch = simulation.metadata.epoch
    simulation.metadata.forget(epoch.value - min(epoch.value, state.epoch.value))
  }

  /// Injects a random fault, or starts a planned failover.
  ///
  /// If a machine has the writer assignment, it is the target of at least half of the faults that affect one machine.
  func injectFault() {
    let any = machines[chance.index(machines.count)]
    let machine = chance.chance(1, in: 2) ? machines.first { $0.name == stored?.host } ?? any : any
    let time = chance.chance(1, in: 2) ? chance.within(20...1500) : chance.within(1500...7000)
    let oneWay = chance.chance(1, in: 3)
    switch chance.below(15) {
    case 0: lose(machine, for: time)
    case 1: killHost(on: machine, for: time)
    case 2:
      fault("the control of \(machine.name) is killed", for: time) { self.startControl(on: machine) }
      endControl(on: machine)
    case 3:
      let i = machine.nodes[chance.index(machine.nodes.count)]
      fault("a node of \(machine.name) is killed", for: time) { self.simulation.startNode(i) }
      simulation.crashNode(i, powerLoss: false, restartAfter: nil)
    case 4: pause(machine.host, "the host of \(machine.name)", for: time)
    case 5: pause(machine.control, "the control of \(machine.name)", for: time)
    case 6: cut(peers(of: machine), oneWay: oneWay, "\(machine.name) is cut off", for: time)
    case 7:
      let side = peers(beside: []).filter { _ in chance.chance(1, in: 2) }
      cut(side, oneWay: oneWay, "\(side) are cut off", for: time)
    case 8: cutFromNodes(machine, for: time)
    case 9: dropIncoming(machine, for: time)
    case 10: cut([machine.controlPeer], oneWay: oneWay, "the control of \(machine.name) is cut off", for: time)
    case 11, 12: injectStoreFault(for: time)
    default:
      for host in hosts where host.state.duty == .writes && host !== any.host { handOver(from: host, to: any) }
    }
  }
}
