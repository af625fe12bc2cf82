import ArgumentParser
import BorealisFileSystem
import BorealisSimulation

// `borealis-lab sim large-commits`.
extension SimulateCommand {
  func simulateLargeCommits() throws {
    let goesOn = startCampaign()
    var (sum, runs, failed) = (LargeCommitSimulation.Report(), UInt64(0), 0)
    while goesOn(runs) {
      let report = LargeCommitSimulation.run(seed: firstSeed &+ runs)
      if let violation = report.violation {
        print("seed \(firstSeed &+ runs): FAILED \(violation)")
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
  func huntLargeCommitBugs() throws {
    var isMissed = false
    for bug in LargeCommitBug.allCases {
      let found = (1...UInt64(huntedSeeds)).lazy.compactMap { seed in
        LargeCommitSimulation.run(seed: seed, bug: bug).violation.map { "seed \(seed): \($0)" }
      }.first
      print("\(bug): \(found ?? "NOT FOUND")")
      isMissed = isMissed || found == nil
    }
    if isMissed { throw ExitCode.failure }
  }
}
