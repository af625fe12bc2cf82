import ArgumentParser

/// The `borealis-lab` program, which keeps the simulators, the benchmarks and the crash harness out of the server.
@main
struct Laboratory: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "borealis-lab", abstract: "Run the simulators, the benchmarks and the crash tests of Borealis.",
    subcommands: [SimulateCommand.self, BenchCommand.self, CrashCommand.self, ChildCommand.self])
}
