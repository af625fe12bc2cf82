import ArgumentParser
import BorealisSimulation

// `borealis sim --regions`.
extension SimulateCommand {
  func simulateRegions() throws {
    guard policy == nil, faults == nil, workload == "pages", !backup, !json, !plantedBugs else {
      throw ValidationError("--regions goes with --seed, --seeds, --minutes and --verbose only")
    }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    var campaign = RegionCampaign()
    while deadline.map({ ContinuousClock.now < $0 }) ?? (campaign.runs < seeds) {
      let report = campaign.run(seed: seed &+ campaign.runs, isVerbose: verbose && seeds == 1)
      if report.violation != nil || verbose && seeds == 1 { print(report.explanation) }
    }
    print(campaign.description)
    if campaign.failed > 0 { throw ExitCode.failure }
  }
}
