import ArgumentParser

/// `borealis-lab child`: the workloads that benchmarks and crash harnesses run in a process that they can kill.
struct ChildCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "child", shouldDisplay: false,
    subcommands: [CrashChild.self, SQLCrashChild.self, AccidentChild.self, ZoneLinks.Relay.self])
}
