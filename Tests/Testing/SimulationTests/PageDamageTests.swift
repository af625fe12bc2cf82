import BorealisSimulation
import Testing

@Suite struct PageDamageTests {
  @Test("pages that are damaged on every copy survive restarts and lost nodes", arguments: UInt64(1)...12)
  func seedPasses(seed: UInt64) {
    #expect(PageDamageSimulation.run(SimulationOptions(seed: seed)).violations == [])
  }

  @Test("a page that only a replaced node still has is repaired when that node returns")
  func pageOfReplacedNode() {
    let report = PageDamageSimulation.run(SimulationOptions(seed: 8_989_567_274_726))
    withKnownIssue("Without a backup, the current copies do not always get the page from their former member.") {
      #expect(report.violations.isEmpty, "\(report.violations)")
    }
  }
}
