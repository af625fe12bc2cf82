import BorealisSimulation
import Testing

@Suite struct SalvageTests {
  @Test("the state that any subset of the disks yields is that of a real commit")
  func salvagedStatesAreFromTheHistory() throws {
    var outcomes: SalvageSimulation.Outcomes = SalvageSimulation.Outcomes()
    for seed: UInt64 in 1...8 {
      #expect(throws: Never.self, "seed \(seed)") { try SalvageSimulation.run(seed: seed, adding: &outcomes) }
    }
    let counts: [Int] = [outcomes.required, outcomes.older, outcomes.damaged, outcomes.refused, outcomes.voided]
    #expect(!counts.contains(0), "a case has not occurred: \(outcomes)")
  }

  @Test("the disks of two histories are never mixed")
  func historiesAreNotMixed() throws {
    var outcomes: SalvageSimulation.Outcomes = SalvageSimulation.Outcomes()
    for seed: UInt64 in 1...4 {
      #expect(throws: Never.self, "seed \(seed)") {
        try SalvageSimulation.runWithRollback(seed: seed, adding: &outcomes)
      }
    }
    #expect(outcomes.diverged > 0)
  }
}
