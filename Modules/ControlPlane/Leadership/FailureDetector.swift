import BorealisCore

/// Uses heartbeats to track which hosts are reachable, and remembers the writer assignment with the highest term.
package struct FailureDetector: Sendable {
  /// The time without a heartbeat after which a host counts as unreachable, in nanoseconds.
  package static let silence: UInt64 = 1_200_000_000
  /// The gap between two calls of `tick` above which this process is assumed to have been suspended, in nanoseconds.
  private static let pause: UInt64 = 500_000_000

  private struct Entry: Sendable {
    var state: HostState
    var reportedAt: Instant
    /// The last time at which the host's machine refused a connection to it; nil if a heartbeat has arrived since.
    var endedAt: Instant?
    /// The time since which the host has been continuously reachable and has reported that it reaches a write quorum.
    var steadySince: Instant?
  }
  /// The highest writer assignment that is known.
  package private(set) var appointment: WriterAssignment?
  /// The time at which that assignment became known.
  package private(set) var appointedAt: Instant
  /// The time since which this process has run without being suspended.
  ///
  /// A suspended process receives no heartbeats, so a host's silence is counted from this time at the earliest.
  package private(set) var listeningSince: Instant
  private var tickedAt: Instant
  /// The known hosts, sorted by name.
  private var entries: [Entry] = []
  package var plantedBug: LeadershipBug?

  /// Creates a detector that knows no hosts.
  package init(now: Instant) { (appointedAt, listeningSince, tickedAt) = (now, now, now) }

  /// Records that this process is running; call it at least ten times a second.
  package mutating func tick(now: Instant) {
    if now.nanoseconds(since: tickedAt) > Self.pause { listeningSince = now }
    tickedAt = now
  }
  /// Adopts a writer assignment if it is higher than the known one.
  package mutating func learn(_ other: WriterAssignment?, now: Instant) {
    guard let other, appointment.map({ $0 < other }) ?? true else { return }
    (appointment, appointedAt) = (other, now)
  }
  /// Records a host's heartbeat.
  package mutating func hear(_ state: HostState, now: Instant) {
    learn(state.appointment, now: now)
    let since = entries.first { $0.state.name == state.name && Self.isReachable($0, now) }?.steadySince ?? now
    entries.removeAll { $0.state.name == state.name }
    let place = entries.firstIndex { $0.state.name > state.name } ?? entries.count
    entries.insert(Entry(state: state, reportedAt: now, steadySince: state.reachesQuorum ? since : nil), at: place)
  }
  /// Records that a host's process has terminated, as shown by its machine refusing connections.
  ///
  /// The host counts as unreachable until its next heartbeat. Because the process may restart, `silence(of:now:)`
  /// reports the termination only for `silence` nanoseconds, counted from the tick before this call.
  package mutating func noteEnd(of name: String) {
    for i in entries.indices where entries[i].state.name == name { entries[i].endedAt = tickedAt }
  }
  /// Forgets a host, unless the writer assignment names it.
  package mutating func forget(_ name: String) {
    if name != appointment?.host { entries.removeAll { $0.state.name == name } }
  }

  /// The number of known hosts, including unreachable ones.
  var count: Int { entries.count }
  /// The names of the known hosts that can run the writer, including unreachable ones.
  var candidates: [String] { entries.filter(\.state.isCandidate).map(\.state.name) }
  /// Returns the last reported state of each reachable host, sorted by name.
  package func recentStates(now: Instant) -> [HostState] {
    entries.filter { Self.isReachable($0, now) }.map(\.state)
  }
  private static func isReachable(_ entry: Entry, _ now: Instant) -> Bool {
    entry.endedAt == nil && now.nanoseconds(since: entry.reportedAt) < silence
  }
  /// Returns the nanoseconds for which a host has continuously reached a write quorum while this process was running.
  func steadiness(of name: String, now: Instant) -> UInt64 {
    guard let since = entries.first(where: { $0.state.name == name && Self.isReachable($0, now) })?.steadySince else {
      return 0
    }
    return now.nanoseconds(since: max(since, listeningSince))
  }
  /// Returns the nanoseconds without a heartbeat from a host while this process was running.
  ///
  /// The result is nil if `noteEnd` has recently recorded that the host's process has terminated.
  package func silence(of name: String, now: Instant) -> UInt64? {
    guard let entry = entries.first(where: { $0.state.name == name }) else {
      return now.nanoseconds(since: max(listeningSince, appointedAt))
    }
    if let endedAt = entry.endedAt, now.nanoseconds(since: endedAt) < Self.silence { return nil }
    return now.nanoseconds(since: max(entry.reportedAt, listeningSince))
  }
}

// The decisions that a host derives from its own failure detector.
extension FailureDetector {
  /// The timeout for the *predecessor*, the previously assigned host, to stop its writer in a planned failover, in
  /// nanoseconds.
  private static let handover: UInt64 = 10_000_000_000

  /// Returns whether the named host may start the writer now.
  ///
  /// In a planned failover, the predecessor first finishes its transactions, unless it is unreachable or times out. The
  /// result can become false again if the predecessor becomes reachable, so a host must not stop a running writer
  /// because of this result. A host gives up the writer role only when another host is assigned.
  package func isToWrite(_ name: String, now: Instant) -> Bool {
    guard let appointment, appointment.host == name else { return false }
    guard now.nanoseconds(since: appointedAt) < Self.handover, plantedBug != .skipDrain,
      let former = recentStates(now: now).first(where: { $0.name == appointment.predecessor && $0.name != name })
    else { return true }
    return former.duty == .follows
  }
  /// Returns whether the assigned host is reachable and reports that it reaches a write quorum of storage nodes.
  package func hearsWriter(now: Instant) -> Bool {
    recentStates(now: now).contains { $0.name == appointment?.host && $0.reachesQuorum }
  }
}
