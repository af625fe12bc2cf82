import ArgumentParser

/// What measures, breaks and shows Borealis: the tool offers these commands, and the tests use what is behind them.
package enum Laboratory {
  /// The demonstrations.
  package static let demos: [any ParsableCommand.Type] = [DemoCommand.self, VolumeDemoCommand.self]
  /// The simulator, the benchmarks, the crash harness and the soak, and what they run in processes of their own.
  package static let instruments: [any ParsableCommand.Type] = [
    SimulateCommand.self, BenchCommand.self, CrashCommand.self, SoakCommand.self, ChildCommand.self,
  ]
}
