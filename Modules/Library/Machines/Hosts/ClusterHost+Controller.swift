import Borealis
import BorealisLeadership
import BorealisSystem

// The clusters of the API service have no separate failover controller processes. Instead, each host runs the
// `FailoverPolicy` itself, on its own connections and threads.
extension ClusterHost {
  /// Runs the failover policy on the received reports, and returns whether it proposes a new writer assignment.
  ///
  /// The caller repeats this ten times a second.
  func decideFailover(now: Instant) -> Bool {
    state.withLock { state in
      guard var policy = state.policy else { return false }
      policy.roll = state.detector
      policy.yieldsToUnreachedHosts = true
      state.proposal = policy.decide(now: now)
      state.policy = policy
      state.controllerSeenAt = now
      return state.proposal != nil
    }
  }

  /// Writes the proposed writer assignment to the cluster store by compare-and-swap; blocks.
  ///
  /// `stored` is the assignment that was just read from there. A proposal that expected a different one is discarded.
  func proposeAssignment(after stored: (value: WriterAssignment?, text: String?), _ keys: ClusterKeys)
    throws(MetadataStoreError)
  {
    let proposal = state.withLock { state in
      state.policy?.read(stored.value, now: SystemClock.now)
      return state.proposal.take()
    }
    guard let proposal, proposal.expected == stored.value,
      try keys.storeAssignment(proposal.appointment, after: stored.text)
    else { return }
    state.withLock { state in
      state.policy?.read(proposal.appointment, now: SystemClock.now)
      state.detector.learn(proposal.appointment, now: SystemClock.now)
      state.proposal = nil
    }
    changed.raise()
    driver.wake()
    // `.forgotten` only stores the current assignment again after the cluster store has lost it, so it needs no event.
    guard proposal.reason != .forgotten else { return }
    cluster.post(
      .hosts("the writer is assigned to host \(proposal.appointment.host): \(proposal.reason.message)", .info))
  }

  /// Forgets the disconnected hosts that are not among `names`, because the API service has moved their instances.
  package func forgetHosts(besides names: [String]) {
    state.withLock { watch.forget(&$0.detector) { !names.contains($0) } }
  }
}
