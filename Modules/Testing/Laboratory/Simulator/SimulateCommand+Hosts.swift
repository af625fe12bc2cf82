import ArgumentParser
import BorealisSimulation

// `borealis-lab sim hosts` and `borealis-lab sim regions`.
extension SimulateCommand {
  func simulateHosts() throws {
    let goesOn = startCampaign()
    var campaign = MachineCampaign()
    while goesOn(campaign.runs) {
      let report = campaign.run(seed: firstSeed &+ campaign.runs, isVerbose: verbose)
      if !report.passed || verbose { print(report.explanation) }
    }
    print(campaign.description)
    if campaign.failed > 0 { throw ExitCode.failure }
  }

  func simulateRegions() throws {
    let goesOn = startCampaign()
    var campaign = RegionCampaign()
    while goesOn(campaign.runs) {
      let next = firstSeed &+ campaign.runs
      let report = campaign.run(seed: next, isVerbose: verbose)
      if report.violation != nil || verbose { print(report.explanation) }
      if let violation = campaign.runOnNodes(seed: next) { print("seed \(next), on real nodes: FAILED \(violation)") }
    }
    print(campaign.description)
    if campaign.failed > 0 { throw ExitCode.failure }
  }
}
