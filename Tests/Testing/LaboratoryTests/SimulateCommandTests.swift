import ArgumentParser
import Testing

@testable import BorealisLaboratory

/// How `borealis-lab sim` reads its arguments.
///
/// The parts named `sim-…` run the simulators.
@Suite struct SimulateCommandTests {
  private func refusal(_ line: String) -> String? {
    do { _ = try SimulateCommand.parse(line.split(separator: " ").map(String.init)) } catch {
      return SimulateCommand.message(for: error)
    }
    return nil
  }

  @Test func theHelpListsEverySimulator() {
    let help = SimulateCommand.helpMessage(columns: 120)
    for simulator in Simulator.all { #expect(help.contains("\n  \(simulator.name) ")) }
    #expect(Set(Simulator.all.map(\.name)).count == Simulator.all.count)
  }

  @Test func aSimulatorAcceptsExactlyTheOptionsThatItUses() {
    let flags: Set<Simulator.Option> = [.verbose, .json, .backup]
    for simulator in Simulator.all {
      for option in Simulator.Option.allCases {
        let said = refusal("\(simulator.name) --\(option.rawValue)" + (flags.contains(option) ? "" : " 2"))
        if simulator.options.contains(option) {
          #expect(said == nil)
        } else {
          #expect(said?.hasPrefix("The simulator \(simulator.name) does not use --\(option.rawValue).") == true)
        }
      }
      #expect(refusal("\(simulator.name) --threads 1") == nil)
    }
  }

  @Test(arguments: [
    ("--seeds 2", "Missing expected argument"), ("machines", "Use one of: world, "),
    ("moves losses", "Unexpected argument"), ("world --seeds 2 --minutes 1", "only one of"),
    ("world --seeds 2 --verbose", "a single seed"), ("hosts --minutes 1 --verbose", "a single seed"),
    ("world --json --verbose", "--json"), ("pages --seeds 0", "at least 1"), ("pages --threads 0", "at least 1"),
    ("pages --minutes nan", "above 0"),
  ])
  func badArgumentsAreRefused(line: String, reason: String) {
    #expect(refusal(line)?.contains(reason) == true, "\(refusal(line) ?? "accepted")")
  }
}
