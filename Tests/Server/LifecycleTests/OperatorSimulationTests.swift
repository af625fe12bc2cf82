#if Router && Etcd
  import BorealisSystem
  import Foundation
  import Testing

  @testable import BorealisLifecycle

  extension ServiceSimulationTests {
    private static func setting(_ name: String) -> UInt64? {
      ProcessInfo.processInfo.environment[name].flatMap { UInt64($0) }
    }
    /// The default has each procedure once.
    static let operatorSeeds: Range<UInt64> = {
      let first: UInt64 = setting("BOREALIS_SERVICE_SEED") ?? 0
      return first..<first + (setting("BOREALIS_SERVICE_SEEDS") ?? UInt64(OperatorScenario.Procedure.allCases.count))
    }()

    @Test(arguments: operatorSeeds) func theServiceSurvivesItsOperator(seed: UInt64) async throws {
      let count: Int = seed < UInt64(OperatorScenario.Procedure.allCases.count) ? 1 : 4
      let (violation, trace) = try await onThread(throwing: { try OperatorScenario.run(seed: seed, procedures: count) })
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
    }

    /// Records an issue unless a seed that performs `procedure` has a violation that begins with `finding`.
    func find(_ bug: ServiceBug, in procedure: OperatorScenario.Procedure, as finding: String) async throws {
      for seed in stride(from: procedure.rawValue, to: 140, by: OperatorScenario.Procedure.allCases.count) {
        let result = try await onThread(throwing: { try OperatorScenario.run(seed: seed, procedures: 1, bug: bug) })
        if result.violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
