import BorealisCore
import BorealisLeadership
import BorealisVolume
import BorealisWire

// Simulates a host process, which broadcasts its state, and opens and closes its writer as the production
// `RoleController` decides.
extension MachineWorld {
  func startHost(on machine: SimulatedMachine) {
    guard machine.host == nil, !machine.isLost else { return }
    let host = SimulatedHost(
      on: machine, nodes: simulation.nodes.count, speaksFirstVersion: !storeForgets && chance.chance(1, in: 2), now: now
    )
    (host.roll.plantedBug, host.role.plantedBug) = (bug, bug)
    machine.host = host
    tick(host)
  }

  /// Makes a writer part of a host's process.
  func adopt(_ writer: SimulatedWriter, on host: SimulatedHost) {
    host.writer = writer
    writer.speaksFirstVersion = host.speaksFirstVersion
    simulation.network.homes[writer.peer] = host.peer
  }
  /// Places a reader in the process of a random host.
  func adopt(_ reader: SimulatedReader) {
    let host = hosts[chance.index(hosts.count)]
    host.readers = host.readers.filter { !$0.isDead } + [reader]
    simulation.network.homes[reader.peer] = host.peer
  }

  private func tick(_ host: SimulatedHost) {
    after(100, in: host) { self.tick(host) }
    host.roll.tick(now: now)
    for ended in refusals(to: host) { host.roll.noteEnd(of: ended) }
    for (i, node) in simulation.nodes.enumerated() where node.isUp && connects(host.peer, node.peer) {
      if !chance.chance(simulation.network.quality.lossPerMille, in: 500) { host.answers[i] = now }
    }
    step(host, isDue: true)
    guard !host.isAsking, now >= host.readsAt else { return }
    (host.isAsking, host.readsAt) = (true, now.advanced(byMilliseconds: 1000))
    askStore(from: host, { self.stored }) { [self, start = now] found in
      host.isAsking = false
      if let found {
        host.roll.learn(found, now: now)
        host.lease.read(found, startedAt: start, host.roll)
      }
      if found == nil, bug == .closeWithoutStore, let writer = host.writer { simulation.end(writer) }
      step(host)
    }
  }

  /// Steps the host's role controller, and broadcasts its state if it has changed or a heartbeat is due.
  func step(_ host: SimulatedHost, isDue: Bool = false) {
    reconcileWriter(of: host)
    var state = host.state
    state.appointment = host.roll.appointment
    if isDue { state.reachesQuorum = reachesQuorum(host) }
    let isLatest = !host.hasOpened || host.writer.map { successor(of: $0) == nil } ?? true
    host.lease.tick(host.roll, nodesAgree: reachesQuorum(host) && isLatest, now: now)
    var inputs = host.rules.inputs(host.roll, host.lease, now: now)
    inputs.hasWriter = host.writer != nil && host.hasOpened
    inputs.hasFailed = host.writer == nil && host.role.state == .writing
    switch host.role.step(inputs, now: now) {
    case .promote: promote(host)
    case .demote(let isGraceful):
      host.drainedAt = isGraceful ? now.advanced(byMilliseconds: chance.within(10...600)) : nil
      reconcileWriter(of: host)
    // `.cancel` is ignored, because a recovery that has begun cannot be cancelled.
    case .open, .cancel, nil: break
    }
    state.duty = host.role.duty
    state.hearsWriter = host.roll.hearsWriter(now: now)
    guard isDue || state != host.state else { return }
    if state.duty != host.state.duty { note("\(state.name) \(state.duty)") }
    host.state = state
    host.roll.hear(state, now: now)
    for machine in machines {
      if let other = machine.host, other !== host {
        send(from: host, to: other) { [self, state] in
          other.roll.hear(state, now: now)
          step(other)
        }
      }
      if let control = machine.control {
        send(from: host, to: control) { [self, state] in control.policy.roll.hear(state, now: now) }
      }
    }
  }

  private func reachesQuorum(_ host: SimulatedHost) -> Bool {
    let isReachable = host.answers.map { $0.map { now.nanoseconds(since: $0) < FailureDetector.silence } ?? false }
    guard isReachable.contains(false) else { return true }
    return simulation.latestConfigurations.allSatisfy { group in
      var set = MemberSet()
      for (k, member) in group.members.enumerated() where isReachable[Int(member.node.value) - 1] {
        set.insert(MemberSet(member: k))
      }
      return group.isCommitQuorum(set)
    }
  }

  /// Reports a finished promotion or demotion to the role controller, and detects a fenced writer.
  private func reconcileWriter(of host: SimulatedHost) {
    if host.role.state == .demoting {
      if let writer = host.writer, let end = host.drainedAt, !writer.isDead {
        writer.isDraining = true
        if now < end || !writer.waiters.isEmpty && now < end.advanced(byMilliseconds: 1000) { return }
      }
      if let writer = host.writer.take() { simulation.end(writer) }
      return host.role.finish(now: now)
    }
    guard let writer = host.writer else { return }
    if writer.isOpen, !host.hasOpened {
      // `checkReads` uses `openings` to detect stale reads from a writer that has been replaced. A host that has lost
      // its assignment during recovery is left out, because it closes the volume without a commit, and so does not make
      // the previous writer's reads stale.
      if stored?.host == host.state.name { openings.append((writer.epoch, now)) }
      host.hasOpened = true
      host.role.finish(now: now)
      if writer.speaksFirstVersion { versions.first = true } else { versions.second = true }
    }
    if !host.hasOpened, now > host.attemptedAt.advanced(byMilliseconds: 30_000) { simulation.end(writer) }
    guard writer.isDead else { return }
    host.writer = nil
    if !host.hasOpened { host.role.finish(failing: .other, now: now) }
  }
  /// Opens the volume, after the cluster store has confirmed the writer assignment.
  private func promote(_ host: SimulatedHost) {
    askStore(from: host, { self.stored }) { [self, start = now] found in
      defer { step(host) }
      guard let found else { return host.role.finish(failing: .store, now: now) }
      host.roll.learn(found, now: now)
      host.lease.read(found, startedAt: start, host.roll)
      host.role.noteStoreResponded()
      guard host.role.mayHold(under: host.roll.appointment) else { return host.role.finish(failing: .other, now: now) }
      (host.attemptedAt, host.hasOpened) = (now, false)
      simulation.startWriter(on: host)
    }
  }

  /// Obtains a volume epoch by a read and a compare-and-swap, and stops the writer if either request fails.
  func askForEpoch(_ writer: SimulatedWriter) {
    guard let host = hosts.first(where: { $0.writer === writer }) else { return }
    askStore(from: host, { self.simulation.metadata.epoch }) { [self] read in
      guard let read else { return simulation.end(writer) }
      askStore(from: host, {}) { [self] answer in
        guard answer == nil else { return simulation.metadataAnswers(writer.peer, read: read) }
        // The compare-and-swap may have taken effect although the request has failed.
        if chance.chance(1, in: 2) { _ = simulation.metadata.advance(from: read, atLeast: writer.lowestEpoch) }
        simulation.end(writer)
      }
    }
  }

  /// Starts a planned failover, in which the writer's host assigns the writer to another host.
  func handOver(from host: SimulatedHost, to target: SimulatedMachine) {
    after(0, in: host) { [self] in
      guard let current = host.roll.appointment, host.state.duty == .writes else { return }
      let next = WriterAssignment(term: current.term + 1, host: target.name, predecessor: host.state.name)
      askStore(from: host, { self.swap(current, for: next, isNew: true, why: "it is handed over") }) { [self] in
        if $0 == true { host.roll.learn(next, now: now) }
        step(host)
      }
    }
  }
}
