import ArgumentParser
import BorealisSimulation

// `borealis sim --regions`.
extension SimulateCommand {
  func simulateRegions() throws {
    guard policy == nil, faults == nil, workload.name ?? "pages" == "pages", !backup, !json, !plantedBugs else {
      throw ValidationError("--regions can be combined only with --seed, --seeds, --minutes and --verbose.")
    }
    let deadline = minutes.map { ContinuousClock.now + .milliseconds(Int64($0 * 60_000)) }
    var campaign = RegionCampaign()
    while deadline.map({ ContinuousClock.now < $0 }) ?? (campaign.runs < seeds) {
      let next = seed &+ campaign.runs
      let report = campaign.run(seed: next, isVerbose: verbose && seeds == 1)
      if report.violation != nil || verbose && seeds == 1 { print(report.explanation) }
      if let violation = campaign.runOnNodes(seed: next) { print("seed \(next), on real nodes: FAILED \(violation)") }
    }
    print(campaign.description)
    if campaign.failed > 0 { throw ExitCode.failure }
  }
}
