public import BorealisCore

/// Decides when the writer moves to another host; the pure logic of `borealis control`.
///
/// Any number of them may run, and none leads: each proposes by a compare-and-swap of the appointment in the cluster's
/// store, which lets the first one through. So no lease has to end before a lost machine is replaced.
public struct FailoverPolicy: Sendable {
  /// Why a host is appointed.
  public enum Reason: String, Hashable, Sendable {
    case first = "no host was appointed yet"
    case ended = "the writer's process has ended"
    case silent = "nobody hears the writer's host"
    case unreachable = "this control has not heard the writer's host for half a minute"
    case cutOff = "the writer's host reaches no write quorum of storage nodes"
    case failed = "the appointed host has no writer"
    case forgotten = "the store has forgotten the appointment"

    /// The text for events.
    ///
    /// The raw values are part of the simulator's digests, and so cannot change.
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
  /// A compare-and-swap that is to be tried.
  public struct Proposal: Hashable, Sendable {
    /// What the store has to have.
    public var expected: WriterAssignment?
    /// What it gets; hosts are told once the store has taken it.
    public var appointment: WriterAssignment
    /// Why.
    public var reason: Reason
  }
  private static let second: UInt64 = 1_000_000_000
  /// How long a trouble has to last, in nanoseconds, and how long hosts have to tell of an appointment that they know.
  private static let (troubleMax, unreachableMax, settling) = (3 * second, 30 * second, 2 * second)

  /// What it has heard.
  public var roll: FailureDetector
  /// What the store had when it was read last; the outer nil: it was not read, or did not answer.
  private var stored: WriterAssignment??
  /// The appointed host has told of trouble since then.
  private var trouble: (appointment: WriterAssignment, since: Instant)?
  private var firstHeardAt: Instant?
  /// The appointment that `decide` saw last.
  private var watched: WriterAssignment?
  /// Whether its host was silent here when it was appointed, and has been ever since.
  private var isStranger = false
  /// How many such hosts were appointed lately; each makes this control wait four times as long.
  private var strangers = 0
  /// The number of assignments in a row under which the engine did not start, and the last of them.
  private var engineFailures: (count: Int, last: WriterAssignment?) = (0, nil)

  /// Knows nothing yet.
  public init(now: Instant) { roll = FailureDetector(now: now) }

  /// Takes in what the store has, after a read or a swap.
  public mutating func read(_ appointment: WriterAssignment?, now: Instant) {
    stored = .some(appointment)
    roll.learn(appointment, now: now)
  }
  /// Notes that the store does not answer, or has refused a swap: nothing is proposed before the next `read`.
  public mutating func loseStore() { stored = nil }

  /// What is to be tried now; called at least ten times a second.
  public mutating func decide(now: Instant) -> Proposal? {
    roll.tick(now: now)
    let hosts = roll.heard(now: now)
    if !hosts.isEmpty, firstHeardAt == nil { firstHeardAt = now }
    let reason = reasonToMove(hosts, now)
    guard let stored else { return nil }
    let current = roll.appointment
    guard let reason, let next = successor(among: hosts, reason) else {
      guard let current, current != stored, roll.plantedBug != .leaveForgotten else { return nil }
      return Proposal(expected: stored, appointment: current, reason: .forgotten)
    }
    return Proposal(
      expected: stored, appointment: WriterAssignment(term: (current?.term ?? 0) &+ 1, host: next), reason: reason)
  }

  private mutating func reasonToMove(_ hosts: [HostState], _ now: Instant) -> Reason? {
    guard let current = roll.appointment else {
      // Hosts may know of one that the store has forgotten.
      return firstHeardAt.map { now.nanoseconds(since: $0) >= Self.settling } == true ? .first : nil
    }
    let writer = hosts.first { $0.name == current.host }
    watch(current, isHeard: writer != nil, now)
    guard let writer else {
      trouble = nil
      return reasonToMove(fromSilent: current, hosts, now)
    }
    if writer.appointment == current, writer.duty == .writes { engineFailures = (0, nil) }
    let engineFailed = writer.appointment == current && writer.duty == .failed && writer.engineFailed == true
    if engineFailed, engineFailures.last != current { engineFailures = (engineFailures.count + 1, current) }
    // A host that speaks and hears nothing never learns that it is appointed.
    let isDeaf = writer.appointment != current
    let hasFailed = writer.duty == .failed && roll.plantedBug != .ignoreFailure
    guard isDeaf ? roll.plantedBug != .waitForDeafHost : !writer.reachesQuorum || hasFailed || !writer.isCandidate
    else {
      trouble = nil
      return nil
    }
    // Nodes that come back are heard by one host a moment before the other: that must not count as a difference.
    let isAlone = !writer.reachesQuorum && !hosts.contains { $0.isCandidate && $0.reachesQuorum }
    // No host can open the volume without the store, so the appointed one gets its time once the store is back.
    let lacksStore = writer.reachesQuorum && stored == nil
    if trouble?.appointment != current || isAlone || lacksStore { trouble = (current, now) }
    // Once the engine has failed on every host, each further round takes four times as long, up to 48 s for a host.
    let rounds =
      engineFailed && writer.reachesQuorum ? engineFailures.count / max(1, hosts.count(where: \.isCandidate)) : 0
    let patience = Self.troubleMax << (2 * min(rounds, 2))
    guard let trouble, now.nanoseconds(since: max(trouble.since, roll.listeningSince)) >= patience else { return nil }
    return writer.reachesQuorum ? .failed : .cutOff
  }

  /// Counts the appointments of hosts that this control does not hear, until one appointment has lasted.
  private mutating func watch(_ current: WriterAssignment, isHeard: Bool, _ now: Instant) {
    if current != watched {
      isStranger = !isHeard && watched != nil && now.nanoseconds(since: roll.listeningSince) >= FailureDetector.silence
      if isStranger { strangers = min(strangers + 1, 3) }
      watched = current
    }
    if isHeard { isStranger = false }
    if now.nanoseconds(since: roll.appointedAt) >= 2 * Self.unreachableMax { strangers = 0 }
  }

  /// Judges an appointed host that this control does not hear; the control may be the one that is cut off.
  private func reasonToMove(fromSilent current: WriterAssignment, _ hosts: [HostState], _ now: Instant) -> Reason? {
    guard let silence = roll.silence(of: current.host, now: now) else { return .ended }
    let age = now.nanoseconds(since: roll.appointedAt)
    // A network that comes back brings one host a moment before the other. So silence counts only for the time in
    // which a witness was heard, and reached the nodes.
    let witnessed = hosts.filter { $0.appointment == current && $0.reachesQuorum }.map {
      roll.plantedBug == .trustNewcomers ? .max : roll.steadiness(of: $0.name, now: now)
    }
    let doubt = min(silence, age, witnessed.max() ?? 0)
    if doubt >= FailureDetector.silence + Self.unreachableMax { return .unreachable }
    let isHeard = hosts.contains { $0.appointment == current ? $0.hearsWriter : age < Self.settling }
    guard !isHeard || roll.plantedBug == .ignoreWitnesses else { return nil }
    // Whoever has appointed a stranger hears it. Two such controls would take the writer from each other every second.
    let backOff = isStranger && roll.plantedBug != .neverBackOff ? 2 * strangers : 0
    // A witness that is cut off itself misses the writer a moment before it misses the nodes, so a minority waits.
    let margin = 2 * hosts.count > roll.count ? 0 : FailureDetector.silence / 2
    return doubt >= min((FailureDetector.silence << backOff) + margin, Self.unreachableMax) ? .silent : nil
  }

  /// The best tier first, and within that the hosts in turn; one that has failed only where there is no other.
  private func successor(among hosts: [HostState], _ reason: Reason) -> String? {
    let current = roll.appointment?.host ?? ""
    func rank(_ host: HostState) -> (Int, Int, Int, String) {
      (host.name == current ? 1 : 0, reason == .failed ? 0 : host.tier, host.name > current ? 0 : 1, host.name)
    }
    return hosts.filter { $0.isCandidate && $0.reachesQuorum }.min { rank($0) < rank($1) }?.name
  }
}

/// The former name of `FailoverPolicy`.
@available(*, deprecated, renamed: "FailoverPolicy")
public typealias Arbiter = FailoverPolicy
