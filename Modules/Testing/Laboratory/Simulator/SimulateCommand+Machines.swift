import ArgumentParser
import BorealisSimulation

// `borealis sim --machines`.
extension SimulateCommand {
  func simulateMachines() throws {
    guard policy == nil, faults == nil, workload.name ?? "pages" == "pages", !backup, !json, !plantedBugs else {
      throw ValidationError("--machines can be combined only with --seed, --seeds, --minutes and --verbose.")
    }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    var campaign = MachineCampaign()
    while deadline.map({ ContinuousClock.now < $0 }) ?? (campaign.runs < seeds) {
      let report = campaign.run(seed: seed &+ campaign.runs, isVerbose: verbose && seeds == 1)
      if !report.passed || verbose && seeds == 1 { print(report.explanation) }
    }
    print(campaign.description)
    if campaign.failed > 0 { throw ExitCode.failure }
  }
}
