import BorealisCore
import BorealisLeadership

/// Simulates the machines of a cluster, with their hosts, their failover controllers and the shared cluster store.
///
/// `Simulation` provides the nodes, writers, readers, clients and volume checkers. Durations are in milliseconds unless
/// stated otherwise.
final class MachineWorld {
  /// The store's address; it runs on none of the machines.
  static let storePeer = PeerID.instance(3_000_000)
  /// The timeout of a request to the store.
  private static let storeTimeout: UInt64 = 2000

  unowned let simulation: Simulation
  let bug: LeadershipBug?
  var chance: DeterministicGenerator
  var machines: [SimulatedMachine] = []
  /// Whether the store may lose state.
  ///
  /// If so, no host uses version 1 of the message format. A store that has lost state can issue the same volume epoch
  /// to two writers. Version 1 cannot distinguish those writers, because it lacks the random `OpeningID` of each.
  let storeForgets: Bool
  /// The writer assignment in the store.
  ///
  /// `Simulation.metadata` holds the store's volume epoch and availability.
  var stored: WriterAssignment?
  /// The state of the store before each successful compare-and-swap; a fault can roll the store back to any of them.
  var backups: [(assignment: WriterAssignment?, epoch: VolumeEpoch)] = []
  var isStoreSlow = false

  /// The current fault scenario.
  var episode = Episode(kind: .start, began: .zero)
  var episodesLeft = 5
  /// Faults that have begun and not ended.
  var openFaults = 0
  /// Whether the cluster has stabilized after the last fault scenario.
  var isOver = false

  /// The number of new writer assignments that the store has accepted.
  var moves = 0
  /// The nanoseconds from each power loss of the writer's machine until another host wrote.
  var failovers: [UInt64] = []
  /// The volume epoch and the time of each opening of the volume.
  var openings: [(epoch: VolumeEpoch, at: Instant)] = []
  /// Whether any writer has opened the volume with version 1, and with version 2, of the message format.
  var versions = (first: false, second: false)

  init(_ simulation: Simulation, bug: LeadershipBug?) {
    self.simulation = simulation
    self.bug = bug
    chance = DeterministicGenerator(seed: simulation.options.seed ^ 0x0AC1_11E5_0F0D_5EED)
    storeForgets = chance.chance(1, in: 2)
  }

  var now: Instant { simulation.now }
  var hosts: [SimulatedHost] { machines.compactMap(\.host) }

  /// Distributes the nodes of each zone over its machines, and starts the hosts and failover controllers.
  func begin() {
    let count = [3, 3, 4, 5][chance.index(4)]
    machines = (1...count).map { SimulatedMachine(number: UInt32($0), tier: chance.index(2)) }
    for (z, zone) in simulation.zones.enumerated() {
      let own = Array(stride(from: z, to: count, by: simulation.zones.count))
      let nodes = simulation.nodes.indices.filter { simulation.nodes[$0].zone == zone }
      for (k, node) in nodes.enumerated() { machines[own[k % own.count]].nodes.append(node) }
    }
    for machine in machines { startProcesses(on: machine) }
    watch()
  }

  /// Starts the host and the failover controller of a machine after independent random delays.
  func startProcesses(on machine: SimulatedMachine) {
    after(chance.within(1...300)) { self.startHost(on: machine) }
    after(chance.within(1...300)) { self.startControl(on: machine) }
  }

  /// Records an event in the trace and in the digest.
  func note(_ text: String) {
    simulation.story.note(now, text)
    simulation.digest.event(now.nanoseconds, 170, text.utf8.reduce(0) { $0 &* 31 &+ UInt64($1) })
  }

  /// Schedules `step`, which is dropped if `process` has ended and deferred while it is paused.
  func after(_ milliseconds: UInt64, in process: SimulatedProcess? = nil, _ step: @escaping () -> Void) {
    at(now.advanced(byMilliseconds: milliseconds), in: process, step)
  }
  private func at(_ time: Instant, in process: SimulatedProcess?, _ step: @escaping () -> Void) {
    let event = SimulationEvent.machines {
      guard let process else { return step() }
      guard process.isAlive else { return }
      if self.now < process.stoppedUntil { self.at(process.stoppedUntil, in: process, step) } else { step() }
    }
    simulation.queue.push(event, at: time)
  }

  /// Sends a message that the network may lose, delay or duplicate, and calls `arrive` for each delivery.
  func send(from sender: SimulatedProcess, to receiver: SimulatedProcess, _ arrive: @escaping () -> Void) {
    let fate = simulation.network.fate(from: sender.peer, to: receiver.peer, &chance)
    if let delay = fate.delays.0, !fate.isCorrupt { at(now.advanced(byNanoseconds: delay), in: receiver, arrive) }
    if let delay = fate.delays.1 { at(now.advanced(byNanoseconds: delay), in: receiver, arrive) }
  }

  /// Returns whether two peers can reach each other in both directions.
  func connects(_ a: PeerID, _ b: PeerID) -> Bool {
    !simulation.network.isCut(a, b) && !simulation.network.isCut(b, a)
  }
  /// Returns the hosts whose process has ended on a reachable machine, so that `process` gets "connection refused".
  func refusals(to process: SimulatedProcess) -> [String] {
    machines.filter { $0.host == nil && !$0.isLost && connects(process.peer, $0.hostPeer) }.map(\.name)
  }

  // MARK: The cluster store

  /// Runs `request` on the store, and passes its result to `answer`, or nil on failure.
  ///
  /// A failed request may still have taken effect.
  func askStore<Answer>(
    from process: SimulatedProcess, _ request: @escaping () -> Answer, answer: @escaping (Answer?) -> Void
  ) {
    let latency: ClosedRange<UInt64> = isStoreSlow ? 50...900 : 1...4
    after(chance.within(latency)) { [self] in
      guard simulation.metadata.isAvailable, !simulation.network.isCut(process.peer, Self.storePeer) else {
        return after(chance.chance(1, in: 2) ? 1 : Self.storeTimeout, in: process) { answer(nil) }
      }
      let result = request()
      if simulation.network.isCut(Self.storePeer, process.peer) || isStoreSlow && chance.chance(1, in: 6) {
        after(Self.storeTimeout, in: process) { answer(nil) }
      } else {
        after(chance.within(latency), in: process) { answer(result) }
      }
    }
  }

  /// Replaces the stored assignment if it equals `expected`, and returns whether it did.
  ///
  /// `isNew` is false if the swap only restores an assignment that the store has lost.
  func swap(_ expected: WriterAssignment?, for assignment: WriterAssignment, isNew: Bool, why: String) -> Bool {
    guard stored == expected else { return false }
    backups.append((stored, simulation.metadata.epoch))
    stored = assignment
    if isNew { moves += 1 }
    note("term \(assignment.term) is \(assignment.host)'s: \(why)")
    return true
  }

  // MARK: Failover controllers

  func startControl(on machine: SimulatedMachine) {
    guard machine.control == nil, !machine.isLost else { return }
    let control = SimulatedController(on: machine, now: now)
    control.policy.roll.plantedBug = bug
    machine.control = control
    tick(control, of: machine.name)
  }

  private func tick(_ control: SimulatedController, of name: String) {
    after(50, in: control) { self.tick(control, of: name) }
    for ended in refusals(to: control) { control.policy.roll.noteEnd(of: ended) }
    let proposal = control.policy.decide(now: now)
    guard !control.isAsking else { return }
    if let proposal { return propose(proposal, by: control, of: name) }
    guard now >= control.readsAt else { return }
    (control.isAsking, control.readsAt) = (true, now.advanced(byMilliseconds: 1000))
    askStore(from: control, { self.stored }) { [self] found in
      control.isAsking = false
      if let found { control.policy.read(found, now: now) } else { control.policy.loseStore() }
    }
  }

  private func propose(_ proposal: FailoverPolicy.Proposal, by control: SimulatedController, of name: String) {
    control.isAsking = true
    let why = "\(proposal.reason.rawValue), says the control of \(name)"
    let request = {
      self.swap(proposal.expected, for: proposal.appointment, isNew: proposal.reason != .forgotten, why: why)
    }
    askStore(from: control, request) { [self] isSwapped in
      control.isAsking = false
      guard isSwapped == true else {
        control.readsAt = now
        return control.policy.loseStore()
      }
      control.policy.read(proposal.appointment, now: now)
      for host in hosts {
        send(from: control, to: host) { [self] in
          host.roll.learn(proposal.appointment, now: now)
          step(host)
        }
      }
    }
  }
}
