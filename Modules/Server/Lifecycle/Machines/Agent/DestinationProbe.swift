/// Turns the results of a machine's periodic accesses to a backup destination into the state that it reports.
struct DestinationProbe: Sendable {
  /// The time after which a destination that does not answer counts as failed.
  private static let timeout: Duration = .seconds(15)
  /// It exceeds the time that another machine needs to notice the beginning or the end of an outage.
  private static let steadyTime: Duration = .seconds(30)
  /// The age at which a result no longer counts as steady, because a machine with little CPU time repeats it too late.
  ///
  /// Even in the oldest report that the leader uses, a steady result is thus newer than another machine's last change.
  private static let expiry: Duration = steadyTime - FleetView.hostTimeout

  private var found: MachineFacts.Destination
  /// When `found.isUsable` last changed.
  private var since: ContinuousClock.Instant
  /// When `found` was last confirmed.
  private var confirmed: ContinuousClock.Instant
  /// When the access began that is in progress.
  private var began: ContinuousClock.Instant?
  /// The number of consecutive accesses that have failed.
  private var failures: Int = 0

  init(location: String, at now: ContinuousClock.Instant) {
    (found, since, confirmed) = (MachineFacts.Destination(location: location), now, now)
  }

  mutating func begin(at now: ContinuousClock.Instant) { began = now }

  mutating func end(with result: MachineFacts.Destination, at now: ContinuousClock.Instant) {
    let (start, hasHung): (ContinuousClock.Instant, Bool) = (began ?? now, hangs(at: now))
    (began, failures) = (nil, result.failure == nil ? 0 : failures + 1)
    // A single failed request is repeated before it is reported.
    guard failures != 1 || hasHung else { return }
    if hasHung, found.isUsable { since = start + Self.timeout }
    if result.isUsable != (found.isUsable && !hasHung) { since = now }
    // An answer can describe any moment of the access, but a request that fails has kept failing until its end.
    (found, confirmed) = (result, result.failure == nil ? start : now)
  }

  func report(at now: ContinuousClock.Instant) -> MachineFacts.Destination {
    var report: MachineFacts.Destination = found
    var changed: ContinuousClock.Instant = since
    if let began, hangs(at: now), found.isUsable {
      (report.failure, changed) = ("it does not answer", began + Self.timeout)
    }
    report.isSteady = now - changed >= Self.steadyTime && (hangs(at: now) || now - confirmed < Self.expiry)
    return report
  }

  private func hangs(at now: ContinuousClock.Instant) -> Bool { began.map { now - $0 >= Self.timeout } ?? false }
}
