import ArgumentParser
import BorealisSimulation

// `borealis sim --moves` simulates the loss of a machine while segments are being moved to other storage nodes.
// `--damaged-pages` simulates restarts and lost nodes after pages were damaged on every copy.
// `borealis sim --losses` simulates the permanent loss of several copies.
// `--scrubs` simulates damage on the same kind of fleet.
extension SimulateCommand {
  func simulateFleet(_ simulate: (SimulationOptions) -> SimulationReport) throws {
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    var (runs, failed, commits, changes) = (UInt64(0), 0, 0, 0)
    while deadline.map({ ContinuousClock.now < $0 }) ?? (runs < seeds) {
      let report = simulate(SimulationOptions(seed: seed &+ runs))
      if let violation = report.violations.first {
        print("seed \(report.seed): \(violation)")
        failed += 1
      }
      commits += report.counts.acknowledged
      changes += report.counts.membershipChanges
      runs += 1
    }
    print("\(runs) runs, \(failed) failed; \(commits) commits, \(changes) membership changes")
    if failed > 0 { throw ExitCode.failure }
  }
}
