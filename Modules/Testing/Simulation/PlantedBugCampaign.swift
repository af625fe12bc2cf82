import BorealisCore
import BorealisReplicationPolicy

/// Tests the checkers: enables one planted bug at a time and runs seeds until a checker detects it.
package enum PlantedBugCampaign {
  /// The result of the search for one bug.
  package struct Finding: Sendable {
    package var bug: PlantedBug
    /// The number of seeds that ran until the bug was detected, or nil if it was not.
    package var seeds: Int?
    /// The first report with a violation.
    package var report: SimulationReport?
    /// The invariants that should find it.
    package var expected: [Invariant]
    package var violation: Violation? { report?.violations.first }
    /// Whether one of the expected invariants detected the bug.
    package var isAsExpected: Bool {
      guard let violation else { return false }
      return expected.contains(violation.invariant)
    }
  }

  /// The invariants that a bug breaks, the most direct first.
  ///
  /// The comments below explain the less obvious entries. `.machine` stands for a state machine's checks of itself, and
  /// `.liveness` for an operation that never completes.
  package static func expected(_ bug: PlantedBug) -> [Invariant] {
    switch bug {
    case .ackBeforeFlush: [.i2, .i1]
    case .countReceiptNotSCL: [.i1, .i2]
    // I10: when the writer's next message arrives, the node mistakes the forgotten epoch for a new one. A new epoch
    // fences the earlier readers, so the node raises PGMRPL above read points that are in fact still in use.
    case .forgetEpochOnRestart: [.i2, .i6, .i10]
    case .forgetTruncationOnRestart: [.i2, .i4]
    case .gossipResurrectsVoid: [.i4, .i9, .i2]
    // I10: the node also accepts the fenced writer's reads, at read points that the new writer has released.
    case .acceptStaleEpoch: [.i6, .i10]
    // I8: if the removed versions are of catalog pages, which the oracle does not track, the first symptom is a reader
    // that treats existing pages as absent.
    case .collectIgnoringReadPoint: [.i10, .i9, .i8]
    case .serveIncompleteRead: [.i9]
    case .coalesceAboveMinReadPoint, .loadCoalescesPastReaders: [.i9, .i10, .machine]
    // Liveness: a node cannot serve records that its SCL includes but its disk lacks.
    case .tornTailAccepted: [.i3, .i2, .i9, .machine, .liveness]
    // If the journal already refers to the lost records, the node reports damage on a healthy disk (`.machine`).
    case .trustUnsyncedOnRestart: [.i1, .i2, .machine, .liveness]
    case .keepNoVersionsAhead: [.i19]
    // The node uses bytes that it read from a disk location before that location was reused. Those bytes fail
    // verification, so instead of serving a wrong page, the node reports damage on a healthy disk.
    case .useStaleBytes: [.machine]
    case .freeKeptChunk, .forgetKeptChunks, .installUnsyncedPack, .freeOpenPack: [.machine]
    case .countDamagedCopy, .forgetDamageOnRestart: [.machine]
    case .tailDropsUnheldRecords: [.i1]
    case .skipChangedPage, .dropUnchangedPage: [.i9, .i8, .i11, .machine]
    case .damagedPageBlocksCopy: [.liveness]
    case .restoreStalePage: [.i9]
    case .reportUnacknowledgedTail: [.machine]
    case .scrubOmitsJournal: [.machine]
    case .scrubOmitsCopyDeltas: [.liveness]
    // If the wrong page belongs to the catalog, which the oracle does not track, an instance notices it first.
    case .coalesceAroundLostRecord, .forgetPagesAfterCompaction: [.i9, .i8, .i10, .i11, .machine]
    case .indexAtWrongPositions: [.machine]
    case .exportStopsAtDamagedLog: [.machine]
    case .quorumThreeOfSix, .countWithheldBatch: [.i1]
    case .lostCommitWakeUp: [.liveness]
    case .evictDirtyPage: [.i11]
    case .keepCacheAboveVDL: [.i11, .machine]
    // I9: the writer logs only the bytes that differ from its stale cached page, so the nodes build a wrong page.
    case .keepCacheOfOlderWriter: [.i11, .i9, .i10]
    case .wakeOnVCLNotVDL: [.i1]
    case .ignoreAllocationLimit: [.i5]
    case .vdlAtNonConsistencyPoint: [.i2]
    // A node that finds the wrong base reports damage on a healthy disk (`.machine`).
    case .copyDeltaKeepsOldBase: [.i11, .i9, .i8, .machine]
    case .periodicImageOmitsChange: [.i11, .i9, .i8, .i10]
    case .changePublishedFrame, .publishEvictedPageAsZeros: [.i11]
    case .trustCachedBase: [.i11, .i8, .i9, .i10, .prefix]
    // I9 and I10: the wrong page becomes the base of a delta, so the nodes build a wrong page.
    case .keepStaleLocalPage, .trustOvertakenLocalRead, .trustLocalFile: [.i11, .i9, .i10, .i8]
    case .readerKeepsStaleLocalPage, .keepLocalPagesAfterGap: [.i8]
    case .readerAppliesAboveVDL: [.i8]
    case .partialMiniTransactionVisible: [.i8]
    case .dropPendingMissRecords: [.i8]
    // A reader that attaches again discards the catalog that its open read points still need, so reads at those read
    // points can differ from the oracle.
    case .forgetFormerCatalog: [.i9, .i8]
    case .runPagesMisassigned: [.i8, .i9]
    // Liveness: recovery may count records that are lost before it copies them to a write quorum, and then stalls.
    case .sampleBeforeFencing: [.i1, .i6, .liveness]
    case .skipRepairBeforeOpening: [.i1]
    case .reuseLSNAfterRecovery: [.i16, .i3]
    // I9: recovery finds too low a tail for a group, so a segment that lacks records is allowed to serve reads.
    case .recoverWithTwoAnswers: [.i6, .i1, .i9]
    // The writer counts a member that lacks the records, and so announces a VDL without a write quorum (I1). The
    // writer's own check of its PGCL (`.machine`) detects that too.
    case .countUnhydratedMember: [.i7, .i1, .machine]
    // Segments reject reads of an epoch whose truncation list they lack, so the usual symptom is a stall.
    case .skipTruncation: [.i4, .i9, .i3, .i2, .liveness]
    // Two writers with the same epoch issue the same LSNs.
    case .epochWithoutOpening: [.i17, .i16, .i3]
    case .commitsWaitForNewMembers: [.liveness]
    case .handOverUncopiedCommits: [.i7, .i1]
    case .rebuildOnlyWithoutZone: [.liveness]
    case .declarationOnlyOnSurvivors: [.i1]
    case .archiveAboveVDL, .archiveLosesRecord, .cutTakenForCommit, .archiveVoidRecord: [.i23]
    // A base backup is used for a commit that is older than some of its pages. The invariant depends on whether a
    // restore, a clone or a backtrack reads those pages first.
    case .baseGoodFromItsBegin: [.i13, .i12, .i14]
    case .timeRoundsUp: [.i13]
    // A restore applies a copy delta to a page that already contains it, and fails.
    case .baseOmitsPageLSN: [.machine, .i13, .i12, .i14, .i20, .i21]
    case .collectLogOfBase, .collectWithoutSecondLook, .holdAfterPlan, .collectLogOfSnapshot: [.i20]
    case .deltaOnInheritedPage, .discardFallsThrough, .hydrateOverNewer, .hydratedForOldReadPoint, .ghostShows:
      [.i21, .i13]
    case .rewindKeepsMaps: [.i14]
    case .writeAtEndOfCopyUndoesChanges: [.i21, .i13]
    }
  }

  /// The bugs that are searched for with the unchanged options of `borealis-lab sim world`.
  package static let foundInWorld: [PlantedBug] = [
    .trustCachedBase, .scrubOmitsCopyDeltas, .scrubOmitsJournal, .coalesceAroundLostRecord, .forgetPagesAfterCompaction,
    .indexAtWrongPositions, .exportStopsAtDamagedLog,
    .writeAtEndOfCopyUndoesChanges, .rebuildOnlyWithoutZone, .declarationOnlyOnSurvivors,
  ]

  /// Returns the seed's options, adjusted to the faults, workload and policy that expose the bug.
  package static func options(_ bug: PlantedBug, seed: UInt64) -> SimulationOptions {
    var options = foundInWorld.contains(bug) ? SimulationOptions(worldSeed: seed) : SimulationOptions(seed: seed)
    options.plantedBug = bug
    guard options.world == nil else { return options }
    switch bug {
    case .quorumThreeOfSix: options.policy = AuroraPolicy()
    case .countWithheldBatch: (options.policy, options.rotatesZones, options.faults) = (AuroraPolicy(), true, [])
    case .useStaleBytes: options.faults = [.slowDisk]
    case .freeKeptChunk, .forgetKeptChunks:
      options.policy = MirroredPagesPolicy()
      options.faults.formUnion([.nodeCrash])
    case .installUnsyncedPack: options.faults.formUnion([.nodeCrash, .zoneOutage])
    case .freeOpenPack: (options.objects, options.pagesPerObject, options.hotChanges) = (1, 2, 0)
    case .tailDropsUnheldRecords:
      (options.policy, options.chunkBytes, options.hotChanges) = (FullAndTailPolicy(), 8 << 10, 0)
      options.faults = [.nodeCrash, .slowDisk, .partition]
    case .loadCoalescesPastReaders: (options.hasSustainedLoads, options.chunkBytes) = (true, 8 << 10)
    case .keepNoVersionsAhead: options.hotChanges = 10
    case .skipChangedPage, .dropUnchangedPage:
      // These bugs are in the page copy, which happens when a node misses records that its peers then coalesce. Some of
      // the node's pages must also stay unchanged meanwhile.
      (options.policy, options.chunkBytes, options.hotChanges) = (AuroraPolicy(), 8 << 10, 0)
      (options.objects, options.pagesPerObject) = (3, 40)
      options.faults = [.nodeCrash, .zoneOutage, .partition]
    case .reportUnacknowledgedTail: options.faults.formUnion([.writerCrash, .twoWriters, .partition, .loss])
    case .trustUnsyncedOnRestart:
      // A node must be killed during a sync, acknowledge a duplicate of the unsynced records after its restart, and
      // lose power before its next sync completes.
      (options.policy, options.faults, options.crashesDuringSyncs) = (AuroraPolicy(), [.duplication], true)
      options.network.duplicatePerMille = 500
    case .ackBeforeFlush, .forgetEpochOnRestart, .tornTailAccepted:
      options.faults.formUnion([.nodeCrash, .zoneOutage, .writerCrash])
    case .forgetTruncationOnRestart, .gossipResurrectsVoid, .skipTruncation, .reuseLSNAfterRecovery,
      .sampleBeforeFencing, .skipRepairBeforeOpening, .acceptStaleEpoch:
      if options.policy.copies == 1 { options.policy = AuroraPolicy() }
      options.faults.formUnion([.writerCrash, .twoWriters, .nodeCrash, .partition, .loss, .delay])
    case .keepCacheAboveVDL, .keepCacheOfOlderWriter: options.faults.formUnion([.writerCrash, .twoWriters])
    case .recoverWithTwoAnswers:
      // The first two nodes to respond must both be behind, which requires widely varying latencies.
      options.policy = AuroraPolicy()
      options.nodesPerZone = 2
      options.faults = [.writerCrash, .twoWriters, .slowDisk, .loss, .delay, .partition]
      options.faultInterval = 40_000_000
      options.network.slowPerMille = 100
      options.network.lossPerMille = 100
    case .countUnhydratedMember, .handOverUncopiedCommits:
      if options.policy.copies == 1 { options.policy = AuroraPolicy() }
      options.spares = max(1, options.spares)
      options.faults.formUnion([.membership, .loss, .partition, .slowDisk])
    case .epochWithoutOpening:
      if options.policy.copies == 1 { options.policy = AuroraPolicy() }
      options.faults.formUnion([.metadataAmnesia, .writerCrash, .twoWriters, .partition, .delay])
    case .runPagesMisassigned: (options.readers, options.cachePages, options.faults) = (2, 4, [])
    case .readerAppliesAboveVDL, .partialMiniTransactionVisible, .dropPendingMissRecords, .forgetFormerCatalog:
      options.readers = max(2, options.readers)
    case .archiveAboveVDL, .archiveLosesRecord, .cutTakenForCommit, .baseGoodFromItsBegin, .collectLogOfBase,
      .timeRoundsUp, .collectWithoutSecondLook, .holdAfterPlan, .collectLogOfSnapshot, .deltaOnInheritedPage,
      .discardFallsThrough, .hydrateOverNewer, .hydratedForOldReadPoint, .rewindKeepsMaps, .ghostShows:
      options.isBackedUp = true
    case .copyDeltaKeepsOldBase: options.logsCopyDeltas = true
    case .periodicImageOmitsChange:
      (options.policy, options.logsCopyDeltas, options.deltasPerImage) = (AuroraPolicy(), true, 3)
    case .changePublishedFrame: options.sharesCache = true
    case .publishEvictedPageAsZeros: (options.sharesCache, options.cachePages) = (true, 5)
    case .keepStaleLocalPage, .trustOvertakenLocalRead, .trustLocalFile, .readerKeepsStaleLocalPage,
      .keepLocalPagesAfterGap:
      (options.localChunkPages, options.cachePages, options.objects, options.readers) = (2, 5, 3, 2)
      options.faults.formUnion([.partition, .loss])
    case .baseOmitsPageLSN: (options.logsCopyDeltas, options.isBackedUp) = (true, true)
    case .archiveVoidRecord:
      // A node that missed a recovery must be asked for records before it receives the truncation list.
      options.isBackedUp = true
      options.policy = AuroraPolicy()
      options.faults.formUnion([.writerCrash, .twoWriters, .partition, .loss, .delay])
    default: break
    }
    return options
  }

  /// Runs at most `seedsMax` seeds, starting at `first`, until one detects the bug.
  package static func hunt(_ bug: PlantedBug, from first: UInt64 = 1, seedsMax: Int) -> Finding {
    var finding = Finding(bug: bug, expected: expected(bug))
    for i in 0..<seedsMax {
      let options = options(bug, seed: first &+ UInt64(i))
      let report =
        switch bug {
        case .commitsWaitForNewMembers: MoveSimulation.run(options)
        case .damagedPageBlocksCopy, .restoreStalePage: PageDamageSimulation.run(options)
        case .countDamagedCopy, .forgetDamageOnRestart: ScrubSimulation.run(options)
        default: Simulation.run(options)
        }
      if !report.passed {
        finding.seeds = i + 1
        finding.report = report
        break
      }
    }
    return finding
  }

  /// Searches for every bug and returns the text of `Modules/Testing/PlantedBugs.md`.
  ///
  /// - Parameter onFinding: receives one line for each bug as soon as its result is known.
  package static func table(seedsMax: Int, onFinding: (String) -> Void = { _ in }) -> (text: String, found: Int) {
    var rows: [String] = []
    var found = 0
    for bug in PlantedBug.allCases {
      let finding = hunt(bug, seedsMax: seedsMax)
      if finding.seeds != nil { found += 1 }
      let seeds = finding.seeds.map(String.init) ?? "not detected in \(seedsMax)"
      let who = finding.violation.map(\.invariant.rawValue) ?? "-"
      let expected = finding.expected.map(\.rawValue).joined(separator: ", ")
      let what = finding.violation.map { cell($0.text) } ?? ""
      rows.append("| `\(bug.rawValue)` | \(expected) | \(who) | \(seeds) | \(what) |")
      onFinding("\(bug.rawValue): \(who), seeds \(seeds)")
    }
    let head = """
      # Planted bugs

      This page is generated by `borealis-lab sim planted-bugs`. Do not edit it.

      A planted bug is a deliberate defect in the storage or backup code that only tests can enable. Planted bugs show
      that the simulator's invariant checks detect real errors. The command enables one bug at a time and runs seeds,
      starting at 1, until a check fails. The simulator detected \(found) of the \(PlantedBug.allCases.count) bugs.

      "Expected" lists the invariants that the bug can violate, and "Detected by" names the one that failed first.
      `Modules/Testing/Simulation/Invariant.swift` defines the invariants.

      | Bug | Expected | Detected by | Seeds needed | Reported violation |
      | --- | --- | --- | --- | --- |

      """
    return (head + rows.joined(separator: "\n") + "\n", found)
  }

  private static func cell(_ text: String) -> String {
    String(text.map { $0 == "|" ? "/" : $0 })
  }
}
