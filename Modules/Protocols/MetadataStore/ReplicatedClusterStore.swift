/// A cluster store that has several members, each of which can be probed by itself.
package protocol ReplicatedClusterStore: ClusterStore {
  /// Probes all members concurrently, and blocks for at most two seconds.
  func probeMembers() -> [StoreMemberHealth]
}

/// The result of a probe of one member of a cluster store.
package struct StoreMemberHealth: Hashable, Sendable {
  /// The address at which clients reach the member.
  package var address: String
  /// Whether it served a linearizable read; nil for a member that was not probed, because its address is not
  /// configured.
  package var isHealthy: Bool?
  /// Whether it counts towards the majority.
  package var isVoter = true
  package var isLeader = false
  /// The version of its server; nil if it did not respond.
  package var version: String?
  /// The active alarms, such as `NOSPACE`, during which the store rejects writes.
  package var alarms: [String] = []
  /// Why it is not healthy, or was not probed.
  package var problem: String?

  package init(address: String) { self.address = address }
}
