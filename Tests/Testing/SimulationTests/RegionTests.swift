import BorealisGlobal
import BorealisLeadership
import BorealisSimulation
import Testing

@Suite struct RegionTests {
  @Test("global databases keep their promises, on every path of the replication")
  func seedsPass() {
    var campaign = RegionCampaign()
    for seed in 1...16 as ClosedRange<UInt64> {
      let report = campaign.run(seed: seed)
      #expect(report.violation == nil, "\(report.explanation)")
    }
    let counts = campaign.counts
    #expect(counts.acknowledged > 0 && counts.statesCompared > 0 && counts.failedCalls > 0)
    #expect(counts.resumptions > 0 && counts.comparisons > 0 && counts.logsLost > 0)
    #expect(counts.spools > 0 && counts.releases > 0 && counts.fullWindows > 0)
    #expect(counts.switchovers > 0 && counts.failovers > 0 && counts.detachments > 0)
    #expect(counts.rollbacks > 0 && counts.rollbacksPassed > 0)
    #expect(counts.gateWaits > 0 && counts.boundedLosses > 0)
    #expect(counts.copies > 0 && counts.rejoins > 0 && counts.hostFailovers > 0)
    #expect(counts.recordsCompared > 0 && counts.restarts > 0 && counts.repeats > 0 && counts.openingsInGaps > 0)
  }

  @Test("the checkers find each planted bug", arguments: GlobalBug.allCases)
  func plantedBugIsFound(bug: GlobalBug) {
    let finding =
      switch bug {
      case .applyWithoutCommit, .skipLostParcel, .mixSources, .rejoinWithoutComparison: "not a prefix"
      case .commitBeforeLogCatchesUp, .commitBeforeReleaseIsDurable: "not a prefix"
      case .promoteWithoutTerm: "two writers"
      case .promoteWithSpool: "wrong initial state"
      case .gateForgetsEarliest: "lost too much"
      case .openGapAtWill, .voidNothingInGap, .promoteWithoutJump, .rejoinWithoutOwnRanges: "conflicting logs"
      case .shipAboveVDL, .omitCopyDelta: "not a prefix"
      case .trustLowerLSNs: "rollback"
      case .foldAboveFloor: "log lost"
      case .followerVoidsAboveVDL: "diverged log"
      }
    var campaign = RegionCampaign(bug: bug)
    let isFound = (1...400 as ClosedRange<UInt64>).contains { seed in
      // Only real nodes have lists of ranges.
      let violation =
        bug == .rejoinWithoutOwnRanges ? campaign.runOnNodes(seed: seed) : campaign.run(seed: seed).violation
      return violation?.hasPrefix(finding) == true
    }
    #expect(isFound)
  }

  @Test(
    "the checkers find each bug that is planted in the hosts of a Region",
    arguments: [
      (LeadershipBug.ignoreLaterTerm, "no progress"), (.startWithOpenGate, "lost too much"),
      (.keepOpeningForOtherHosts, "incomplete"),
    ])
  func plantedHostBugIsFound(bug: LeadershipBug, finding: String) {
    var campaign = RegionCampaign(hostBug: bug)
    #expect((1...400 as ClosedRange<UInt64>).contains { campaign.run(seed: $0).violation?.hasPrefix(finding) == true })
  }

  @Test("storage nodes take the same records from a secondary's next opening, and the checkers see others")
  func mirroringOnNodes() {
    var campaign = RegionCampaign()
    for seed in 1...8 as ClosedRange<UInt64> { #expect(campaign.runOnNodes(seed: seed) == nil, "seed \(seed)") }
    #expect(campaign.counts.crashesOnNodes > 0 && campaign.counts.repeatsOnNodes > 0)
    for bug in [GlobalBug.openGapAtWill, .voidNothingInGap] {
      var planted = RegionCampaign(bug: bug)
      #expect(
        (1...100 as ClosedRange<UInt64>).contains {
          planted.runOnNodes(seed: $0)?.hasPrefix("conflicting logs") == true
        })
    }
  }

  @Test("a local commit that the next opening makes durable is not compared with the primary's log")
  func localCommitSurvivesFailedCall() {
    var campaign = RegionCampaign()
    let report = campaign.run(seed: 229_139_915_436_280)
    #expect(report.violation == nil, "\(report.explanation)")
  }

  @Test("a switchover ends when another Region takes over, and does not continue after the next promotion")
  func switchoverEndsWithItsTerm() {
    var campaign = RegionCampaign()
    let report = campaign.run(seed: 14_766_789_043_325)
    #expect(report.violation == nil, "\(report.explanation)")
  }

  @Test("the same seed gives the same run")
  func digestIsDeterministic() {
    var (first, second) = (RegionCampaign(), RegionCampaign())
    #expect(first.run(seed: 9).digest == second.run(seed: 9).digest)
    #expect(first.counts == second.counts)
    #expect(first.run(seed: 9).digest != second.run(seed: 10).digest)
  }
}
