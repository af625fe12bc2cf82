import ArgumentParser
import Borealis
import BorealisSimulation
import Foundation

/// `borealis-lab sim`.
struct SimulateCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sim",
    abstract: "Run Borealis in a deterministic simulator that injects faults and checks invariants.",
    discussion: """
      A simulator runs the real state machines on simulated clocks, disks and networks. A seed determines the \
      configuration, the workload and all faults of a run, so the same seed has the same result on every machine.

      When a run fails, the command prints the seed and the violation, and exits with status 1. To reproduce the \
      failure, run `borealis-lab sim NAME --seed SEED` with the same --policy, --faults, --workload and --backup.

      Simulators:
      \(Simulator.all.map { "  " + $0.name.padding(toLength: 20, withPad: " ", startingAt: 0) + $0.summary }.joined(separator: "\n"))
      """)

  @Argument(help: "The simulator to run. It refuses the options that it does not use.") var name: String
  @Option(help: "The first seed, which can be any unsigned 64-bit integer. Default: 1.") var seed: UInt64?
  @Option(help: "The number of consecutive seeds to run. Default: 1.") var seeds: UInt64?
  @Option(help: "Run consecutive seeds for this many minutes, instead of --seeds.") var minutes: Double?
  @Option(help: "The number of parallel seeds. Default: the number of CPUs. Simulators with one thread accept only 1.")
  var threads: Int?
  @Flag(help: "Print every event of a single seed.") var verbose: Bool = false
  @Flag(help: "Print one JSON object per line: one for each failed run, and one for the summary.")
  var json: Bool = false
  @Option(help: "Use this replication policy for every seed: \(Self.policyNames).") var policy: String?
  @Option(help: "Inject these faults for every seed: \(Self.faultNames).") var faults: String?
  @Option(help: "Use this workload for every seed of world or backup: \(Self.workloadNames).") var workload: String?
  @Flag(help: "Back up the volume in every seed of world.") var backup: Bool = false
  @Option(help: "The number of protection groups of scale. Default: 13108, which is 128 TiB.") var groups: Int?
  @Option(help: "The number of storage nodes of scale. Default: 100.") var nodes: Int?
  @Option(help: "The maximum number of seeds to try for each planted bug. Default: 500.") var hunt: Int?
  @Option(help: "Write the table of planted-bugs to this file.") var output: String?

  static let policyNames: String = BuiltInPolicies.all.map(\.name).joined(separator: ", ")
  static let workloadNames: String = SimulationOptions.Workload.allCases.map(\.rawValue).joined(separator: ", ")
  static let faultNames: String =
    "all, none, network, or a comma-separated list of " + FaultClass.named.map(\.name).joined(separator: ", ")

  var firstSeed: UInt64 { seed ?? 1 }
  /// The number of seeds to run, or nil for a campaign that runs for a fixed time.
  var seedCount: UInt64? { minutes == nil ? seeds ?? 1 : nil }
  var threadCount: Int { threads ?? ProcessInfo.processInfo.activeProcessorCount }
  var huntedSeeds: Int { hunt ?? 500 }

  /// Starts the campaign's clock, and returns a function that says whether another run follows a number of runs.
  func startCampaign() -> @Sendable (_ runs: UInt64) -> Bool {
    if let seedCount { return { $0 < seedCount } }
    let deadline: ContinuousClock.Instant = ContinuousClock.now + .seconds((minutes ?? 0) * 60)
    return { _ in ContinuousClock.now < deadline }
  }

  func validate() throws {
    let simulator: Simulator = try simulator()
    // One thread is what every simulator can do.
    let unused: Simulator.Option? = Simulator.Option.allCases.first {
      isGiven($0) && !simulator.options.contains($0) && !($0 == .threads && threads == 1)
    }
    if let unused {
      let used: [String] = Simulator.Option.allCases.filter(simulator.options.contains).map { "--\($0.rawValue)" }
      throw ValidationError(
        "The simulator \(name) does not use --\(unused.rawValue). Its options are \(used.joined(separator: ", ")).")
    }
    guard seeds == nil || minutes == nil else { throw ValidationError("Specify only one of --seeds and --minutes.") }
    guard !verbose || seedCount == 1 && !json else {
      throw ValidationError("--verbose needs a single seed, and cannot be combined with --json.")
    }
    guard seeds != 0, threadCount > 0, huntedSeeds > 0 else {
      throw ValidationError("--seeds, --threads and --hunt must be at least 1.")
    }
    if let minutes, !(minutes > 0 && minutes <= 1_000_000) {
      throw ValidationError("--minutes must be above 0 and at most 1000000.")
    }
  }

  func run() async throws { try await simulator().run(self) }

  private func simulator() throws -> Simulator {
    guard let found = Simulator.all.first(where: { $0.name == name }) else {
      let names: String = Simulator.all.map(\.name).joined(separator: ", ")
      throw ValidationError("The simulator '\(name)' does not exist. Use one of: \(names).")
    }
    return found
  }

  private func isGiven(_ option: Simulator.Option) -> Bool {
    switch option {
    case .seed: seed != nil
    case .seeds: seeds != nil
    case .minutes: minutes != nil
    case .threads: threads != nil
    case .verbose: verbose
    case .json: json
    case .policy: policy != nil
    case .faults: faults != nil
    case .workload: workload != nil
    case .backup: backup
    case .groups: groups != nil
    case .nodes: nodes != nil
    case .hunt: hunt != nil
    case .output: output != nil
    }
  }
}
