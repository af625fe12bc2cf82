#if Router && Etcd
  import BorealisSystem
  import Testing

  @testable import BorealisLifecycle

  extension ServiceSimulationTests {
    /// The default has a missing share, a clock that is ahead and a missing engine as the first difference.
    private static let differenceSeeds: [UInt64] = Array(seeds.prefix(max(3, seeds.count / 4)))

    @Test(arguments: differenceSeeds) func theServiceCopesWithMachinesThatDiffer(seed: UInt64) async throws {
      let (violation, trace) = try await onThread(throwing: { try ServiceScenario.runDifferences(seed: seed) })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    /// Records an issue unless a seed that begins with `difference` has a violation that begins with `finding`.
    func find(_ bug: ServiceBug, during difference: ServiceScenario.Difference, as finding: String) async throws {
      for seed in stride(from: difference.rawValue, to: 200, by: ServiceScenario.Difference.allCases.count) {
        let result = try await onThread(throwing: { try ServiceScenario.runDifferences(seed: seed, bug: bug) })
        if result.violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
