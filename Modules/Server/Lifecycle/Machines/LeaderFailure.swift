import BorealisSystem

/// Passes the reason for which a leader process has ended to its agent, whose reports then include it.
final class LeaderFailure: Sendable {
  private struct State: Sendable {
    var last: (reason: String, time: ContinuousClock.Instant)?
    /// Whether the failure of the last leader process has been noted.
    var isNoted: Bool = false
  }
  /// The error of a process that has lost the race for the lease, which is not a failure.
  static let lostRace: String = "another machine has become the leader"
  /// The time for which a reason is reported, which is longer than the intervals between attempts to lead.
  private static let lifetime: Duration = .seconds(120)

  private let path: String
  private let state: Guarded<State> = Guarded(State())

  init(in directory: String) { path = directory + "/leader.error" }

  /// Called by the leader before it exits; blocks.
  func record(_ error: any Error) {
    // The agent reports a disk that cannot be written itself.
    try? platform.writing { try Files.write("\(error)", to: path, mode: 0o600) }
  }

  /// Looks for a new failure; `process` is the last leader that the agent has started; blocks.
  func observe(_ process: (any LeaderProcess)?) {
    // The ending is read first, because a process records its error before it exits.
    let ending: String? = process?.abnormalEnding
    let recorded: String? = Files.text(of: path)
    if recorded != nil { unlink(path) }
    state.withLock { state in
      let crash: String? = ending.map { "its process \($0); the output of `borealis serve` there has the details" }
      guard let reason = recorded ?? (state.isNoted ? nil : crash) else { return }
      state.isNoted = true
      if reason != Self.lostRace { state.last = (String(reason.prefix(1000)), platform.now) }
    }
  }
  func noteStart() { state.withLock { $0.isNoted = false } }
  /// Forgets the failure, because a leader works.
  func clear() { state.withLock { $0.last = nil } }

  var reason: String? {
    state.withLock { $0.last }.flatMap { platform.now - $0.time < Self.lifetime ? $0.reason : nil }
  }
}
