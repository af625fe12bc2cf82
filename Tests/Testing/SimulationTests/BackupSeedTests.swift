import BorealisArchive
import BorealisSimulation
import Testing

@Suite struct BackupSeedTests {
  private func run(_ seed: UInt64) -> SimulationReport {
    var options = SimulationOptions(seed: seed)
    (options.isBackedUp, options.workload) = (true, seed % 3 == 0 ? .sql : .pages)
    return Simulation.run(options)
  }

  @Test(
    "I20: a base that a replaced archiver ends late is not collected in part",
    arguments: [101, 219, 697, 904] as [UInt64])
  func lateBase(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    options.isBackedUp = true
    #expect(Simulation.run(options).violations.isEmpty)
  }

  @Test("I20: a base that a replaced archiver ends during a collection is not shown as restorable")
  func baseDuringCollection() {
    var options = SimulationOptions(seed: 265_331_871_484_142)
    options.isBackedUp = true
    #expect(Simulation.run(options).violations.isEmpty)
  }

  @Test("I20: lost objects return while a collection runs", arguments: [881_240_214, 881_240_302] as [UInt64])
  func returningObjects(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    options.isBackedUp = true
    #expect(Simulation.run(options).violations.isEmpty)
  }

  @Test("A recovery that does not know the only node of a new group times out, and the next one succeeds")
  func nodeAddedDuringRecovery() { #expect(violations(seed: 244_628_733_370_243).isEmpty) }

  @Test("I20: a replaced writer may lose the inherited pages that its successor has copied")
  func replacedWriter() { #expect(violations(seed: 128_188_034_068_680).isEmpty) }

  @Test("I20: a backup whose only commit has no time shows no window")
  func untimedCommit() { #expect(violations(seed: 273_554_634_931_630).isEmpty) }

  @Test("I1: bit rot on a member that has rejoined is not taken for a new segment")
  func rotAfterRejoining() { #expect(violations(seed: 273_554_634_931_660).isEmpty) }

  @Test("A tail segment that cannot use a baseline does not keep the sources from reaching a higher one")
  func tailNeedsHigherBaseline() {
    var options = SimulationOptions(seed: 124_043_530_911_233)
    options.isBackedUp = true
    #expect(Simulation.run(options).violations.isEmpty)
  }

  private func violations(seed: UInt64) -> [String] {
    var options = SimulationOptions(seed: seed)
    // These seeds reach their situations only without the rotation.
    (options.isBackedUp, options.rotatesZones) = (true, false)
    return Simulation.run(options).violations.map { "\($0)" }
  }

  @Test("I12 to I14, I20, I21, I23: commits are restored, held, cloned and returned to, whatever fails")
  func seedsPass() {
    var sum = SimulationCampaign.Summary()
    for seed in 1...40 as ClosedRange<UInt64> {
      let report = run(seed)
      #expect(report.passed, "\(report.explanation)")
      #expect(report.counts.restores > 0)
      sum.add(report)
    }
    #expect(sum.counts.holds > 0 && sum.counts.clonesOfClones > 0 && sum.counts.backtracksForth > 0, "\(sum)")
  }

  @Test("I20: a verifier that overlooks lost objects is detected", arguments: VerifierBug.allCases)
  func plantedVerifierBug(bug: VerifierBug) {
    let violation = stride(from: 2 as UInt64, to: 100, by: 4).lazy.compactMap { seed in
      var options = SimulationOptions(seed: seed)
      (options.isBackedUp, options.verifierBug) = (true, bug)
      return Simulation.run(options).violations.first
    }.first { _ in true }
    #expect(violation?.invariant == .i20, "\(String(describing: violation))")
  }

  @Test func aRunWithClonesRepeatsItself() throws {
    let first = try #require((1...12 as ClosedRange<UInt64>).lazy.map(run).first { $0.counts.clones > 0 })
    #expect(run(first.seed).digest == first.digest)
  }
}
