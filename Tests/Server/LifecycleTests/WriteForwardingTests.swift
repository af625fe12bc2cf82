import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisCluster
@testable import BorealisLifecycle

@Suite struct WriteForwardingTests {
  /// Returns the plan of a running cluster whose `network.json` was written for the setting `applied`.
  private func plan(wanted: Bool?, applied: Bool?, release: String = "0.6.0") throws -> ClusterPlan {
    var record: ClusterRecord = try #require(ModelCluster().record)
    record.forwardsWrites = applied
    let network: ManagedNetwork = ClusterTarget(record, in: Catalog()).network
    record.forwardsWrites = wanted
    var status = ClusterStatus(
      identifier: "c", engine: "postgresql", replication: "aurora", epoch: 1, vdl: 1, groups: 1, instances: [],
      nodes: [], endpoints: [], failovers: [])
    status.release = release
    return ClusterPlan(
      target: ClusterTarget(record, in: Catalog()),
      seen: ClusterObservation(process: .running(status), network: network))
  }
  private func status(_ plan: ClusterPlan) -> WriteForwarding { .init(of: plan.target.record, seen: plan.seen) }

  @Test func theStatusIsWhatTheClusterDoes() throws {
    let cases: [(wanted: Bool?, applied: Bool?, status: WriteForwarding)] = [
      (nil, nil, .enabled), (true, nil, .enabled), (false, nil, .disabling), (false, false, .disabled),
      (true, false, .enabling),
    ]
    for (wanted, applied, expected) in cases {
      let found: ClusterPlan = try plan(wanted: wanted, applied: applied)
      #expect(status(found) == expected)
      #expect(found.hasOtherNames == (expected == .enabling || expected == .disabling))
    }
  }
  @Test func everyHostHasToApplyTheSetting() throws {
    let found: ClusterPlan = try plan(wanted: false, applied: false)
    var host = HostPorts()
    host.forwardsWrites = false
    #expect(WriteForwarding(of: found.target.record, seen: found.seen, hosts: [host, HostPorts()]) == .disabling)
    #expect(WriteForwarding(of: found.target.record, seen: found.seen, hosts: [host, host]) == .disabled)
  }
  @Test func aProcessOfAnEarlierReleaseKeepsForwarding() throws {
    #expect(status(try plan(wanted: false, applied: false, release: "0.5.0+1200.9f5c141")) == .disabling)
  }
}
