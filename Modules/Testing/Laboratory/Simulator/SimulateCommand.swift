import ArgumentParser
import Borealis
import BorealisArchive
import BorealisSimulation
import BorealisSystem
import Foundation
import Synchronization

/// `borealis sim`.
struct SimulateCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sim",
    abstract: "Run Borealis in a deterministic simulator that injects faults and checks invariants.",
    discussion: """
      The simulator runs the real state machines of the storage nodes, the writer and the readers on simulated clocks, \
      disks and networks. A seed determines the configuration, the workload and all faults of a run, so the same seed \
      produces the same trace digest on every machine.

      When a run fails, the command prints the seed, the violated invariant and the most recent events, and exits with \
      status 1. To reproduce the failure, run the command with the same options and --seed set to that seed.
      """)

  @Option(help: "The number of consecutive seeds to run.") var seeds: UInt64 = 1
  @Option(help: "The first seed, which can be any unsigned 64-bit integer.") var seed: UInt64 = 1
  @Option(help: "Use this replication policy for every seed: \(Self.policyNames).") var policy: String?
  @Option(help: "Inject these faults for every seed: \(Self.faultNames).") var faults: String?
  @Option(help: "The client workload: \(Self.workloadNames). With --world, the seed chooses unless you name one.")
  var workload: WorkloadOption = WorkloadOption()
  @Flag(help: "Let each seed choose every feature and size limit, and add further faults and an operator.")
  var world = false
  @Flag(help: "Also back up the volume, and check restores, clones and backtracks from that backup.") var backup = false
  @Flag(help: "Simulate weeks of a backup whose objects are damaged instead, with scrubs, repairs and backtracks.")
  var backupDamage = false
  @Flag(help: "Simulate large file system commits instead, with a crash after each step of a commit.")
  var largeCommits = false
  @Flag(
    help: "Simulate hosts and failover controllers on several machines instead, with crashes, partitions and pauses.")
  var machines = false
  @Flag(help: "Simulate a global database instead, with partitions, Region failures and switchovers.")
  var regions = false
  @Flag(help: "Simulate the loss of a machine while segments move over a slow link instead.") var moves = false
  @Flag(help: "Simulate pages that are damaged on every copy instead, on one thread.") var damagedPages = false
  @Flag(help: "Simulate the permanent loss of several copies instead, on one thread.") var losses = false
  @Flag(
    help: "Simulate bursts of damage on a storage node instead, followed by restarts and lost copies, on one thread.")
  var scrubs = false
  @Option(help: "Simulate a volume with this many protection groups instead, and report its message rates and memory.")
  var groups: Int?
  @Option(help: "The number of storage nodes for --groups.") var nodes = 100
  @Option(help: "Run consecutive seeds for this many minutes. This option overrides --seeds.") var minutes: Double?
  @Option(help: "The number of parallel seeds. --large-commits, --machines, --moves and --regions use one thread.")
  var threads = max(1, ProcessInfo.processInfo.activeProcessorCount)
  @Flag(help: "Print one JSON object per line: one for each failed run, and one for the summary.") var json = false
  @Flag(help: "Print every event of the run. This option applies only to a single seed.") var verbose = false
  @Flag(help: "Enable each planted bug in turn and report which invariant check detects it.") var plantedBugs = false
  @Option(help: "The maximum number of seeds to try for each planted bug.") var hunt = 500
  @Option(help: "Write the table of planted bugs to this file.") var output: String?

  private static let policyNames = BuiltInPolicies.all.map(\.name).joined(separator: ", ")
  private static let workloadNames = SimulationOptions.Workload.allCases.map(\.rawValue).joined(separator: ", ")
  private static let faultNames =
    "all, none, network, or a comma-separated list of " + FaultClass.named.map(\.name).joined(separator: ", ")

  func validate() throws {
    let others: [Bool] = [
      backupDamage, groups != nil, largeCommits, machines, regions, plantedBugs, moves, damagedPages, losses, scrubs,
    ]
    if world, others.contains(true) {
      throw ValidationError("The option --world cannot be combined with an option that selects another simulation.")
    }
  }

  func run() async throws {
    if backupDamage { return try await simulateBackupDamage() }
    if let groups { return try simulateScale(groups: groups) }
    if largeCommits { return try simulateLargeCommits() }
    if machines { return try simulateMachines() }
    if regions { return try simulateRegions() }
    if plantedBugs { return try await huntBugs() }
    if moves { return try simulateFleet(MoveSimulation.run) }
    if damagedPages { return try simulateFleet(PageDamageSimulation.run) }
    if losses { return try simulateFleet(LossSimulation.run) }
    if scrubs { return try simulateFleet(ScrubSimulation.run) }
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
    let load: SimulationOptions.Workload? = workload.name.flatMap(SimulationOptions.Workload.init(rawValue:))
    if let workload = workload.name, load == nil {
      throw ValidationError("The workload '\(workload)' does not exist. Use one of: \(Self.workloadNames).")
    }
    let result = campaign(policy: chosen, faults: faultClass, workload: load)
    if json {
      print(line(result.summary, seconds: result.seconds))
    } else {
      if seeds == 1, minutes == nil, result.summary.failures.isEmpty, let report = result.last {
        print(verbose ? report.explanation : report.description)
      }
      print(result.summary.description)
      print(
        note(
          "%.1f s, %.1f seeds/s on %d threads", result.seconds, Double(result.summary.runs) / result.seconds, threads))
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
    policy: (any ReplicationPolicy)?, faults: FaultClass?, workload: SimulationOptions.Workload?
  ) -> Result {
    let start = ContinuousClock.now
    let deadline = minutes.map { start + .milliseconds(Int64($0 * 60_000)) }
    let next = Atomic<UInt64>(0)
    let (count, first, isVerbose) = (seeds, seed, verbose && seeds == 1)
    let width = minutes == nil ? min(threads, Int(clamping: seeds)) : threads
    let progress = CampaignProgress(total: minutes == nil ? count : nil)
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
    let workers = (0..<max(1, width)).map { _ in
      WorkerThread {
        while true {
          let i = next.wrappingAdd(1, ordering: .relaxed).oldValue
          if let deadline { if ContinuousClock.now >= deadline { return } } else if i >= count { return }
          var options = world ? SimulationOptions(worldSeed: first &+ i) : SimulationOptions(seed: first &+ i)
          options.world?.encryption = SimulatedKey.encryption
          if let policy { options.policy = policy }
          if let faults { options.faults = faults }
          if let faults, faults != .all { options.world?.faults = [] }
          if let workload { options.workload = workload }
          if backup { options.isBackedUp = true }
          options.isVerbose = isVerbose
          var report = Simulation.run(options)
          if report.passed, count > 1 { report.story = [] }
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

  private func huntBugs() async throws {
    let storage = PlantedBugCampaign.table(seedsMax: hunt) { line in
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

  private func encode(_ value: some Codable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys]
    return (try? encoder.encode(value)).map { String(decoding: $0, as: UTF8.self) } ?? "{}"
  }
}

/// The value of `--workload`, which distinguishes the default from the same name on the command line.
struct WorkloadOption: ExpressibleByArgument {
  private(set) var name: String?

  init() {}
  init(argument: String) { name = argument }

  var defaultValueDescription: String { SimulationOptions.Workload.pages.rawValue }
}
