import ArgumentParser
import BorealisArchive
import BorealisBackupSimulation
import BorealisSystem

// `borealis sim --backup-damage`.
extension SimulateCommand {
  func simulateBackupDamage() async throws {
    guard policy == nil, faults == nil, workload == "pages", !backup, !json else {
      throw ValidationError(
        "--backup-damage can be combined only with --seed, --seeds, --minutes, --threads, --verbose and --planted-bugs."
      )
    }
    if plantedBugs { return try await huntDamageBugs() }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    let (first, count, isVerbose) = (seed, seeds, verbose && seeds == 1 && minutes == nil)
    let totals = Guarded((runs: UInt64(0), failed: 0, sum: DamageReport()))
    @Sendable func nextSeed() -> UInt64? {
      totals.withLock { totals in
        guard deadline.map({ ContinuousClock.now < $0 }) ?? (totals.runs < count) else { return nil }
        defer { totals.runs += 1 }
        return first &+ totals.runs
      }
    }
    @Sendable func runSeeds() async {
      while let seed = nextSeed() {
        let report = await DamageSimulation.run(seed: seed)
        totals.withLock { totals in
          totals.sum.addCounts(of: report)
          if isVerbose { print(report.story.joined(separator: "\n")) }
          guard let violation = report.violation else { return }
          print("seed \(seed): FAILED \(violation)")
          totals.failed += 1
        }
      }
    }
    let workers = (0..<max(1, threads)).map { _ in Task { await runSeeds() } }
    for worker in workers { await worker.value }
    let (runs, failed, sum) = totals.withLock { $0 }
    print("\(runs) runs, \(failed) failed; \(sum.summary)")
    if failed > 0 { throw ExitCode.failure }
  }
  private func huntDamageBugs() async throws {
    var isMissed = false
    for bug in DamageBug.allCases {
      let found = await DamageSimulation.hunt(bug, seedsMax: hunt)
      print("\(bug): \(found ?? "NOT FOUND")")
      isMissed = isMissed || found == nil
    }
    if isMissed { throw ExitCode.failure }
  }
}
