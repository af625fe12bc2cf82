import BorealisCore
import BorealisStorageBackend

/// A background job in progress, with the changes to apply in memory if it succeeds.
struct BackgroundJob: Sendable {
  var kind: BackgroundOutcome.Kind
  /// The number of facts, from the front of the queue, that the job makes durable.
  var facts = 0
  var sealed: SealedChunk?
  /// The last missing chunk that the job records as retired.
  var forgotten: UInt64?
  var retired: [UInt64] = []
  /// Facts that become durable with the pages.
  var factsWithPages: [JournalFact] = []
}

extension NodeStore {
  /// Returns whether jobs of this kind are suspended after a failure; `retryBackground` resumes them.
  private func isWaiting(_ kind: BackgroundOutcome.Kind) -> Bool { waiting >> UInt16(kind.rawValue) & 1 == 1 }

  /// The kind of work to do next.
  private var nextKind: BackgroundOutcome.Kind? {
    guard job == nil else { return nil }
    if journal.isFrameInDoubt || journal.isHeaderInDoubt {
      // A failed journal write must be repaired first, because other jobs would depend on state that may not be
      // durable. If the repair has failed too, free log slots may release their disk space, because the next attempt
      // may need it.
      return !isWaiting(.repair) ? .repair : isWaiting(.release) || !log.wantsEmptying ? nil : .release
    }
    func can(_ kind: BackgroundOutcome.Kind, _ wanted: Bool) -> Bool { wanted && !isWaiting(kind) }
    if can(.facts, !facts.isEmpty) { return .facts }
    // On a nearly full disk, free log slots release their disk space first, because the other jobs may need it.
    if can(.release, log.wantsEmptying) { return .release }
    if can(.reserve, log.wantsReserve) { return .reserve }
    let compacts = can(
      .compaction, journal.wantsCompaction(configuration.limits, pages: pages.table.slotCount))
    // Compaction alternates with the other jobs, so that neither starves.
    if compacts, lastKind != .compaction { return .compaction }
    let forgets: Bool = log.missingChunkToForget(after: journal.state.lastSealed) != nil
    if can(.seal, log.chunkToJournal != nil || log.chunkToSeal != nil || forgets) { return .seal }
    let hasPages = pages.hasStaged || !retires.isEmpty || !pages.kept.vacated.isEmpty
    if can(.pages, hasPages && pack.isReady) { return .pages }
    if compacts { return .compaction }
    if can(.release, pages.wantsRelease || log.wantsHollowing) { return .release }
    return nil
  }

  /// Whether `nextBackgroundJob` has something to do.
  package var hasBackgroundWork: Bool { nextKind != nil }

  /// Begins the job that `nextKind` selects and returns its disk operations, or nil if no job can begin.
  ///
  /// `factsWithPages` describes the state after the staged pages are installed and the staged chunks are retired. A
  /// page job writes these facts in the same journal frame, and any other job ignores them.
  package mutating func nextBackgroundJob(withPages factsWithPages: [JournalFact] = []) -> [StorageOperation]? {
    guard let kind = nextKind else { return nil }
    var new = BackgroundJob(kind: kind)
    var operations: [StorageOperation] = []
    switch kind {
    case .facts, .repair:
      new.facts = facts.count
      operations = journal.beginAppend(facts.map { .fact($0) })
    case .reserve: operations = log.beginReserve()
    case .seal:
      // Sealing takes two jobs. The first writes the chunk's index. After a flush of the log has synced the index, the
      // second writes the journal entry.
      if let i = log.chunkToJournal {
        let entry = log.sealedEntry(i)
        new.sealed = entry
        operations = journal.beginAppend([.chunkSealed(entry)])
      } else if let i = log.chunkToSeal {
        operations = log.beginIndexWrite(i)
      } else if let sequence = log.missingChunkToForget(after: journal.state.lastSealed) {
        new.forgotten = sequence
        operations = journal.beginAppend([.lastSealed(sequence)])
      }
    case .pages:
      let (writes, entries) = pages.beginJob()
      new.retired = retires
      retires.removeAll(keepingCapacity: true)
      new.factsWithPages = factsWithPages
      let after = new.retired.map { JournalEntry.chunkRetired($0) } + factsWithPages.map { JournalEntry.fact($0) }
      operations = writes + journal.beginAppend(entries + after)
    case .compaction:
      operations = journal.beginCompactionStep(
        pages.table, pagesPerStep: configuration.limits.pagesPerStep, bug: configuration.plantedBug)
    case .release:
      // Both *emptying* and *hollowing* release the disk space of unused log slots. Emptying applies to the slots that
      // are kept for reuse, when the disk is nearly full. Hollowing applies to the other unused slots.
      operations = log.beginEmptying()
      if !journal.isFrameInDoubt, !journal.isHeaderInDoubt { operations += log.beginHollowing() + pages.beginRelease() }
      if operations.isEmpty { return nil }
    }
    job = new
    lastKind = kind
    return operations
  }

  /// Applies the result of the current background job to the state in memory.
  package mutating func endBackgroundJob(succeeded: Bool) -> BackgroundOutcome {
    guard let done = job else { preconditionFailure("no background job is in progress") }
    job = nil
    jobsEnded += 1
    var outcome = BackgroundOutcome(kind: done.kind, succeeded: succeeded)
    if !succeeded { waiting |= 1 << UInt16(done.kind.rawValue) }
    switch done.kind {
    case .facts, .repair:
      journal.endAppend(succeeded: succeeded)
      if succeeded {
        applyDurableFacts(done.facts)
        // The journal is writable again, so resume the `.facts` jobs if a failure has suspended them. Otherwise, a job
        // that depends on queued facts could run before those facts are written.
        waiting &= ~(1 << UInt16(BackgroundOutcome.Kind.facts.rawValue))
      }
    case .reserve: log.endReserve()
    case .seal:
      if let sequence = done.forgotten {
        journal.endAppend(succeeded: succeeded)
        if succeeded { journal.state.lastSealed = sequence }
        break
      }
      guard let chunk = done.sealed else {
        log.endIndexWrite(succeeded: succeeded)
        break
      }
      journal.endAppend(succeeded: succeeded)
      if succeeded {
        journal.state.seal(chunk)
        log.endSeal(chunk.sequence)
        outcome.sealed = chunk.sequence
      }
    case .pages:
      journal.endAppend(succeeded: succeeded)
      outcome.pages = pages.endJob(succeeded: succeeded)
      endPackJob()
      if succeeded {
        let open = configuration.plantedBug == .freeOpenPack ? nil : pack.slot
        for slot in pages.kept.vacated where log.isKept(slot) && slot != open {
          ensure(pages.kept.pages(in: slot) == 0, "a chunk that still holds page versions would be freed")
          log.vacate(slot)
        }
        pages.kept.vacated.removeAll(keepingCapacity: true)
        for sequence in done.retired {
          journal.state.retire(sequence)
          log.endRetire(sequence, pages.kept)
        }
        for fact in done.factsWithPages { journal.state.apply(fact) }
        outcome.retired = done.retired
      } else {
        // Cancel the retirements that were staged meanwhile, because those chunks' records may be needed for the page
        // versions that the failed job did not install.
        retires.removeAll()
      }
    case .compaction: journal.endCompactionStep(succeeded: succeeded)
    case .release:
      log.endEmptying(succeeded: succeeded)
      log.endHollowing()
    }
    return outcome
  }

  private mutating func applyDurableFacts(_ count: Int) {
    for fact in facts[..<count] {
      journal.state.apply(fact)
      if case .truncation(let list) = fact { log.truncation = list }
    }
    facts.removeFirst(count)
    durableTicket += UInt64(count)
  }
}
