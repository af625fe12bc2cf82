#if Router && Etcd
  import BorealisSystem
  import Testing

  @testable import BorealisLifecycle

  extension ServiceSimulationTests {
    /// The default has a killed leader.
    private static let importSeeds: [UInt64] = Array(seeds.dropFirst(2).prefix(seeds.count / 6))
    /// This seed has a slow machine that is late to notice an outage of the backup destination.
    private static let rareImportSeeds: [UInt64] = [138_340_101_051_206]

    @Test(arguments: importSeeds + rareImportSeeds) func theServiceImportsClusters(seed: UInt64) async throws {
      let (violation, trace) = try await onThread(throwing: { try ServiceScenario.runImports(seed: seed) })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    /// Records an issue unless a seed has a violation that begins with `finding`.
    func findInImport(_ bug: ServiceBug, as finding: String) async throws {
      for seed: UInt64 in 0..<10 {
        let result = try await onThread(throwing: { try ServiceScenario.runImports(seed: seed, bug: bug) })
        if result.violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
