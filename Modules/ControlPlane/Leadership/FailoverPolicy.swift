import BorealisCore

/// Decides when the writer moves to another host; this is the deterministic logic of `borealis controller`.
///
/// Any number of failover controllers can run without electing a leader. Each proposes a writer assignment by
/// compare-and-swap in the cluster store, and only the first proposal succeeds. A failover therefore never has to wait
/// for a lease to expire.
package struct FailoverPolicy: Sendable {
  /// The reason for a new writer assignment.
  package enum Reason: String, Hashable, Sendable {
    case first = "no host was appointed yet"
    case ended = "the writer's process has ended"
    case silent = "nobody hears the writer's host"
    case unreachable = "this control has not heard the writer's host for half a minute"
    case cutOff = "the writer's host reaches no write quorum of storage nodes"
    case failed = "the appointed host has no writer"
    case forgotten = "the store has forgotten the appointment"

    /// The text for events.
    ///
    /// It is separate from the raw value, which cannot be reworded because it is released API and affects the trace
    /// digests of recorded simulator runs.
    package var message: String {
      switch self {
      case .first: "the cluster had no writer yet"
      case .ended: "the writer's process ended"
      case .silent: "the writer's host is unreachable"
      case .unreachable: "the writer's host has been unreachable from this failover controller for 30 s"
      case .cutOff: "the writer's host cannot reach a write quorum of storage nodes"
      case .failed: "the assigned host could not start the writer"
      case .forgotten: "the cluster store lost the writer assignment"
      }
    }
  }
  /// A compare-and-swap of the writer assignment that the caller should attempt.
  package struct Proposal: Hashable, Sendable {
    /// The assignment that the store must currently have.
    package var expected: WriterAssignment?
    /// The new assignment, which is announced to the hosts only after the store has accepted it.
    package var appointment: WriterAssignment
    /// The reason for the new assignment.
    package var reason: Reason
  }
  private static let second: UInt64 = 1_000_000_000
  /// The thresholds for decisions, in nanoseconds.
  ///
  /// `problemTimeout` is how long the assigned host may report a problem. `unreachableMax` is how long it may be
  /// unreachable from this controller while other hosts still reach it. `settling` is how long hosts may take to learn
  /// and report an assignment.
  private static let (problemTimeout, unreachableMax, settling) = (3 * second, 30 * second, 2 * second)

  /// The failure detector, which holds the hosts' reports.
  package var roll: FailureDetector
  /// Whether the controller waits the longest time before it replaces an assigned host that it has never reached.
  ///
  /// The hosts of a service do so, because its leader meanwhile moves the hosts that cannot reach their writer.
  package var yieldsToUnreachedHosts = false
  /// The result of the last read of the store; the outer optional is nil if there was none or it failed.
  private var stored: WriterAssignment??
  /// The assignment whose host reports a problem, and the time from which the problem is counted.
  private var problem: (assignment: WriterAssignment, since: Instant)?
  private var firstReportAt: Instant?
  /// The assignment that `decide` saw last.
  private var watched: WriterAssignment?
  /// Whether the assignment changed to a host that this controller could not reach then and has not reached since.
  private var wasNeverReached = false
  /// The number of recent assignments to hosts that this controller could not reach.
  ///
  /// Each of them quadruples the time that the controller waits before it replaces an assigned host for which
  /// `wasNeverReached` is true. The count is at most 3, and the wait is at most `unreachableMax`.
  private var unreachedAssignments = 0
  /// The number of assignments in a row under which the engine did not start, and the last of them.
  private var engineFailures: (count: Int, last: WriterAssignment?) = (0, nil)

  /// Creates a policy that has no reports and has not read the store.
  package init(now: Instant) { roll = FailureDetector(now: now) }

  /// Records the stored assignment, after a read or a successful compare-and-swap.
  package mutating func read(_ appointment: WriterAssignment?, now: Instant) {
    stored = .some(appointment)
    roll.learn(appointment, now: now)
  }
  /// Records that the store is unreachable or has rejected a swap, which suspends proposals until the next `read`.
  package mutating func loseStore() { stored = nil }

  /// Returns the assignment to propose now, if any; call it at least ten times a second.
  package mutating func decide(now: Instant) -> Proposal? {
    roll.tick(now: now)
    let hosts = roll.recentStates(now: now)
    if !hosts.isEmpty, firstReportAt == nil { firstReportAt = now }
    let reason = reasonToMove(hosts, now)
    guard let stored else { return nil }
    let current = roll.appointment
    guard let reason, let next = successor(among: hosts, reason) else {
      // The writer stays where it is. If the store has lost the latest known assignment, propose to store it again.
      guard let current, current != stored, roll.plantedBug != .leaveForgotten else { return nil }
      return Proposal(expected: stored, appointment: current, reason: .forgotten)
    }
    return Proposal(
      expected: stored, appointment: WriterAssignment(term: (current?.term ?? 0) &+ 1, host: next), reason: reason)
  }

  private mutating func reasonToMove(_ hosts: [HostState], _ now: Instant) -> Reason? {
    guard let current = roll.appointment else {
      // Wait for reports first, because the hosts may know an assignment that the store has lost.
      return firstReportAt.map { now.nanoseconds(since: $0) >= Self.settling } == true ? .first : nil
    }
    let writer = hosts.first { $0.name == current.host }
    watch(current, isReachable: writer != nil, now)
    guard let writer else {
      problem = nil
      return reasonToMove(fromSilent: current, hosts, now)
    }
    if writer.appointment == current, writer.duty == .writes { engineFailures = (0, nil) }
    let engineFailed = writer.appointment == current && writer.duty == .failed && writer.engineFailed == true
    if engineFailed, engineFailures.last != current { engineFailures = (engineFailures.count + 1, current) }
    // A host that can send but not receive never learns that it is assigned the writer.
    let lacksAssignment = writer.appointment != current
    let hasFailed = writer.duty == .failed && roll.plantedBug != .ignoreFailure
    guard
      lacksAssignment ? roll.plantedBug != .waitForDeafHost : !writer.reachesQuorum || hasFailed || !writer.isCandidate
    else {
      problem = nil
      return nil
    }
    // The timeout does not run while no host has a write quorum. When the storage nodes return, another host may reach
    // them slightly before the assigned one, which must not cause a failover.
    let allLackQuorum = !writer.reachesQuorum && !hosts.contains { $0.isCandidate && $0.reachesQuorum }
    // No host can open the volume without the store, so the timeout starts only when the store is reachable again.
    // A host that also lacks a write quorum has a problem of its own, so its timeout keeps running.
    let lacksStore = writer.reachesQuorum && stored == nil
    if problem?.assignment != current || allLackQuorum || lacksStore { problem = (current, now) }
    // If the engine fails on every host, moving the writer does not help. The timeout therefore quadruples each time
    // that all hosts have been tried, from 3 s up to 48 s.
    let rounds =
      engineFailed && writer.reachesQuorum ? engineFailures.count / max(1, hosts.count(where: \.isCandidate)) : 0
    let timeout = Self.problemTimeout << (2 * min(rounds, 2))
    guard let problem, now.nanoseconds(since: max(problem.since, roll.listeningSince)) >= timeout else { return nil }
    return writer.reachesQuorum ? .failed : .cutOff
  }

  /// Counts the assignments to unreachable hosts, and resets the count once an assignment has lasted for a minute.
  private mutating func watch(_ current: WriterAssignment, isReachable: Bool, _ now: Instant) {
    if current != watched {
      wasNeverReached =
        !isReachable && watched != nil && now.nanoseconds(since: roll.listeningSince) >= FailureDetector.silence
      if wasNeverReached { unreachedAssignments = yieldsToUnreachedHosts ? 3 : min(unreachedAssignments + 1, 3) }
      watched = current
    }
    if isReachable { wasNeverReached = false }
    if now.nanoseconds(since: roll.appointedAt) >= 2 * Self.unreachableMax { unreachedAssignments = 0 }
  }

  /// Decides whether to replace an unreachable assigned host, given that this controller may be the partitioned one.
  ///
  /// A *witness* is a reachable host that knows the current assignment and reaches a write quorum.
  private func reasonToMove(fromSilent current: WriterAssignment, _ hosts: [HostState], _ now: Instant) -> Reason? {
    guard let silence = roll.silence(of: current.host, now: now) else { return .ended }
    let age = now.nanoseconds(since: roll.appointedAt)
    // After a partition ends, hosts reconnect at slightly different times. Missing heartbeats therefore count only for
    // the time in which a witness was continuously available.
    let witnessed = hosts.filter { $0.appointment == current && $0.reachesQuorum }.map {
      roll.plantedBug == .trustNewcomers ? .max : roll.steadiness(of: $0.name, now: now)
    }
    let confirmedSilence = min(silence, age, witnessed.max() ?? 0)
    if confirmedSilence >= FailureDetector.silence + Self.unreachableMax { return .unreachable }
    let isReachable = hosts.contains { $0.appointment == current ? $0.hearsWriter : age < Self.settling }
    guard !isReachable || roll.plantedBug == .ignoreWitnesses else { return nil }
    // If this controller has never reached the assigned host, the assignment was made by another controller, which does
    // reach that host. Without a back-off, two controllers that reach different hosts would move the writer back and
    // forth every second.
    let backOff = wasNeverReached && roll.plantedBug != .neverBackOff ? 2 * unreachedAssignments : 0
    // If this controller reaches no majority of the hosts, it and its witnesses may be the partitioned side. A witness
    // on that side reports the writer as unreachable slightly before it reports that it has lost its write quorum. The
    // margin allows time for the second report, after which that host no longer counts as a witness.
    let margin = 2 * hosts.count > roll.count ? 0 : FailureDetector.silence / 2
    return confirmedSilence >= min((FailureDetector.silence << backOff) + margin, Self.unreachableMax) ? .silent : nil
  }

  /// Chooses the eligible host with the lowest promotion tier, and rotates by name among equal ones.
  ///
  /// Tiers are ignored if the reason is `.failed`, so that every host gets a turn. The current host is chosen only if
  /// there is no other.
  private func successor(among hosts: [HostState], _ reason: Reason) -> String? {
    let current = roll.appointment?.host ?? ""
    func rank(_ host: HostState) -> (Int, Int, Int, String) {
      (host.name == current ? 1 : 0, reason == .failed ? 0 : host.tier, host.name > current ? 0 : 1, host.name)
    }
    return hosts.filter { $0.isCandidate && $0.reachesQuorum }.min { rank($0) < rank($1) }?.name
  }
}
