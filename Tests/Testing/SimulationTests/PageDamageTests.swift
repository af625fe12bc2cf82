import BorealisSimulation
import Testing

@Suite struct PageDamageTests {
  @Test("pages that are damaged on every copy survive restarts and lost nodes", arguments: UInt64(1)...12)
  func seedPasses(seed: UInt64) {
    #expect(PageDamageSimulation.run(SimulationOptions(seed: seed)).violations == [])
  }
}
