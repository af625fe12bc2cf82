import BorealisFileSystem
import BorealisSimulation
import Testing

@Suite struct LargeCommitTests {
  @Test func aSeedGivesTheSameRunAgain() {
    let report = LargeCommitSimulation.run(seed: 1)
    #expect(report.violation == nil && report.largeCommits > 0 && report.crashes > report.commits)
    #expect(LargeCommitSimulation.run(seed: 1) == report)
  }

  @Test(arguments: [
    (LargeCommitBug.mapReadTooEarly, "I30"), (.movedHomeOverLaterChange, "I30"), (.garbageKept, "I31"),
    (.staleTailKept, "I31"), (.reclaimedUnderReader, "I32"),
  ])
  func aPlantedBugIsFound(bug: LargeCommitBug, invariant: String) {
    let found = (1...100).lazy.compactMap { LargeCommitSimulation.run(seed: $0, bug: bug).violation }.first
    #expect(found?.hasPrefix(invariant) == true, "\(found ?? "not found")")
  }
}
