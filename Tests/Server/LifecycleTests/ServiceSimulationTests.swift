#if Router && Etcd
  import BorealisSystem
  import Foundation
  import Testing

  @testable import BorealisLifecycle

  @Suite(.serialized) struct ServiceSimulationTests {
    /// The default has each fault once as the first one.
    private static let seeds: Range<UInt64> = {
      func number(_ name: String) -> UInt64? { ProcessInfo.processInfo.environment[name].flatMap { UInt64($0) } }
      let first = number("BOREALIS_SERVICE_SEED") ?? 0
      return first..<first + (number("BOREALIS_SERVICE_SEEDS") ?? UInt64(ServiceScenario.Fault.allCases.count))
    }()

    /// These seeds have a slow leader, a new leader and a hanging disk, two reported writers, and a slow resume.
    private static let rareSeeds: [UInt64] = [1_100_175, 2_200_153, 2_200_170, 4_400_021]

    private func run(_ seed: UInt64, _ bug: ServiceBug? = nil) async throws -> (violation: String?, trace: [String]) {
      try await onThread(throwing: { try ServiceScenario.run(seed: seed, bug: bug) })
    }

    @Test(arguments: seeds + rareSeeds) func theServiceKeepsItsPromises(seed: UInt64) async throws {
      let (violation, trace) = try await run(seed)
      #expect(violation == nil, "\(trace.joined(separator: "\n"))")
      if seed == Self.seeds.first {
        #expect(try await run(seed).trace == trace, "the same seed must give the same run")
      }
    }

    @Test(arguments: ServiceBug.allCases) func plantedBugIsFound(bug: ServiceBug) async throws {
      let (fault, finding): (ServiceScenario.Fault, String) =
        switch bug {
        case .answerBeforeCommit: (.leaderKilled, "lost request")
        case .deleteClosedVolume: (.powerLoss, "lost volume")
        case .serveWithoutLease: (.isolation, "stale read")
        case .stopWriterWithoutLease, .ignoreOverload: (.overload, "needless restart")
        case .disconnectWithoutLease: (.overload, "needless disconnection")
        case .takeWriterBack: (.brokenLink, "needless restart")
        case .restoreIntoView: (.hostsKilled, "failed request")
        case .giveUpDuringFault: (.powerLoss, "failed request")
        case .awaitDestination: (.leaderKilled, "no answer")
        case .ignoreBrokenDisk: (.readOnlyDisk, "no commit")
        case .leaveNodesStopped, .keepKeys: (.readOnlyDisk, "not quiet")
        case .keepUnfitLeader, .hideBrokenLink: (.brokenLink, "wrong report")
        }
      for seed in stride(from: fault.rawValue, to: 400, by: ServiceScenario.Fault.allCases.count) {
        if try await run(seed, bug).violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
