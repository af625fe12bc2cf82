import Borealis
import BorealisLeadership
import BorealisSystem

// The failover controller inside a host of a service, which shares the host's connections and threads.
extension ClusterHost {
  /// Runs the failover policy on what this host has heard; the caller repeats this ten times a second.
  func decideFailover(now: Instant) -> Bool {
    state.withLock { state in
      guard var policy = state.policy else { return false }
      policy.roll = state.roll
      state.proposal = policy.decide(now: now)
      state.policy = policy
      state.controlHeardAt = now
      return state.proposal != nil
    }
  }

  /// Stores the assignment that the policy has proposed, if it knew what the store has; blocks.
  func proposeAssignment(after stored: (value: WriterAssignment?, text: String?), _ keys: ClusterKeys)
    throws(MetadataStoreError)
  {
    let proposal = state.withLock { state in
      state.policy?.read(stored.value, now: SystemClock.now)
      return state.proposal.take()
    }
    guard let proposal, proposal.expected == stored.value, try keys.appoint(proposal.appointment, after: stored.text)
    else { return }
    state.withLock { state in
      state.policy?.read(proposal.appointment, now: SystemClock.now)
      state.roll.learn(proposal.appointment, now: SystemClock.now)
      state.proposal = nil
    }
    changed.raise()
    driver.wake()
    guard proposal.reason != .forgotten else { return }
    cluster.tell("the writer is assigned to host \(proposal.appointment.host): \(proposal.reason.message)", .info)
  }

  /// Forgets the disconnected hosts that are not among `names`, because the service has moved their instances.
  package func forgetHosts(besides names: [String]) {
    state.withLock { watch.forget(&$0.roll) { !names.contains($0) } }
  }
}
