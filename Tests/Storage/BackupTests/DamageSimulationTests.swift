import BorealisArchive
import BorealisBackupSimulation
import Testing

/// The simulation of damaged backups, whose runs suspend often enough to share a process with clusters.
@Suite(.serialized) struct DamageSimulationTests {
  @Test func seedsPassAndReachEveryEvent() async {
    var sum = DamageReport()
    for seed in 1...UInt64(60) {
      let report = await DamageSimulation.run(seed: seed)
      #expect(report.violation == nil, "seed \(seed):\n\(report.story.joined(separator: "\n"))")
      sum.addCounts(of: report)
    }
    let missing = DamageReport.Event.allCases.filter { sum.counts[$0, default: 0] == 0 }
    #expect(missing.isEmpty)
  }

  @Test("a full destination keeps a damaged base backup if the end of the older one is in a lost log file")
  func olderBaseInLostLog() async {
    #expect(await DamageSimulation.run(seed: 171_549_473_371_059).violation == nil)
  }

  @Test func aSeedAlwaysGivesTheSameRun() async {
    for seed: UInt64 in [0, 1, 2, 3, 4, 5, .max] {
      let (first, second) = (await DamageSimulation.run(seed: seed), await DamageSimulation.run(seed: seed))
      #expect(first == second)
    }
  }

  @Test(arguments: DamageBug.allCases) func plantedBugIsFound(bug: DamageBug) async {
    #expect(await DamageSimulation.hunt(bug, seedsMax: 1000) != nil)
  }
}
