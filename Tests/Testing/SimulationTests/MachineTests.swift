import BorealisLeadership
import BorealisSimulation
import Testing

@Suite struct MachineTests {
  @Test("clusters on machines keep their promises, with both wire versions")
  func seedsPass() {
    var campaign = MachineCampaign()
    for seed in 1...8 as ClosedRange<UInt64> {
      let report = campaign.run(seed: seed)
      #expect(report.passed, "\(report.explanation)")
      #expect(report.counts.acknowledged > 0)
    }
    #expect(campaign.mixedRuns > 0)
  }

  @Test("a machine that is cut off, and misses the writer before it misses the nodes, moves nothing")
  func regression() {
    var campaign = MachineCampaign()
    let report = campaign.run(seed: 468)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("the checkers find each planted bug")
  func plantedBugsAreFound() {
    for bug in LeadershipBug.allCases {
      let finding: String? =
        switch bug {
        case .ignoreWitnesses, .trustNewcomers, .neverBackOff: "unnecessary failover"
        case .waitForDeafHost, .ignoreFailure, .waitSilently: "no failover"
        case .leaveForgotten: "no convergence"
        case .skipDrain: "no drain"
        case .neverFence, .serveAfterPause: "stale read"
        case .closeWithoutStore: "unnecessary shutdown"
        // `ServiceSimulationTests` plants these.
        case .stopWriterWithoutLease, .disconnectWithoutLease: nil
        // `RegionTests` plants these.
        case .ignoreLaterTerm, .startWithOpenGate, .keepOpeningForOtherHosts: nil
        }
      guard let finding else { continue }
      var campaign = MachineCampaign(bug: bug)
      let isFound = (1...100 as ClosedRange<UInt64>).contains { seed in
        campaign.run(seed: seed).violations.first?.text.hasPrefix(finding) == true
      }
      #expect(isFound, "\(bug)")
    }
  }

  @Test("the same seed gives the same run")
  func digestIsDeterministic() {
    var (first, second) = (MachineCampaign(), MachineCampaign())
    #expect(first.run(seed: 9).digest == second.run(seed: 9).digest)
    #expect(first.description == second.description)
  }
}
