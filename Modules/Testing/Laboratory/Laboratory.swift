import ArgumentParser

/// The `borealis-lab` program: the demos, the simulator, the benchmarks, the crash harness and the soak test.
///
/// These are kept out of the server's binary. `borealis` executes this program for the commands below, so the help text
/// calls the program `borealis`.
@main
struct Laboratory: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "borealis",
    abstract: "Run the demos, the simulator, the benchmarks and the crash tests of Borealis.",
    subcommands: [
      DemoCommand.self, VolumeDemoCommand.self, SimulateCommand.self, BenchCommand.self, CrashCommand.self,
      SoakCommand.self, ChildCommand.self,
    ])
}
