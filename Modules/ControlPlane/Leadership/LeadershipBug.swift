/// A bug that tests enable in the failover logic or the simulated hosts, to prove that the simulator's checkers find
/// it.
package enum LeadershipBug: CaseIterable, Sendable {
  /// A controller replaces a host that it cannot reach, although other hosts can.
  case ignoreWitnesses
  /// A controller relies on the report of a host that has only just reconnected.
  case trustNewcomers
  /// A controller waits indefinitely for an assigned host that never receives its assignment.
  case waitForDeafHost
  /// A controller does not replace an assigned host that reports a failure.
  case ignoreFailure
  /// Controllers that reach different hosts move the writer back and forth without backing off.
  case neverBackOff
  /// A controller does not restore an assignment that the store has lost.
  case leaveForgotten
  /// A host opens the volume while its predecessor is still draining transactions.
  case skipDrain
  /// A host closes its writer when the store does not answer.
  case closeWithoutStore
  /// A host that cannot read the store waits for it without reporting a failure.
  case waitSilently
  /// A host that is cut off keeps its writer.
  case neverFence
  /// A host that was suspended answers reads before it has checked that it is still the writer.
  case serveAfterPause
  /// A primary Region keeps its writer after it has learned of a later term.
  case ignoreLaterTerm
  /// A host that takes over the volume of a primary Region assumes that the secondaries have all commits.
  case startWithOpenGate
  /// A secondary Region applies a spool in the same volume epoch that the readers of its other hosts follow.
  case keepOpeningForOtherHosts
}
