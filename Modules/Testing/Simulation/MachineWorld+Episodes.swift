import BorealisCore
import BorealisLeadership

/// One fault scenario applied to a stable cluster, and the conditions that must hold until it is stable again.
struct Episode {
  /// The scenarios.
  ///
  /// `start` is the cluster's startup, `storm` is a series of random faults, `handover` is a planned failover, and
  /// *control* means a failover controller. `start` and `storm` must stay first, because `beginEpisode` drops the first
  /// two cases to choose among the others.
  enum Kind: String, CaseIterable, CustomStringConvertible {
    case start, storm
    case writerMachineLost, writerKilled, writerPaused, writerCutOff, writerWithoutNodes
    case otherMachineLost, otherMachineCutOff, controlCutOff, controlPaused
    case storeFault = "storeTrouble"
    case handover
    case targetReceivesNothing = "deafHeir"
    case targetWithoutStore = "heirWithoutStore"
    case hostsSplit

    /// The name in the trace, which is also hashed into the trace digest.
    var description: String { rawValue }
  }
  var kind: Kind
  var began: Instant
  /// The writer at the beginning.
  var writer: SimulatedWriter?
  /// The highest allowed total of writer assignments (`MachineWorld.moves`), and when that limit expires.
  ///
  /// If `until` is nil, the limit applies to the whole episode.
  var limit: (moves: Int, until: Instant?)?
  /// Whether `writer` has to keep its volume open for as long as `limit` applies.
  var keepsWriter = false
  /// The time within which a new writer must accept connections, in milliseconds, or nil if none is awaited.
  var replacement: UInt64?
  /// The time at which the last fault ended.
  var healedAt: Instant?
  /// The current stable period, in which one writer runs under an assignment that every host knows.
  var rest: (since: Instant, assignment: WriterAssignment, writer: PeerID)?
}

// Schedules the episodes and checks failover behavior. The volume's checkers verify the acknowledged commits.
extension MachineWorld {
  /// The milliseconds allowed for stabilizing after the last fault, and the stable time required between episodes.
  private static let (settling, resting): (UInt64, UInt64) = (10_000, 3500)

  /// The time within which a host that is cut off has to stop answering reads as the writer, in milliseconds.
  private static let fencing: UInt64 = 5000

  private func beginEpisode(_ writer: SimulatedMachine) {
    let drawn = Episode.Kind.allCases.dropFirst(2) + [.writerMachineLost, .storeFault]
    let kind = chance.chance(1, in: 3) ? .storm : Array(drawn)[chance.index(drawn.count)]
    let others = machines.filter { $0 !== writer }
    let other = others[chance.index(others.count)]
    episode = Episode(kind: kind, began: now, writer: writer.host?.writer)
    note("episode: \(kind)")
    switch kind {
    case .start: break
    case .storm:
      let time = chance.within(2000...10_000)
      fault("any fault may strike", for: time)
      for _ in 0..<chance.within(3...14) { after(chance.below(time)) { self.injectFault() } }
    case .writerMachineLost: lose(writer, for: expectReplacement(within: 3000))
    case .writerKilled: killHost(on: writer, for: expectReplacement(within: 3000))
    case .writerPaused: pause(writer.host, "the writer's host", for: expectReplacement(within: 3000))
    case .writerCutOff:
      let time = expectReplacement(within: 3000) + chance.below(2) * 3000
      cut(peers(of: writer), oneWay: chance.chance(1, in: 2), "\(writer.name) is cut off", for: time)
    case .writerWithoutNodes:
      let time = expectReplacement(within: 6500)
      if chance.chance(1, in: 2) { dropIncoming(writer, for: time) } else { cutFromNodes(writer, for: time) }
    case .otherMachineLost: lose(other, for: expectNoMove())
    case .otherMachineCutOff:
      let side = peers(of: other)
      let rest = peers(beside: side + (chance.chance(1, in: 2) ? [Self.storePeer] : []))
      cut(side, from: rest, "\(other.name) is cut off", for: expectNoMove())
    case .controlCutOff: cutControl(of: machines[chance.index(machines.count)], writer: writer)
    case .controlPaused: pause(other.control, "the control of \(other.name)", for: expectNoMove())
    case .storeFault: injectOnlyStoreFault()
    case .handover, .targetReceivesNothing, .targetWithoutStore: beginHandover(from: writer, to: other)
    case .hostsSplit:
      // Both sides reach the nodes and the store, and each considers the other failed.
      let rest = machines.filter { $0 !== other }.flatMap { [$0.hostPeer, $0.controlPeer] }
      cut([other.hostPeer, other.controlPeer], from: rest, "\(other.name) hears no other host", for: 15_000)
      episode.limit = (moves + 4, nil)
    }
  }

  /// Requires a new writer within `bound` milliseconds, and returns the duration for the fault.
  private func expectReplacement(within bound: UInt64, moves allowed: Int = 1) -> UInt64 {
    (episode.replacement, episode.limit) = (bound, (moves + allowed, nil))
    return bound + chance.within(100...1000)
  }
  /// Requires the writer to stay unchanged, and returns the duration for the fault.
  private func expectNoMove() -> UInt64 {
    (episode.keepsWriter, episode.limit) = (true, (moves, nil))
    return chance.within(2000...6000)
  }

  private func cutControl(of machine: SimulatedMachine, writer: SimulatedMachine) {
    let short = expectNoMove()
    let time = chance.chance(1, in: 2) ? 33_000 : short
    let isFromAll = chance.chance(1, in: 2)
    // A failover controller that still reaches the other hosts may reassign the writer after 30 s without contact with
    // the writer's host. A controller that reaches no host must never do so.
    if !isFromAll { episode.limit = (moves, now.advanced(byMilliseconds: 30_000)) }
    cut(
      [machine.controlPeer], from: isFromAll ? machines.map(\.hostPeer) : [writer.hostPeer],
      "the control of \(machine.name) is cut off from \(isFromAll ? "all hosts" : "the writer")", for: time)
  }

  /// Injects a fault of the cluster store, and checks that commits are acknowledged while the fault lasts.
  ///
  /// Commits that begin in the fault's last 1.5 s are not checked, so that every checked commit has that long to
  /// finish.
  private func injectOnlyStoreFault() {
    let time = expectNoMove() + 2000
    let first = simulation.oracle.transactions.count
    injectStoreFault(for: time)
    after(time - 1500) { [self] in
      let taken = first..<simulation.oracle.transactions.count
      after(1499) { [self] in
        let waiting = episode.writer?.waiters.contains { taken.contains($0.transaction) } ?? true
        simulation.verdicts.require(!waiting, .i15, "commits are blocked although only the metadata store has a fault")
      }
    }
  }

  private func beginHandover(from writer: SimulatedMachine, to target: SimulatedMachine) {
    guard let host = writer.host else { return }
    handOver(from: host, to: target)
    switch episode.kind {
    case .targetReceivesNothing: dropIncoming(target, for: expectReplacement(within: 6000, moves: 2))
    case .targetWithoutStore:
      let time = expectReplacement(within: 8000, moves: 2)
      cut([target.hostPeer], from: [Self.storePeer], "\(target.name) is cut off from the store", for: time)
    default: _ = expectReplacement(within: 3000)
    }
  }

  /// Checks the episode's conditions every 20 ms, and begins the next episode once the cluster is stable.
  func watch() {
    after(20) { self.watch() }
    checkEpisode()
    for host in hosts { checkReads(on: host, tolerating: Self.fencing) }
    guard openFaults == 0 else { return }
    let healedAt = episode.healedAt ?? now
    episode.healedAt = healedAt
    let writer = stableWriter
    if let rest = episode.rest, let writer, rest.assignment == stored, rest.writer == writer.host?.writer?.peer {
      guard !isOver, now >= rest.since.advanced(byMilliseconds: Self.resting), episode.replacement == nil else {
        return
      }
      episodesLeft -= 1
      if episodesLeft < 0 { isOver = true } else { beginEpisode(writer) }
    } else if now > healedAt.advanced(byMilliseconds: Self.settling) {
      let states = hosts.map { "\($0.state.name) \($0.state.duty) in term \($0.state.appointment?.term ?? 0)" }
      report("no convergence: the metadata store has term \(stored?.term ?? 0); \(states.joined(separator: ", "))")
    } else if let stored, let peer = writer?.host?.writer?.peer {
      episode.rest = (now, stored, peer)
    } else {
      episode.rest = nil
    }
  }

  /// The machine of the only writer, provided that all hosts are running and know the stored writer assignment.
  private var stableWriter: SimulatedMachine? {
    guard simulation.writers.count == 1, let stored else { return nil }
    let agree = machines.allSatisfy { machine in
      machine.host?.state.appointment == stored
        && machine.host?.state.duty == (machine.name == stored.host ? .writes : .follows)
    }
    return agree ? machines.first { $0.name == stored.host } : nil
  }

  private func checkEpisode() {
    guard let former = episode.writer else { return }
    if let limit = episode.limit, limit.until.map({ now < $0 }) ?? true {
      if moves > limit.moves { report("unnecessary failover: term \(stored?.term ?? 0) was not needed") }
      if episode.keepsWriter, !former.isOpen { report("unnecessary shutdown: the writer has stopped") }
    }
    if episode.kind == .handover, former.isFenced { report("no drain: the writer is fenced during a planned failover") }
    guard let bound = episode.replacement else { return }
    if hosts.contains(where: { $0.state.duty == .writes && $0.writer.map { $0.isOpen && $0 !== former } == true }) {
      if episode.kind == .writerMachineLost { failovers.append(now.nanoseconds(since: episode.began)) }
      episode.replacement = nil
    } else if now >= episode.began.advanced(byMilliseconds: bound) {
      report("no failover: no other host writes after \(bound) ms")
    }
  }

  /// Returns the time at which the first successor of `writer` opened the volume, or nil if none has.
  func successor(of writer: SimulatedWriter) -> Instant? { openings.first { $0.epoch > writer.epoch }?.at }
  /// Checks that a host does not answer reads as the writer for longer than `milliseconds` after it was replaced.
  ///
  /// In a `writerCutOff` episode, that time counts from the beginning of the partition instead.
  func checkReads(on host: SimulatedHost, tolerating milliseconds: UInt64) {
    guard let writer = host.writer, host.hasOpened, !writer.isDead, now >= host.stoppedUntil,
      now < host.lease.servesUntil, let replacedAt = successor(of: writer)
    else { return }
    let since = episode.kind == .writerCutOff ? min(episode.began, replacedAt) : replacedAt
    guard now >= since.advanced(byMilliseconds: milliseconds) else { return }
    report(
      "stale read: \(host.state.name) answers as the writer \(now.nanoseconds(since: replacedAt) / 1_000_000) ms after it was replaced"
    )
  }

  private func report(_ text: String) { simulation.verdicts.report(.liveness, "\(text) (\(episode.kind))") }
}
