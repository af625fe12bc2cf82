import ArgumentParser
import Borealis
import BorealisArchive
import BorealisParsing
import BorealisSimulation
import BorealisSystem
import Foundation
import Synchronization

// The simulators of a whole volume, and the search for their planted bugs.
extension SimulateCommand {
  /// Runs a campaign in which `draw` derives each run from its seed, before the command's options override that.
  func simulateStorage(_ draw: @escaping @Sendable (UInt64) -> SimulationOptions) throws {
    var chosen: (any ReplicationPolicy)?
    if let policy {
      guard let found = BuiltInPolicies.named(policy) else {
        throw ValidationError("The replication policy '\(policy)' does not exist. Use one of: \(Self.policyNames).")
      }
      chosen = found
    }
    var faultClass: FaultClass?
    if let faults {
      guard let found = FaultClass.parse(faults) else {
        throw ValidationError("The list '\(faults)' contains an unknown fault. Use \(Self.faultNames).")
      }
      faultClass = found
    }
    let load: SimulationOptions.Workload? = workload.flatMap(SimulationOptions.Workload.init(rawValue:))
    if let workload, load == nil {
      throw ValidationError("The workload '\(workload)' does not exist. Use one of: \(Self.workloadNames).")
    }
    let result = campaign(draw, policy: chosen, faults: faultClass, workload: load)
    if json {
      print(line(result.summary, seconds: result.seconds))
    } else {
      if seedCount == 1, result.summary.failures.isEmpty, let report = result.last {
        print(verbose ? report.explanation : report.description)
      }
      print(result.summary.description)
      print(
        note(
          "%.1f s, %.1f seeds/s on %d threads", result.seconds, Double(result.summary.runs) / result.seconds,
          threadCount))
    }
    if !result.summary.failures.isEmpty { throw ExitCode.failure }
  }

  /// The number of failures that are printed with their events; each later failure gets one line.
  private static let tracesMax = 5

  private struct Result {
    var summary: SimulationCampaign.Summary
    var seconds: Double
    var last: SimulationReport?
  }

  private func campaign(
    _ draw: @escaping @Sendable (UInt64) -> SimulationOptions,
    policy: (any ReplicationPolicy)?, faults: FaultClass?, workload: SimulationOptions.Workload?
  ) -> Result {
    let start = ContinuousClock.now
    let goesOn = startCampaign()
    let next = Atomic<UInt64>(0)
    let first = firstSeed
    let width = min(threadCount, Int(clamping: seedCount ?? .max))
    let progress = CampaignProgress(total: seedCount)
    let reports = Guarded<[SimulationReport]>([])
    @Sendable func printFailure(_ report: SimulationReport, number: Int) {
      // Failures are printed immediately, in the order in which the runs finish. The summary's digest must not depend
      // on that order, so it is computed at the end from the reports sorted by seed.
      if json {
        print(line(report))
      } else if number <= Self.tracesMax {
        print(report.explanation)
      } else {
        print("seed \(report.seed): \(report.violations.first?.description ?? "failed")")
      }
    }
    let workers = (0..<width).map { _ in
      WorkerThread {
        while true {
          let i = next.wrappingAdd(1, ordering: .relaxed).oldValue
          guard goesOn(i) else { return }
          var options = draw(first &+ i)
          options.world?.encryption = SimulatedKey.encryption
          if let policy { options.policy = policy }
          if let faults { options.faults = faults }
          if let faults, faults != .all { options.world?.faults = [] }
          if let workload { options.workload = workload }
          if backup { options.isBackedUp = true }
          options.isVerbose = verbose
          var report = Simulation.run(options)
          if report.passed, !verbose { report.story = [] }
          progress.add(passed: report.passed) { printFailure(report, number: $0) }
          reports.withLock { [report] in $0.append(report) }
        }
      }
    }
    for worker in workers { worker.join() }
    progress.finish()
    var summary = SimulationCampaign.Summary()
    let all = reports.withLock { $0 }.sorted { $0.seed &- first < $1.seed &- first }
    for report in all { summary.add(report) }
    return Result(summary: summary, seconds: (ContinuousClock.now - start).seconds, last: all.last)
  }

  func huntBugs() async throws {
    let storage = PlantedBugCampaign.table(seedsMax: huntedSeeds) { line in
      print(line)
      fflush(nil)
    }
    let damage = await huntDamageBugs()
    let (text, found) = (storage.text + damage.text, storage.found + damage.found)
    if let output {
      try text.write(toFile: output, atomically: true, encoding: .utf8)
      print("The simulator detected \(found) planted bugs and wrote the table to \(output).")
    } else {
      print(text)
    }
    if found < PlantedBug.allCases.count + DamageBug.allCases.count { throw ExitCode.failure }
  }

  private func line(_ report: SimulationReport) -> String {
    struct Line: Codable {
      var seed: UInt64
      var digest: String
      var violations: [String]
      var summary: String
    }
    return encode(
      Line(
        seed: report.seed, digest: hexadecimal(report.digest, digits: 16),
        violations: report.violations.map(\.description),
        summary: report.options.summary))
  }

  private func line(_ s: SimulationCampaign.Summary, seconds: Double) -> String {
    struct Line: Codable {
      var seeds: Int
      var failed: Int
      var digest: String
      var commits: Int
      var acknowledged: Int
      var reads: Int
      var faults: Int
      var recoveries: Int
      var events: Int
      var seconds: Double
    }
    return encode(
      Line(
        seeds: s.runs, failed: s.failures.count, digest: hexadecimal(s.digest, digits: 16),
        commits: s.counts.transactions,
        acknowledged: s.counts.acknowledged, reads: s.counts.reads, faults: s.counts.faults,
        recoveries: s.counts.recoveries, events: s.counts.events, seconds: seconds))
  }

  private func encode(_ value: some Codable) -> String { JSONText.encode(value, .escapingSlashes) }
}
