/// A fault that tests plant in the rules or in the simulator's hosts, to show that its checkers find it.
package enum LeadershipBug: CaseIterable, Sendable {
  /// A control replaces a silent host although others hear it.
  case ignoreWitnesses
  /// A control believes a host that has only just come back to the network.
  case trustNewcomers
  /// A control waits for ever for an appointed host that does not hear of its appointment.
  case waitForDeafHost
  /// A control leaves a host appointed that says that it has failed.
  case ignoreFailure
  /// Controls that hear different hosts take the writer from each other without a pause.
  case neverBackOff
  /// A control does not tell the store what it has forgotten.
  case leaveForgotten
  /// A host opens the volume while its predecessor still ends transactions.
  case skipDrain
  /// A host closes its writer when the store does not answer.
  case closeWithoutStore
  /// A host that cannot read the store waits for it, and does not say that it has failed.
  case waitSilently
  /// A host that is cut off keeps its writer.
  case neverFence
  /// A host that was suspended answers reads before it has checked that it is still the writer.
  case serveAfterPause
  /// A primary Region keeps its writer after it has heard of a later term.
  case ignoreLaterTerm
  /// A host that takes over the volume of a primary Region assumes that the secondaries have all commits.
  case startWithOpenGate
  /// A secondary Region applies a spool in the opening that the readers of its other hosts follow.
  case keepOpeningForOtherHosts
}
