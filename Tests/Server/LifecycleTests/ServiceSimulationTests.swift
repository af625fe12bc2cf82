#if Router && Etcd
  import BorealisSystem
  import Foundation
  import Testing

  @testable import BorealisLifecycle

  @Suite(.serialized) struct ServiceSimulationTests {
    /// The default has each fault once as the first one.
    static let seeds: Range<UInt64> = {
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
      switch bug {
      case .answerBeforeCommit: try await find(bug, during: .leaderKilled, as: "lost request")
      case .deleteClosedVolume: try await find(bug, during: .powerLoss, as: "lost volume")
      case .serveWithoutLease: try await find(bug, during: .isolation, as: "stale read")
      case .stopWriterWithoutLease, .ignoreOverload: try await find(bug, during: .overload, as: "needless restart")
      case .disconnectWithoutLease: try await find(bug, during: .overload, as: "needless disconnection")
      case .takeWriterBack: try await find(bug, during: .brokenLink, as: "needless restart")
      case .restoreIntoView: try await find(bug, during: .hostsKilled, as: "failed request")
      case .giveUpDuringFault: try await find(bug, during: .powerLoss, as: "failed request")
      case .awaitDestination: try await find(bug, during: .leaderKilled, as: "no answer")
      case .keepWrongZone: try await find(bug, in: .removeWithEarlierRelease, as: "not healthy")
      case .trustMountPoint: try await find(bug, in: .rebuildWithoutShare, as: "empty service")
      case .keepOutdatedReplica: try await find(bug, in: .rebuildTwice, as: "no leader")
      case .ignoreBrokenDisk: try await find(bug, during: .readOnlyDisk, as: "wrong report")
      case .leaveNodesStopped, .keepKeys: try await find(bug, during: .readOnlyDisk, as: "not quiet")
      case .keepUnfitLeader, .hideBrokenLink: try await find(bug, during: .brokenLink, as: "wrong report")
      case .ignoreMarks: try await find(bug, during: .missingShare, as: "misplaced backup")
      case .hideDifferences: try await find(bug, during: .missingEngine, as: "wrong OK")
      case .ignoreAbilities: try await find(bug, during: .missingEngine, as: "misplaced instance")
      case .keepFailingHost: try await find(bug, during: .brokenServer, as: "no commit")
      case .trustOwnClock: try await find(bug, during: .clockAhead, as: "lost backup")
      case .rotateOnlyRunningClusters, .forgetRetainedBackups:
        try await find(bug, during: .newNamedKey, as: "lost data")
      case .trustAbsentMachine: try await find(bug, during: .newDefaultKey, as: "lost data")
      case .ignoreKeyVersions: try await find(bug, during: .newVersion, as: "lost data")
      case .skipAdmission: try await findInImport(bug, as: "unchecked roles")
      case .releaseSourceEarly: try await findInImport(bug, as: "lost source")
      case .expireByTag, .expireByOwnClock: try await findInBranches(bug, as: "lost cluster")
      case .skipCleaning: try await findInBranches(bug, as: "uncleaned branch")
      case .needAllKeys: try await find(bug, during: .denial, as: "no ")
      case .ignoreRevocation: try await find(bug, during: .denial, as: "no commit: single")
      }
    }
    private func find(_ bug: ServiceBug, during fault: ServiceScenario.Fault, as finding: String) async throws {
      for seed in stride(from: fault.rawValue, to: 400, by: ServiceScenario.Fault.allCases.count) {
        if try await run(seed, bug).violation?.hasPrefix(finding) == true { return }
      }
      Issue.record("no seed has found \(bug)")
    }
  }
#endif
