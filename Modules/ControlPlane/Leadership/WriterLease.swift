import BorealisCore

/// Decides whether a host may still route clients to the writer that it knows.
///
/// The volume epoch keeps a replaced writer from committing, but not from answering reads from its cache. So a host
/// needs recent evidence that its writer has not been replaced. For the *assigned host*, which the writer assignment
/// names, each of these is sufficient:
///
/// - The cluster store still has the host's assignment. A new writer is assigned there before it starts.
/// - The storage nodes of a write quorum have not promised an epoch above the writer's. A new writer needs a write
///   quorum at a higher epoch, which would include at least one of those nodes.
/// - The lease has not expired, other hosts could run the writer, and all of them report the same assignment.
///
/// For a host that is not assigned the writer, the evidence is a recent report from the assigned host that it runs the
/// writer or reaches a write quorum of storage nodes. Failover never waits for a lease, and no commit depends on one.
package struct WriterLease: Sendable {
  /// The time without evidence after which the host is cut off, in nanoseconds.
  package static let duration: UInt64 = 4_000_000_000
  /// The longest gap between two calls of `tick` that is ignored, in nanoseconds.
  ///
  /// After a longer gap, the process counts as having been suspended, possibly for long enough to cause a failover.
  package static let pauseMax: UInt64 = 1_000_000_000
  /// The age that is assumed for evidence from reports, in nanoseconds.
  ///
  /// A report is used for up to `FailureDetector.silence` after it arrives, and may have been queued before that.
  private static let reportAge = FailureDetector.silence + 300_000_000

  /// Whether the host has run for `duration` without evidence.
  package private(set) var isExpired = false
  /// The time until which a writer on this host may start statements.
  ///
  /// Callers compare it with the clock for each statement, so that the limit applies even if the process was suspended
  /// and `tick` has not run since. After a suspension, statements wait until the host has new evidence. The suspension
  /// itself does not set `isExpired`, because `duration` is counted again from its end.
  package private(set) var servesUntil = Instant.zero
  private let host: String
  private var confirmedAt: Instant
  private var resumedAt: Instant
  private var tickedAt: Instant

  package init(host: String, now: Instant) { (self.host, confirmedAt, resumedAt, tickedAt) = (host, now, now, now) }

  /// Whether statements must wait because the process has had no new evidence since it was last suspended.
  ///
  /// A read of the cluster store is the quickest way to get that evidence.
  package var awaitsEvidence: Bool { confirmedAt < resumedAt }

  /// Records the result of a read of the cluster store that started at `start`.
  package mutating func read(_ stored: WriterAssignment?, startedAt start: Instant, _ detector: FailureDetector) {
    if stored?.host == host, stored == detector.appointment { confirmedAt = max(confirmedAt, start) }
  }
  /// Updates the lease; call it at least ten times a second, and after each `read`.
  ///
  /// - Parameters:
  ///   - detector: What this host knows of the other hosts and of the writer assignment (`appointment`).
  ///   - nodesAgree: Whether a write quorum has reported recently, without an epoch above that of this host's writer.
  ///   - now: The current time.
  package mutating func tick(_ detector: FailureDetector, nodesAgree: Bool, now: Instant) {
    if now.nanoseconds(since: tickedAt) > Self.pauseMax { resumedAt = now }
    tickedAt = now
    guard let assignment = detector.appointment else { return }
    let others = detector.recentStates(now: now).filter { $0.name != host }
    let assigned = others.first { $0.name == assignment.host }
    let hasEvidence: Bool
    if assignment.host == host {
      // The agreement of all other hosts cannot renew an expired lease. The detector forgets unreachable hosts after
      // some minutes, so the hosts on one side of a long partition would eventually appear to be all hosts.
      let candidates = detector.candidates.filter { $0 != host }
      let agreeing = others.filter { $0.isCandidate && $0.appointment == assignment }
      hasEvidence = nodesAgree || !isExpired && !candidates.isEmpty && agreeing.count == candidates.count
    } else {
      hasEvidence = assigned.map { $0.reachesQuorum || $0.duty == .writes } ?? false
    }
    if hasEvidence {
      confirmedAt = max(confirmedAt, Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, Self.reportAge)))
    }
    let since = max(confirmedAt, detector.appointedAt, isExpired ? .zero : resumedAt)
    isExpired = now.nanoseconds(since: since) >= Self.duration && detector.plantedBug != .neverFence
    // In a planned failover, the previous host (`predecessor`) may serve until the assigned host runs the writer.
    let hasRole = assignment.host == host || assignment.predecessor == host && assigned?.duty != .writes
    let serves = hasRole && !isExpired && !awaitsEvidence
    servesUntil = serves ? now.advanced(byNanoseconds: Self.pauseMax) : .zero
    if serves, detector.plantedBug == .serveAfterPause { servesUntil = now.advanced(byMilliseconds: 60_000) }
  }
}
