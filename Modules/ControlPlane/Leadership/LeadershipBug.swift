/// A deliberate bug in the failover logic, which a test enables to prove that the simulator detects it.
///
/// "Controller" means a failover controller, and "assignment" a writer assignment.
package enum LeadershipBug: CaseIterable, Sendable {
  /// A controller replaces a host that it cannot reach, although other hosts can.
  case ignoreWitnesses
  /// A controller accepts a host's report that the writer is unreachable, although the reporting host has only just
  /// reconnected.
  case trustNewcomers
  /// A controller waits indefinitely for an assigned host that never receives its assignment.
  case waitForDeafHost
  /// A controller does not replace an assigned host that reports a failure.
  case ignoreFailure
  /// Controllers that reach different hosts move the writer back and forth without backing off.
  case neverBackOff
  /// A controller does not restore an assignment that the cluster store (etcd) has lost.
  case leaveForgotten
  /// In a planned failover, the new host opens the volume while the old writer's transactions are still finishing.
  case skipDrain
  /// A host closes its writer when the cluster store does not answer.
  case closeWithoutStore
  /// A host that cannot read the cluster store waits for it without reporting a failure.
  case waitSilently
  /// A host keeps its writer although its writer lease has expired.
  case neverFence
  /// A host that was suspended answers reads before it has checked that it is still the writer.
  case serveAfterPause
  /// A host of a service stops its database server when its writer lease expires.
  case stopWriterWithoutLease
  /// A host of a service closes the connections to its writer as soon as its writer lease expires.
  case disconnectWithoutLease
  /// A primary Region keeps its writer after it has learned that another Region has become the primary.
  case ignoreLaterTerm
  /// A host that takes over the volume of a primary Region assumes that the secondaries have all commits, and so
  /// exceeds the recovery point objective.
  case startWithOpenGate
  /// A secondary Region overwrites pages after a page comparison without first opening a new volume epoch.
  ///
  /// The readers on its other hosts keep following the old epoch, and see inconsistent pages.
  case keepOpeningForOtherHosts
}
