import BorealisSimulation

/// A simulator that `borealis-lab sim` runs by its name.
struct Simulator: Sendable {
  /// The options of `borealis-lab sim`, by their names on the command line.
  enum Option: String, CaseIterable, Sendable {
    case seed, seeds, minutes, threads, verbose, json, policy, faults, workload, backup, groups, nodes, hunt, output
  }

  let name: String
  let summary: String
  /// The options that the simulator uses; the command refuses all others.
  let options: Set<Option>
  let run: @Sendable (SimulateCommand) async throws -> Void

  private static let campaign: Set<Option> = [.seed, .seeds, .minutes]
  private static let storage: Set<Option> = campaign.union([.threads, .verbose, .json, .policy, .faults])

  static let all: [Simulator] = [
    Simulator(
      name: "world", summary: "A volume with any features, limits and faults.",
      options: storage.union([.workload, .backup])
    ) { try $0.simulateStorage(SimulationOptions.init(worldSeed:)) },
    Simulator(name: "pages", summary: "A volume whose clients change random pages.", options: storage) {
      try $0.simulateStorage { SimulationOptions(seed: $0) }
    },
    Simulator(name: "sql", summary: "A volume whose clients behave like SQLite.", options: storage) {
      try $0.simulateStorage { seed in
        var options: SimulationOptions = SimulationOptions(seed: seed)
        options.workload = .sql
        return options
      }
    },
    Simulator(
      name: "backup", summary: "A volume with a backup, restores, clones and backtracks.",
      options: storage.union([.workload])
    ) {
      try $0.simulateStorage { seed in
        var options: SimulationOptions = SimulationOptions(seed: seed)
        options.isBackedUp = true
        return options
      }
    },
    Simulator(
      name: "backup-damage", summary: "Weeks of a backup whose objects are damaged.",
      options: campaign.union([.threads, .verbose])
    ) { try await $0.simulateBackupDamage() },
    Simulator(name: "large-commits", summary: "Large commits, with a crash after each step.", options: campaign) {
      try $0.simulateLargeCommits()
    },
    Simulator(name: "moves", summary: "The loss of a machine while segments move.", options: campaign) {
      try $0.simulateFleet(MoveSimulation.run)
    },
    Simulator(name: "scrubs", summary: "Bursts of damage on a node, and then lost copies.", options: campaign) {
      try $0.simulateFleet(ScrubSimulation.run)
    },
    Simulator(name: "damaged-pages", summary: "Pages that are damaged on every copy.", options: campaign) {
      try $0.simulateFleet(PageDamageSimulation.run)
    },
    Simulator(name: "losses", summary: "The permanent loss of several copies.", options: campaign) {
      try $0.simulateFleet(LossSimulation.run)
    },
    Simulator(
      name: "hosts", summary: "Hosts and failover controllers on several machines.",
      options: campaign.union([.verbose])
    ) { try $0.simulateHosts() },
    Simulator(
      name: "regions", summary: "A global database with partitions and switchovers.",
      options: campaign.union([.verbose])
    ) { try $0.simulateRegions() },
    Simulator(
      name: "scale", summary: "The messages and memory of a very large volume.", options: [.seed, .groups, .nodes]
    ) { try $0.simulateScale() },
    Simulator(
      name: "planted-bugs", summary: "Which check finds each planted bug of the storage.", options: [.hunt, .output]
    ) { try await $0.huntBugs() },
    Simulator(name: "backup-damage-bugs", summary: "The same for the bugs of backup-damage.", options: [.hunt]) {
      try await $0.requireDamageBugs()
    },
    Simulator(name: "large-commits-bugs", summary: "The same for the bugs of large-commits.", options: [.hunt]) {
      try $0.huntLargeCommitBugs()
    },
  ]
}
