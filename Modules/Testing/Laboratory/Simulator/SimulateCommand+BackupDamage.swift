import ArgumentParser
import BorealisArchive
import BorealisBackupSimulation
import BorealisSystem

// `borealis sim --backup-damage`.
extension SimulateCommand {
  func simulateBackupDamage() async throws {
    guard policy == nil, faults == nil, workload.name ?? "pages" == "pages", !backup, !json else {
      throw ValidationError(
        "--backup-damage can be combined only with --seed, --seeds, --minutes, --threads, --verbose and --planted-bugs."
      )
    }
    if plantedBugs {
      guard await huntDamageBugs().found == DamageBug.allCases.count else { throw ExitCode.failure }
      return
    }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    let (first, count, isVerbose) = (seed, seeds, verbose && seeds == 1 && minutes == nil)
    let totals = Guarded((runs: UInt64(0), failed: 0, sum: DamageReport()))
    let progress = CampaignProgress(total: minutes == nil ? count : nil)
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
          if report.violation != nil { totals.failed += 1 }
        }
        progress.add(passed: report.violation == nil) { _ in print("seed \(seed): FAILED \(report.violation ?? "")") }
      }
    }
    let workers = (0..<max(1, threads)).map { _ in Task { await runSeeds() } }
    for worker in workers { await worker.value }
    progress.finish()
    let (runs, failed, sum) = totals.withLock { $0 }
    print("\(runs) runs, \(failed) failed; \(sum.summary)")
    if failed > 0 { throw ExitCode.failure }
  }

  /// Searches for the planted bugs of this simulation, and returns their section of `PlantedBugs.md`.
  func huntDamageBugs() async -> (text: String, found: Int) {
    var text = """

      The simulation of a damaged backup (`--backup-damage`) has these additional bugs:

      | Bug | Reported violation |
      | --- | --- |

      """
    var found = 0
    for bug in DamageBug.allCases {
      let violation = await DamageSimulation.hunt(bug, seedsMax: hunt)
      print("\(bug): \(violation ?? "NOT FOUND")")
      text += "| `\(bug)` | \(violation ?? "not detected in \(hunt)") |\n"
      if violation != nil { found += 1 }
    }
    return (text, found)
  }
}
