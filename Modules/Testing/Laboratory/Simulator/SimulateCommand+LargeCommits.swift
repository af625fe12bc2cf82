import ArgumentParser
import BorealisFileSystem
import BorealisSimulation

// `borealis sim --large-commits`.
extension SimulateCommand {
  func simulateLargeCommits() throws {
    if plantedBugs { return try huntLargeCommitBugs() }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    var (sum, runs, failed) = (LargeCommitSimulation.Report(), UInt64(0), 0)
    while deadline.map({ ContinuousClock.now < $0 }) ?? (runs < seeds) {
      let report = LargeCommitSimulation.run(seed: seed &+ runs)
      if let violation = report.violation {
        print("seed \(seed &+ runs): \(violation)")
        failed += 1
      }
      sum.commits += report.commits
      sum.largeCommits += report.largeCommits
      sum.crashes += report.crashes
      sum.failovers += report.failovers
      runs += 1
    }
    print(
      "\(runs) runs, \(failed) failed; \(sum.commits) commits (\(sum.largeCommits) large), \(sum.crashes) crashes, "
        + "\(sum.failovers) failovers")
    if failed > 0 { throw ExitCode.failure }
  }
  private func huntLargeCommitBugs() throws {
    var isMissed = false
    for bug in LargeCommitBug.allCases {
      let found = (1...UInt64(max(1, hunt))).lazy.compactMap { seed in
        LargeCommitSimulation.run(seed: seed, bug: bug).violation.map { "seed \(seed): \($0)" }
      }.first
      print("\(bug): \(found ?? "NOT FOUND")")
      isMissed = isMissed || found == nil
    }
    if isMissed { throw ExitCode.failure }
  }
}
