import BorealisCore
import BorealisGlobal
import BorealisLeadership
import BorealisVolume
import BorealisWire

// Simulates the process of a Region, which drives its replication state machine, its engine, and the `RecoveryGate`
// that delays commits to enforce the RPO.
extension RegionWorld {
  private typealias Machine = RegionMachine<SimulatedRegionVolume>
  /// The maximum number of unacknowledged commits of an engine.
  private static let waitersMax = 24

  func turn(_ region: SimulatedRegion) {
    guard now >= region.downUntil else { return }
    region.volume.now = now
    assignWriter(in: region)
    for host in region.hosts where now >= host.downUntil { drive(host, in: region) }
    guard let holder = region.holder, now >= holder.cutOffUntil else { return region.inbox = [] }
    checkBehind(region)
    do throws(VolumeError) {
      var machine = if let opened = region.machine.take() { opened } else { try open(region) }
      try runCommand(region, &machine)
      try replicate(region, &machine)
      if machine.isPrimary { try lead(region, &machine) }
      if let state = machine.state {
        region.volume.hasReaders = state.isWhole
        if region.hosts.count > 1, state.isWhole, !state.isPrimary, state.position?.term == state.record.term {
          region.volume.hasOtherReaders = true
        }
        if now.nanoseconds % 100_000_000 == 0 { broadcast(.record(state.record, state.position), from: region) }
      }
      // As in production, a new state machine is created whenever the volume is reopened.
      region.machine = exchange(&region.volume.hasReopened, with: false) ? nil : machine
    } catch {
      if error.code != .unavailable { fail("error: \(region.name): \(error)") }
      counts.failedCalls += 1
      note("a call of \(region.name) fails")
      if chance.chance(1, in: 2) { close(region) } else { crash(region, milliseconds: chance.below(100)) }
    }
  }
  private func broadcast(_ packet: SimulatedRegion.Packet, from region: SimulatedRegion) {
    for other in regions where other !== region { send(packet, from: region.name, to: other.name) }
  }

  // MARK: Opening the volume

  private func open(_ region: SimulatedRegion) throws(VolumeError) -> Machine {
    region.isOpen = true
    var machine = try Machine(region.name, on: region.volume, limits: limits, seed: chance.next())
    if terms.isEmpty {
      try machine.found(at: region.name)
      try machine.change { $0.recoveryPoint = recoveryPoint }
      identity = machine.state?.record.identity ?? 0
    }
    if region.gate == nil {
      let isOpen = hostBug == .startWithOpenGate && region.hosts.count > 1
      region.gate = (
        isOpen ? RecoveryGate() : RecoveryGate(after: region.volume.vdl),
        machine.isPrimary ? machine.state?.record.term : nil
      )
    }
    // The notice `.reopened` makes secondaries restart replication at once. It is sometimes omitted, to test that
    // replication also resumes when the notice is lost.
    if machine.isPrimary, chance.chance(1, in: 2) { broadcast(.reopened, from: region) }
    return machine
  }
  /// Stops the engine and closes the volume, while the process keeps running and retains its received messages.
  func close(_ region: SimulatedRegion) {
    (region.machine, region.waiters, region.switchover, region.isOpen) = (nil, [], nil, false)
    region.volume.recover()
  }
  /// Ends the processes of all hosts.
  func crash(_ region: SimulatedRegion, milliseconds: UInt64) {
    release(region)
    for host in region.hosts { restart(host) }
    region.order = nil
    region.downUntil = now.advanced(byMilliseconds: milliseconds)
  }

  // MARK: Roles

  private func runCommand(_ region: SimulatedRegion, _ machine: inout Machine) throws(VolumeError) {
    if region.holder?.role.state == .holding, let later = region.later.take() { try adopt(later, region, &machine) }
    guard let order = region.order.take(), machine.state?.position != nil else { return }
    switch order {
    case .switchover(let target):
      guard machine.isPrimary else { return }
      region.switchover = (target, nil, now.advanced(byMilliseconds: 1500))
    case .reopen:
      close(region)
      machine = try open(region)
    case .failover:
      let isHistorySplit: Bool = regions.contains { $0.stored?.isBehind == true }
      if !machine.isPrimary || machine.state?.isBehind == true { try machine.promote(isHistorySplit: isHistorySplit) }
    case .detach: if !machine.isPrimary, canSpare(region) { try machine.found(at: region.name) }
    }
  }
  private func adopt(_ record: GlobalRecord, _ region: SimulatedRegion, _ machine: inout Machine) throws(VolumeError) {
    if let own = machine.state?.record {
      guard record.supersedes(own) else { return }
      if machine.isPrimary, record.term > own.term, region.holder?.role.state != .holding {
        return region.later = record
      }
    } else if record.identity != identity || !record.members.contains(where: { $0.name == region.name }) {
      return
    }
    try machine.adopt(record, wallClock: now.nanoseconds)
    // A Region that is no longer the primary drops its unfinished switchover, which would otherwise resume if it became
    // the primary again. Production never resumes a switchover, because it performs one role change at a time.
    if !machine.isPrimary { region.switchover = nil }
  }
  private func lead(_ region: SimulatedRegion, _ machine: inout Machine) throws(VolumeError) {
    if machine.state?.record.identity == identity {
      // Update the global database's member list, so that it has exactly the Regions that are not detached.
      try machine.change { record in
        record.members.removeAll { member in regions.contains { $0.name == member.name && isDetached($0) } }
        for other in regions where !isDetached(other) && !record.members.contains(where: { $0.name == other.name }) {
          record.members.append(GlobalRecord.Member(name: other.name, address: other.name))
        }
      }
    }
    // In the state `.holding`, the volume is open for replication but no engine runs on it.
    guard region.holder?.role.state == .holding else { return runEngine(region, machine) }
    guard let (target, end, deadline) = region.switchover else { return }
    let lsn = end ?? region.volume.vdl
    region.switchover?.lsn = lsn
    if let position = machine.secondary(target).position, position.lsn >= lsn.value {
      region.switchover = nil
      try machine.handOver(to: target, after: lsn)
    } else if now >= deadline {
      note("\(region.name) abandons the switchover")
      region.switchover = nil
    }
  }

  // MARK: Replication

  private func replicate(_ region: SimulatedRegion, _ machine: inout Machine) throws(VolumeError) {
    var out: [Machine.Outgoing] = []
    for _ in 0..<3 {
      while !machine.isFull, !region.inbox.isEmpty {
        let (sender, packet) = region.inbox.removeFirst()
        switch packet {
        case .record(let record, let position):
          try adopt(record, region, &machine)
          if let own = machine.state?.record, record.identity == own.identity, record.term <= own.term {
            machine.observe(position, of: sender)
          }
        case .reopened: if sender == machine.state?.record.primary { machine.restartSession() }
        case .message(let identity, let position, let bytes):
          guard let message = RegionMessage(bytes) else { return fail("error: a message of \(sender) cannot be read") }
          guard identity == machine.state?.record.identity else { break }
          machine.observe(position, of: sender)
          machine.receive(message, from: sender, now: now, into: &out)
        }
      }
      let isBusy = try machine.step(now: now, into: &out)
      if machine.isFull { fail("no progress: \(region.name) accepts no messages after a step") }
      guard isBusy || !region.inbox.isEmpty else { break }
    }
    for (to, message) in out {
      let bytes = message.encoded
      digest.event(now.nanoseconds, UInt64(bytes[1]), message.session, UInt64(bytes.count))
      count(message, to: to)
      if breaksSessions, case .batch(_, 0, _, _) = message.body, chance.chance(1, in: 2) {
        region.order = region.order ?? .reopen
      }
      story.detail(now, "\(region.name) to \(to): \(String("\(message.body)".prefix(200)))")
      let packet = SimulatedRegion.Packet.message(
        identity: machine.state?.record.identity ?? 0, machine.state?.position, bytes: bytes)
      send(packet, from: region.name, to: to)
      if breaksSessions, case .hello = message.body { send(packet, from: region.name, to: to, after: 3 * Self.tick) }
    }
  }
  private func count(_ message: RegionMessage, to name: String) {
    switch message.body {
    case .batch(_, let number, let compared, let changes):
      if number == 0 { if compared == nil { counts.resumptions += 1 } else { counts.comparisons += 1 } }
      guard compared != nil, !isLoaded, let region = regions.first(where: { $0.name == name }) else { return }
      _ = try? PageChanges.forEach(in: changes, pageSize: pageSize) { entry, _ in
        if case .change = entry { region.pagesSent += 1 }
      }
    case .reset(let needsComparison): if needsComparison { counts.logsLost += 1 }
    case .hello, .digests, .progress, .skipRequest: break
    }
  }

  // MARK: The engine

  private func runEngine(_ region: SimulatedRegion, _ machine: Machine) {
    guard let term = machine.state?.record.term else { return }
    let volume = region.volume
    if chance.chance(1, in: 3) { volume.flushSome() }
    volume.trimLog(kept: logKept, held: logHeld)
    var gate = region.gate.flatMap { $0.term == term ? $0.gate : nil } ?? RecoveryGate()
    defer { region.gate = (gate, term) }
    (gate.bound, gate.plantedBug) = (machine.bound, limits.plantedBug)
    gate.noteReplicated(machine.replicated)
    while let lsn = region.waiters.first, lsn <= volume.vdl {
      guard gate.admit(lsn, now: now) else {
        counts.gateWaits += 1
        break
      }
      noteAcknowledged(region.waiters.removeFirst(), in: term, isBounded: gate.bound != nil)
    }
    for other in regions where machine.secondary(other.name).isWindowFull { counts.fullWindows += 1 }
    guard isLoaded, region.waiters.count < Self.waitersMax, chance.chance(1, in: 4) else { return }
    if let lsn = volume.issueAtRandom() { region.waiters.append(lsn) }
  }
}
