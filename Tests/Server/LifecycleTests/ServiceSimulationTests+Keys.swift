#if Router && Etcd
  import BorealisSystem
  import Testing

  @testable import BorealisLifecycle

  extension ServiceSimulationTests {
    /// The default has a denial and a new named key as the first event.
    private static let keySeeds: [UInt64] = Array(seeds.prefix(max(2, seeds.count / 4)))
    /// In this seed, a rotation misses the volume on a machine that is just returning.
    private static let rareKeySeeds: [UInt64] = [200_611_008_243_119]

    @Test(arguments: keySeeds + rareKeySeeds) func theServiceRotatesAndLosesKeys(seed: UInt64) async throws {
      let (violation, trace) = try await onThread(throwing: { try ServiceScenario.runKeys(seed: seed) })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    /// Records an issue unless a seed that begins with `event` has a violation that begins with `finding`.
    func find(_ bug: ServiceBug, during event: ServiceScenario.KeyEvent, as finding: String) async throws {
      for seed in stride(from: event.rawValue, to: 60, by: ServiceScenario.KeyEvent.allCases.count) {
        let result = try await onThread(throwing: { try ServiceScenario.runKeys(seed: seed, bug: bug) })
        if result.violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
