import ArgumentParser
import BorealisArchive
import BorealisBackupSimulation
import BorealisSystem

// `borealis-lab sim backup-damage`.
extension SimulateCommand {
  func simulateBackupDamage() async throws {
    let goesOn = startCampaign()
    let totals = Guarded((runs: UInt64(0), failed: 0, sum: DamageReport()))
    let progress = CampaignProgress(total: seedCount)
    @Sendable func nextSeed() -> UInt64? {
      totals.withLock { totals in
        guard goesOn(totals.runs) else { return nil }
        defer { totals.runs += 1 }
        return firstSeed &+ totals.runs
      }
    }
    @Sendable func runSeeds() async {
      while let seed = nextSeed() {
        let report = await DamageSimulation.run(seed: seed)
        totals.withLock { totals in
          totals.sum.addCounts(of: report)
          if verbose { print(report.story.joined(separator: "\n")) }
          if report.violation != nil { totals.failed += 1 }
        }
        progress.add(passed: report.violation == nil) { _ in print("seed \(seed): FAILED \(report.violation ?? "")") }
      }
    }
    let workers = (0..<threadCount).map { _ in Task { await runSeeds() } }
    for worker in workers { await worker.value }
    progress.finish()
    let (runs, failed, sum) = totals.withLock { $0 }
    print("\(runs) runs, \(failed) failed; \(sum.summary)")
    if failed > 0 { throw ExitCode.failure }
  }

  func requireDamageBugs() async throws {
    guard await huntDamageBugs().found == DamageBug.allCases.count else { throw ExitCode.failure }
  }

  /// Searches for the planted bugs of this simulation, and returns their section of `PlantedBugs.md`.
  func huntDamageBugs() async -> (text: String, found: Int) {
    var text = """

      The simulation of a damaged backup (`backup-damage`) has these additional bugs:

      | Bug | Reported violation |
      | --- | --- |

      """
    var found = 0
    for bug in DamageBug.allCases {
      let violation = await DamageSimulation.hunt(bug, seedsMax: huntedSeeds)
      print("\(bug): \(violation ?? "NOT FOUND")")
      text += "| `\(bug)` | \(violation ?? "not detected in \(huntedSeeds)") |\n"
      if violation != nil { found += 1 }
    }
    return (text, found)
  }
}
