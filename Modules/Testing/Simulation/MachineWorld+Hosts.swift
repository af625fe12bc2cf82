import BorealisCore
import BorealisLeadership
import BorealisWire

// What a host does around its `FailureDetector`: it tells its state, and opens and closes its writer.
extension MachineWorld {
  func startHost(on machine: SimulatedMachine) {
    guard machine.host == nil, !machine.isLost else { return }
    let host = SimulatedHost(
      on: machine, nodes: simulation.nodes.count, speaksFirstVersion: !storeForgets && chance.chance(1, in: 2), now: now
    )
    host.roll.plantedBug = bug
    machine.host = host
    tick(host)
  }

  /// Makes a writer part of a host's process.
  func adopt(_ writer: SimulatedWriter, on host: SimulatedHost) {
    host.writer = writer
    writer.speaksFirstVersion = host.speaksFirstVersion
    simulation.network.homes[writer.peer] = host.peer
  }
  /// Makes a reader part of the process of any host.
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

  /// Does what the host's roll asks for, and tells everybody its state where that has changed or is due.
  func step(_ host: SimulatedHost, isDue: Bool = false) {
    lookAtWriter(of: host)
    var state = host.state
    state.appointment = host.roll.appointment
    if isDue { state.reachesQuorum = reachesQuorum(host) }
    let isLatest = !host.hasOpened || host.writer.map { successor(of: $0) == nil } ?? true
    host.lease.tick(host.roll, nodesAgree: reachesQuorum(host) && isLatest, now: now)
    state.duty = state.appointment?.host == state.name ? lead(host) : follow(host)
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
        send(from: host, to: control) { [self, state] in control.arbiter.roll.hear(state, now: now) }
      }
    }
  }

  private func reachesQuorum(_ host: SimulatedHost) -> Bool {
    let heard = host.answers.map { $0.map { now.nanoseconds(since: $0) < FailureDetector.silence } ?? false }
    guard heard.contains(false) else { return true }
    return simulation.latestConfigurations.allSatisfy { group in
      var set = MemberSet()
      for (k, member) in group.members.enumerated() where heard[Int(member.node.value) - 1] {
        set.insert(MemberSet(member: k))
      }
      return group.isWriteQuorum(set)
    }
  }

  /// Notices that an opening has ended, well or not, or that the writer was fenced.
  private func lookAtWriter(of host: SimulatedHost) {
    guard let writer = host.writer else { return }
    if writer.isOpen, !host.hasOpened {
      (host.hasOpened, host.failure) = (true, nil)
      // A host that has lost its assignment during the opening closes the volume without a commit.
      if stored?.host == host.state.name { openings.append((writer.epoch, now)) }
      if writer.speaksFirstVersion { versions.first = true } else { versions.second = true }
    }
    if !host.hasOpened, now > host.attempt.at.advanced(byMilliseconds: 30_000) { simulation.end(writer) }
    guard writer.isDead else { return }
    host.failure = (host.attempt.appointment, host.hasOpened ? nil : now.advanced(byMilliseconds: 500))
    (host.writer, host.drainedAt) = (nil, nil)
  }

  /// The duty of the appointed host, which opens the volume where it has no writer.
  private func lead(_ host: SimulatedHost) -> HostState.Duty {
    if host.failure?.appointment != host.roll.appointment { host.failure = nil }
    // It stays failed while it tries again, or no control would see the failure last.
    let waiting: HostState.Duty = host.failure == nil ? .changes : .failed
    let hasMissedTerm = host.roll.appointment?.term ?? 0 > (host.attempt.appointment?.term ?? 0) + 1
    if let writer = host.writer, host.hasOpened, host.lease.isExpired || hasMissedTerm {
      simulation.end(writer)
      host.writer = nil
    }
    if host.lease.isExpired { return .failed }
    if let writer = host.writer {
      if !hasMissedTerm { host.attempt.appointment = host.roll.appointment }
      (writer.isDraining, host.drainedAt) = (false, nil)
      return host.hasOpened ? .writes : waiting
    }
    if let failure = host.failure, failure.retryAt.map({ now < $0 }) ?? true { return .failed }
    guard !host.isConfirming, host.roll.isToWrite(host.state.name, now: now) else { return waiting }
    host.isConfirming = true
    askStore(from: host, { self.stored }) { [self] found in
      host.isConfirming = false
      guard let found else {
        if bug != .waitSilently { host.failure = (host.roll.appointment, now.advanced(byMilliseconds: 500)) }
        return
      }
      host.roll.learn(found, now: now)
      if host.roll.isToWrite(host.state.name, now: now) {
        (host.attempt, host.hasOpened) = ((host.roll.appointment, now), false)
        simulation.startWriter(on: host)
      }
      step(host)
    }
    return waiting
  }

  /// The duty of any other host, which closes its writer; an opening cannot be called off, and runs to its end first.
  private func follow(_ host: SimulatedHost) -> HostState.Duty {
    guard let writer = host.writer, host.hasOpened else { return .follows }
    if host.roll.appointment?.predecessor == host.state.name {
      let end = host.drainedAt ?? now.advanced(byMilliseconds: chance.within(10...600))
      (writer.isDraining, host.drainedAt) = (true, end)
      if now < end || !writer.waiters.isEmpty && now < end.advanced(byMilliseconds: 1000) { return .changes }
    }
    simulation.end(writer)
    (host.writer, host.drainedAt) = (nil, nil)
    return .follows
  }

  /// Reads the store's epoch for an opener, and then has it swapped; the opening fails where the store does.
  func askForEpoch(_ writer: SimulatedWriter) {
    guard let host = hosts.first(where: { $0.writer === writer }) else { return }
    askStore(from: host, { self.simulation.metadata.epoch }) { [self] read in
      guard let read else { return simulation.end(writer) }
      askStore(from: host, {}) { [self] answer in
        guard answer == nil else { return simulation.metadataAnswers(writer.peer, read: read) }
        if chance.chance(1, in: 2) { _ = simulation.metadata.advance(from: read, atLeast: writer.lowestEpoch) }
        simulation.end(writer)
      }
    }
  }

  /// Has a host that writes appoint another one in good order.
  func handOver(from host: SimulatedHost, to heir: SimulatedMachine) {
    after(0, in: host) { [self] in
      guard let current = host.roll.appointment, host.state.duty == .writes else { return }
      let next = WriterAssignment(term: current.term + 1, host: heir.name, predecessor: host.state.name)
      askStore(from: host, { self.swap(current, for: next, isNew: true, why: "it is handed over") }) { [self] in
        if $0 == true { host.roll.learn(next, now: now) }
        step(host)
      }
    }
  }
}
