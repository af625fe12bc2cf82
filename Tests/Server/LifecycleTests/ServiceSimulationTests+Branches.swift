#if Router && Etcd
  import BorealisSystem
  import Testing

  @testable import BorealisLifecycle

  extension ServiceSimulationTests {
    /// The default has a killed leader, and a jump of all clocks.
    private static let branchSeeds: [UInt64] = Array(seeds.dropFirst(2).prefix(seeds.count / 6))

    @Test(arguments: branchSeeds) func theServiceExpiresOnlyBranches(seed: UInt64) async throws {
      let (violation, trace) = try await onThread(throwing: { try ServiceScenario.runBranches(seed: seed) })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    /// Records an issue unless a seed has a violation that begins with `finding`.
    func findInBranches(_ bug: ServiceBug, as finding: String) async throws {
      for seed: UInt64 in 0..<4 {
        let result = try await onThread(throwing: { try ServiceScenario.runBranches(seed: seed, bug: bug) })
        if result.violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
