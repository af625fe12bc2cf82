public import BorealisCore

/// The hosts that somebody has heard, and the highest appointment that anybody has named.
public struct FailureDetector: Sendable {
  /// After so many nanoseconds without a word a host counts as silent.
  public static let silence: UInt64 = 1_200_000_000
  /// A gap of so many nanoseconds between two ticks means that the listener itself did not run.
  private static let pause: UInt64 = 500_000_000

  private struct Entry: Sendable {
    var state: HostState
    var heardAt: Instant
    /// When its machine last said that its process is gone; nil where it has spoken since.
    var endedAt: Instant?
    /// Since when it has been heard without a gap, and has always said that it reaches a quorum.
    var steadySince: Instant?
  }
  /// The highest appointment so far.
  public private(set) var appointment: WriterAssignment?
  /// Since when that is known.
  public private(set) var appointedAt: Instant
  /// Since when the listener has run without a pause.
  public private(set) var listeningSince: Instant
  private var tickedAt: Instant
  /// By name.
  private var entries: [Entry] = []
  package var plantedBug: LeadershipBug?

  /// Knows nobody yet.
  public init(now: Instant) { (appointedAt, listeningSince, tickedAt) = (now, now, now) }

  /// Notes that the listener runs; called at least ten times a second.
  public mutating func tick(now: Instant) {
    if now.nanoseconds(since: tickedAt) > Self.pause { listeningSince = now }
    tickedAt = now
  }
  /// Takes an appointment in, where it is higher than the one that is known.
  public mutating func learn(_ other: WriterAssignment?, now: Instant) {
    guard let other, appointment.map({ $0 < other }) ?? true else { return }
    (appointment, appointedAt) = (other, now)
  }
  /// Takes in what a host says.
  public mutating func hear(_ state: HostState, now: Instant) {
    learn(state.appointment, now: now)
    let since = entries.first { $0.state.name == state.name && Self.isHeard($0, now) }?.steadySince ?? now
    entries.removeAll { $0.state.name == state.name }
    let place = entries.firstIndex { $0.state.name > state.name } ?? entries.count
    entries.insert(Entry(state: state, heardAt: now, steadySince: state.reachesQuorum ? since : nil), at: place)
  }
  /// Notes that a host's machine says that its process is gone.
  ///
  /// That counts from the last tick, and for as long as `silence`: the process may be back by then.
  public mutating func noteEnd(of name: String) {
    for i in entries.indices where entries[i].state.name == name { entries[i].endedAt = tickedAt }
  }
  /// Forgets a host that is not appointed.
  public mutating func forget(_ name: String) {
    if name != appointment?.host { entries.removeAll { $0.state.name == name } }
  }

  /// How many hosts it knows, silent ones too.
  var count: Int { entries.count }
  /// The names of the known hosts that can run the writer, including unreachable ones.
  var candidates: [String] { entries.filter(\.state.isCandidate).map(\.state.name) }
  /// What the hosts that are not silent have said last, by name.
  public func heard(now: Instant) -> [HostState] {
    entries.filter { Self.isHeard($0, now) }.map(\.state)
  }
  private static func isHeard(_ entry: Entry, _ now: Instant) -> Bool {
    entry.endedAt == nil && now.nanoseconds(since: entry.heardAt) < silence
  }
  /// For how many nanoseconds a host has been heard to reach a quorum, without a gap and while the listener ran.
  func steadiness(of name: String, now: Instant) -> UInt64 {
    guard let since = entries.first(where: { $0.state.name == name && Self.isHeard($0, now) })?.steadySince else {
      return 0
    }
    return now.nanoseconds(since: max(since, listeningSince))
  }
  /// For how many nanoseconds a host has said nothing while the listener ran; nil where it has just ended.
  public func silence(of name: String, now: Instant) -> UInt64? {
    guard let entry = entries.first(where: { $0.state.name == name }) else {
      return now.nanoseconds(since: max(listeningSince, appointedAt))
    }
    if let endedAt = entry.endedAt, now.nanoseconds(since: endedAt) < Self.silence { return nil }
    return now.nanoseconds(since: max(entry.heardAt, listeningSince))
  }
}

// What a host makes of its roll.
extension FailureDetector {
  /// How long a host that hands the role over may take for that, in nanoseconds.
  private static let handover: UInt64 = 10_000_000_000

  /// Whether the host of that name is to run the writer now.
  ///
  /// It lets a predecessor end its transactions first, unless that is silent or takes too long. The answer can turn
  /// false again when a silent predecessor is heard: a host closes its writer only where another host is appointed.
  public func isToWrite(_ name: String, now: Instant) -> Bool {
    guard let appointment, appointment.host == name else { return false }
    guard now.nanoseconds(since: appointedAt) < Self.handover, plantedBug != .skipDrain,
      let former = heard(now: now).first(where: { $0.name == appointment.predecessor && $0.name != name })
    else { return true }
    return former.duty == .follows
  }
  /// Whether the appointed host has lately said that it reaches a quorum.
  public func hearsWriter(now: Instant) -> Bool {
    heard(now: now).contains { $0.name == appointment?.host && $0.reachesQuorum }
  }
}

/// The former name of `FailureDetector`.
@available(*, deprecated, renamed: "FailureDetector")
public typealias HostRoll = FailureDetector
