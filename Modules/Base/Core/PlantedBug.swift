/// Deliberate faults of the protocol, switched on one at a time to prove that the simulator's checkers see them.
///
/// Programs outside this package cannot enable them.
package enum PlantedBug: String, CaseIterable, Sendable, Hashable {
  // Storage node
  case ackBeforeFlush
  case countReceiptNotSCL
  case forgetEpochOnRestart
  case forgetTruncationOnRestart
  case gossipResurrectsVoid
  case acceptStaleEpoch
  case collectIgnoringReadPoint
  case serveIncompleteRead
  case coalesceAboveMinReadPoint
  case tornTailAccepted
  case trustUnsyncedOnRestart
  case keepNoVersionsAhead
  case useStaleBytes
  case freeKeptChunk
  case forgetKeptChunks
  case installUnsyncedPack
  case freeOpenPack
  case loadCoalescesPastReaders
  case tailDropsUnheldRecords
  case countDamagedCopy
  case forgetDamageOnRestart
  case skipChangedPage
  case dropUnchangedPage
  case damagedPageBlocksCopy
  case reportUnacknowledgedTail
  case scrubOmitsJournal
  case scrubOmitsCopyDeltas
  case coalesceAroundLostRecord
  case forgetPagesAfterCompaction
  case indexAtWrongPositions
  case exportStopsAtDamagedLog
  // Writer
  case quorumThreeOfSix
  case countWithheldBatch
  case lostCommitWakeUp
  case evictDirtyPage
  case keepCacheAboveVDL
  case keepCacheOfOlderWriter
  case wakeOnVCLNotVDL
  case ignoreAllocationLimit
  case vdlAtNonConsistencyPoint
  case copyDeltaKeepsOldBase
  case periodicImageOmitsChange
  case changePublishedFrame
  case publishEvictedPageAsZeros
  case trustCachedBase
  case keepStaleLocalPage
  case trustOvertakenLocalRead
  case trustLocalFile
  // Reader
  case readerAppliesAboveVDL
  case partialMiniTransactionVisible
  case dropPendingMissRecords
  case forgetFormerCatalog
  case runPagesMisassigned
  case readerKeepsStaleLocalPage
  case keepLocalPagesAfterGap
  // Recovery and membership
  case sampleBeforeFencing
  case skipRepairBeforeOpening
  case reuseLSNAfterRecovery
  case recoverWithTwoAnswers
  case countUnhydratedMember
  case skipTruncation
  case epochWithoutOpening
  case commitsWaitForNewMembers
  case handOverUncopiedCommits
  case rebuildOnlyWithoutZone
  case declarationOnlyOnSurvivors
  // Backup
  case archiveAboveVDL
  case archiveLosesRecord
  case cutTakenForCommit
  case baseGoodFromItsBegin
  case collectLogOfBase
  case archiveVoidRecord
  case timeRoundsUp
  case restoreStalePage
  case baseOmitsPageLSN
  // Snapshots and holds
  case collectWithoutSecondLook
  case holdAfterPlan
  case collectLogOfSnapshot
  // Clones and backtracks
  case deltaOnInheritedPage
  case discardFallsThrough
  case hydrateOverNewer
  case hydratedForOldReadPoint
  case rewindKeepsMaps
  case ghostShows
  case writeAtEndOfCopyUndoesChanges
}
