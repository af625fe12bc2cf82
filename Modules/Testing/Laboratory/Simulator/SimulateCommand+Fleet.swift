import ArgumentParser
import BorealisSimulation

extension SimulateCommand {
  /// Runs the campaign of `moves`, `damaged-pages`, `losses` or `scrubs`, one seed at a time.
  func simulateFleet(_ simulate: (SimulationOptions) -> SimulationReport) throws {
    let goesOn = startCampaign()
    var (runs, failed, commits, changes) = (UInt64(0), 0, 0, 0)
    let progress = CampaignProgress(total: seedCount)
    while goesOn(runs) {
      let report = simulate(SimulationOptions(seed: firstSeed &+ runs))
      progress.add(passed: report.violations.isEmpty) { number in
        print("seed \(report.seed): FAILED \(report.violations[0])")
        failed = number
      }
      commits += report.counts.acknowledged
      changes += report.counts.membershipChanges
      runs += 1
    }
    progress.finish()
    print("\(runs) runs, \(failed) failed; \(commits) commits, \(changes) membership changes")
    if failed > 0 { throw ExitCode.failure }
  }
}
