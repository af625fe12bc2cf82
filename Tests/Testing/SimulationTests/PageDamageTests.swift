import BorealisSimulation
import Testing

@Suite struct PageDamageTests {
  @Test("pages that are damaged on every copy survive restarts and lost nodes", arguments: UInt64(1)...12)
  func seedPasses(seed: UInt64) {
    #expect(PageDamageSimulation.run(SimulationOptions(seed: seed)).violations == [])
  }

  @Test("a replaced node supplies a page although it cannot catch up with the GC point")
  func pageOfReplacedNode() {
    #expect(PageDamageSimulation.run(SimulationOptions(seed: 8_989_567_274_726)).violations == [])
  }
}
