import BorealisCore
import BorealisSimulation
import Testing

@Suite struct PlantedBugTests {
  /// Bugs that need too many seeds for this test; `make planted-bugs` covers them.
  ///
  /// They need, respectively, two lagging nodes that answer first, a torn write whose records look complete, and a
  /// power failure between the restart of a killed node and its next flush.
  static let rare: [PlantedBug] = [.recoverWithTwoAnswers, .tornTailAccepted, .trustUnsyncedOnRestart]

  @Test(
    "each planted bug is found, by a checker that should find it",
    arguments: PlantedBug.allCases.filter { !rare.contains($0) })
  func isFound(bug: PlantedBug) {
    let finding = PlantedBugCampaign.hunt(bug, seedsMax: 120)
    #expect(finding.seeds != nil, "\(bug) was not found in 120 seeds")
    if let report = finding.report {
      #expect(finding.isAsExpected, "\(bug) was found by another checker: \(report.explanation)")
    }
  }
}
