import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Reads everything that a node stores, so that corruption is found before a read or a restart needs the data.
///
/// A *pass* is one traversal of all page slots, of all log records, or of the rest (`FilePass`). The three kinds
/// advance independently. They pause during a pass of `FastScrub`, which reads everything at once after damage or on
/// request.
///
/// A small node completes its passes over the pages and the log in seconds. So that it does not keep its disk busy,
/// only the passes that follow the start of a `FilePass` bypass the caches. On a large node, that is every pass.
struct Scrubber: Sendable {
  /// The divisor that turns `scrubPeriod` into the time until the progress is first saved in the journal.
  ///
  /// `scrubPeriod` is the time in which all data is to be verified once. With its default of a week, the first save
  /// comes after one minute. The interval between later saves is ten times as long.
  private static let firstScrubSaveDivisor: UInt64 = 7 * 24 * 60
  /// The number of regular `FilePass`es in one `scrubPeriod`; the first begins after ten minutes by default.
  private static let filePassesPerPeriod: UInt64 = 7
  /// The time without progress after which damage is reported as unrepaired, in seconds.
  private static let unrepairedSecondsMin: UInt64 = 60

  /// The result of verifying some slots or records.
  private struct Findings {
    var count: Int = 0
    /// Whether one of them was corrupt or could not be read.
    var hasDamage: Bool = false
    var hasEndedPass: Bool = false
  }

  private var scrubState: ScrubState
  private var fast: FastScrub
  /// The number of segments at the last tick.
  private var segmentCount: Int = 0
  private var pace: ScrubPace
  private var pruneCursor: Int = 0
  /// The regular pass over the files in progress, and the time at which the next one begins.
  private var files: FilePass?
  private var nextFilePass: Instant
  /// The number of regular passes over the pages and over the log that must still end before reads may use the caches.
  private var uncachedPasses: (pages: Int, log: Int) = (0, 0)
  /// The end of the other passes as of the beginning of the first `FilePass`, which is reported until that is done.
  ///
  /// A service stops the nodes of an idle cluster as soon as they report a complete scrub.
  private var endedBeforeFiles: UInt32?
  private var fileRepairs: [FileDamage] = []
  private(set) var nextScrub: Instant
  private var nextScrubSave: Instant
  /// The wall-clock time in seconds since 1970, which the driver keeps up to date.
  var wallClockSeconds: UInt32 = 1
  private(set) var scrubbed: UInt64 = 0
  var isUnverified: Bool { fast.isUnverified }
  var keepsFailing: Bool { fast.keepsFailing }
  var isRepairingFiles: Bool { !fileRepairs.isEmpty }

  init(configuration: StorageNodeConfiguration, durable: JournalState, opening: OpeningReport, now: Instant) {
    pace = ScrubPace(configuration.limits)
    nextScrub = now.advanced(byNanoseconds: configuration.scrubInterval)
    nextScrubSave = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor)
    nextFilePass = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor * 10)
    // The journal stores the progress as the state of a segment, under a group ID that no real group has.
    let saved = durable.segment(ScrubState.group).map { ScrubState($0) } ?? ScrubState()
    scrubState = saved
    let wasUnverified = saved.isUnverified && configuration.plantedBug != .forgetDamageOnRestart
    fast = FastScrub(
      isUnverified: wasUnverified || !opening.damagedLog.isEmpty, isRequested: saved.isRequested,
      configuration)
  }

  /// Makes the next tick begin a fast scrub.
  mutating func request() {
    fast.request()
    nextScrub = .zero
  }

  /// Reacts to the damage that any read has found since the last tick.
  mutating func tick(now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    guard state.configuration.scrubInterval > 0 else { return }
    if isRepairingFiles { continueFileRepairs(&store, &reader) }
    // The position in the log is an index into the segments, which is invalid once they have changed.
    if segmentCount != state.segments.count, fast.pass?.isLogDone == false { fast.pass?.progress = ScrubState() }
    segmentCount = state.segments.count
    let (found, repaired) = reader.damages.counts
    let counts = FastScrub.Counts(
      found: found + UInt64(reader.damagedVersionsRead), repaired: repaired,
      pending: reader.damages.count + fileRepairs.count)
    let wasFast = fast.pass != nil
    fast.tick(now: now, counts)
    if !wasFast, fast.pass != nil { nextScrub = now }
    if (scrubState.isUnverified, scrubState.isRequested) != (fast.isUnverified, fast.isRequested) {
      save(now: now, state, &store)
    }
  }

  /// Queues the state for the journal, unless the disk cannot take it now.
  private mutating func save(now: Instant, _ state: ProtocolState, _ store: inout NodeStore) {
    guard store.health.backgroundFailure == nil, store.health.logFailure == nil, store.log.freeSpace != .none else {
      return
    }
    nextScrubSave = now.advanced(byNanoseconds: state.configuration.scrubPeriod / Self.firstScrubSaveDivisor * 10)
    (scrubState.isUnverified, scrubState.isRequested) = (fast.isUnverified, fast.isRequested)
    // Nothing waits for this entry to become durable. If it is lost, the scrubber continues from an earlier position,
    // and finds the same damage again.
    _ = store.record(.segment(scrubState.facts))
  }

  /// Verifies the next slots and records, and if `mayPrune` is set, frees page versions that are no longer needed.
  mutating func step(
    mayPrune: Bool, now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    if scrubState.pagesBeganAt == 0 { scrubState.pagesBeganAt = wallClockSeconds }
    let slotCount = store.pages.slotCount
    let elapsed = Double(wallClockSeconds) - Double(scrubState.pagesBeganAt)
    let isLate =
      Double(scrubState.slot) < Double(slotCount) * elapsed * 1e9 / Double(state.configuration.plannedScrubTime)
    pace = ScrubPace(slotCount: slotCount, logBytes: store.log.usedBytes, isLate: isLate, state.configuration)
    if fast.pass != nil { pace = ScrubPace(fast: state.configuration) }
    nextScrub = now.next(multipleOf: pace.interval)
    if state.configuration.scrubsFiles { scrubFiles(now: now, state, &store, &reader) }
    if fast.pass == nil || !fast.waitsForRepairs { verifyNext(state, &store, &reader) }
    if now >= nextScrubSave { save(now: now, state, &store) }
    guard mayPrune else { return }
    let gcPoints = state.segments.map { (group: $0.group.ahead, lsn: $0.gcPoint) }
    store.pages.stagePrune(
      pins: state.retention.pins, ahead: gcPoints, cursor: &pruneCursor,
      limit: max(state.configuration.limits.prunesPerTick, pace.slots))
  }

  /// Verifies the next slots and records, and advances the progress past them.
  ///
  /// If some of their bytes have not been read from the disk yet, a read job is queued and the progress stays
  /// unchanged. The verification runs again when that job has completed.
  mutating func verifyNext(_ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    if let pass = fast.pass, state.configuration.scrubsFiles, pass.files?.isDone != true { return }
    reader.reads.scrubsDevice = fast.pass != nil || uncachedPasses != (0, 0)
    reader.attempt(.scrub, horizon: state.settledVDL, &store) { store, reader in
      if let pass = fast.pass { return advance(pass, state, &store, &reader) }
      var progress = scrubState
      let (pages, log) = (scrubPages(&progress, state, &store, &reader), scrubLog(&progress, state, &store, &reader))
      guard !reader.isLacking else { return }
      scrubState = progress
      if pages.hasEndedPass { uncachedPasses.pages = max(0, uncachedPasses.pages - 1) }
      if log.hasEndedPass { uncachedPasses.log = max(0, uncachedPasses.log - 1) }
      note(pages)
      note(log)
    }
  }

  private mutating func advance(
    _ before: FastScrub.Pass, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    guard !before.isDone else { return }
    var pass = before
    let findings: Findings
    if pass.isLogDone {
      findings = scrubPages(&pass.progress, state, &store, &reader)
      pass.isDone = findings.hasEndedPass
    } else {
      findings = scrubLog(&pass.progress, state, &store, &reader)
      pass.isLogDone = findings.hasEndedPass
    }
    guard !reader.isLacking else { return }
    fast.pass = pass
    note(findings)
    // The regular passes keep their positions, so that no block waits for longer than one period.
    scrubState.pagesEndedAt = max(scrubState.pagesEndedAt, pass.progress.pagesEndedAt)
    scrubState.logEndedAt = max(scrubState.logEndedAt, pass.progress.logEndedAt)
  }

  private mutating func note(_ findings: Findings) {
    scrubbed += UInt64(findings.count)
    if findings.hasDamage { fast.noteDamage() }
  }

  /// Performs or queues the next step of the pass over the files, and begins such a pass if one is due.
  private mutating func scrubFiles(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    if let pass = fast.pass, pass.files == nil {
      // What was read before this pass began must not count for it.
      reader.reads.cancel(.scrub)
      fast.pass?.files = FilePass(store)
    } else if fast.pass == nil, now >= nextFilePass {
      nextFilePass = now.advanced(byNanoseconds: state.configuration.scrubPeriod / Self.filePassesPerPeriod)
      if files == nil { endedBeforeFiles = min(scrubState.pagesEndedAt, scrubState.logEndedAt) }
      if files?.isDone != false { files = FilePass(store) }
      // The passes in progress have begun earlier, so the following ones are needed too.
      uncachedPasses = (2, 2)
    }
    guard let inspection = currentFiles?.next(store) else {
      if currentFiles?.isDone == true { endedBeforeFiles = nil }
      return
    }
    let job: ReadJob = reader.reads.inspect(inspection, store)
    currentFiles?.job = job.id
    if job.isDone { take(job, state, &store, &reader) }
  }
  private var currentFiles: FilePass? {
    get { fast.pass == nil ? files : fast.pass?.files }
    set { if fast.pass == nil { files = newValue } else { fast.pass?.files = newValue } }
  }

  /// Accepts the job of a step of a `FilePass`, and begins to repair the damage that it has found.
  mutating func take(_ job: ReadJob, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    guard let inspection = job.inspection else { return }
    if case .backend(let count) = inspection.subject { reader.damages.countLocal(found: count, repaired: count) }
    let found: [FileDamage]?
    if files?.job == job.id {
      found = files?.take(inspection, &store)
    } else if fast.pass?.files?.job == job.id {
      found = fast.pass?.files?.take(inspection, &store)
    } else {
      return
    }
    if found != [] { fast.noteDamage() }
    for damage in found ?? [] where !fileRepairs.contains(damage) {
      damage.beginRepair(state, &store)
      fileRepairs.append(damage)
      reader.damages.countLocal(found: 1)
    }
  }

  /// Whether a repair of the files is in progress, apart from the release of unused slots.
  var hasDamageInUsedSpace: Bool { fileRepairs.contains { if case .unusedSlot = $0 { false } else { true } } }

  private mutating func continueFileRepairs(_ store: inout NodeStore, _ reader: inout PageReader) {
    store.log.continueRepairs()
    for k in fileRepairs.indices.reversed() where fileRepairs[k].isRepaired(store) {
      fileRepairs.remove(at: k)
      reader.damages.countLocal(repaired: 1)
    }
  }

  private func scrubPages(
    _ progress: inout ScrubState, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Findings {
    var hasDamage = false
    for count in 0..<pace.slots {
      guard let result = try? store.pages.scrub(&progress.slot, from: &reader.reads.fetched) else {
        // The backend has failed without showing whether the page is intact. The next step continues after this slot.
        progress.hasSkippedPages = true
        return Findings(count: count, hasDamage: true)
      }
      switch result {
      case .good: break
      case .damaged(let group, let page, let lsn):
        if state.index(of: group) != nil { reader.damages.foundDamage(page: page, lsn: lsn, group: group, store) }
        hasDamage = true
        if group.isAhead {
          reader.replaceVersionAhead(PageStore.Key(group: group.ofAhead, page: page), lsn: lsn, &store)
        }
      case .end:
        if !progress.hasSkippedPages { progress.pagesEndedAt = wallClockSeconds }
        (progress.slot, progress.pagesBeganAt, progress.hasSkippedPages) = (0, wallClockSeconds, false)
        if !reader.isLacking { store.log.retryUnreadable() }
        return Findings(count: count + 1, hasDamage: hasDamage, hasEndedPass: true)
      }
    }
    return Findings(count: pace.slots, hasDamage: hasDamage)
  }

  private func scrubLog(
    _ progress: inout ScrubState, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Findings {
    var findings = Findings()
    reader.entries.removeAll(keepingCapacity: true)
    if progress.segment < state.segments.count {
      let i = progress.segment
      // A record above the SCL is needed as soon as the gap below it is filled. The bound comes from the log, because a
      // segment forgets such records during a page copy, and finds them again afterward.
      let highest: LSN =
        state.configuration.scrubsFiles ? store.log.highestLSN(of: state.segments[i].group) : state.segments[i].scl
      let last = min(progress.lastRecord ?? .max, highest)
      let after = max(progress.record, state.segments[i].gcPoint)
      if progress.record == .zero { reader.checkedPages.removeAll() }
      if after < last {
        do throws(StorageBackendError) {
          try store.log.records(
            of: state.segments[i].group, after: after, through: last, limit: pace.records, into: &reader.entries,
            from: &reader.reads.fetched)
        } catch {
          // The pass continues, so that one unreadable index does not leave the other segments unverified.
          (progress.hasSkippedRecords, findings.hasDamage) = (true, true)
        }
      }
      var (bytes, buffer): (Int, [UInt8]) = (0, [])
      for entry in reader.entries where bytes < state.configuration.limits.scrubStepBytes {
        (findings.count, bytes) = (findings.count + 1, bytes + Int(entry.length))
        buffer.removeAll(keepingCapacity: true)
        do throws(StoreReadError) { try store.log.read(entry, into: &buffer, from: &reader.reads.fetched) } catch {
          if isObsolete(entry, i, state, &store, &reader) || reader.isLacking { continue }
          findings.hasDamage = true
          if case .damaged = error { reader.damages.foundDamage(record: entry, store) }
          // A record that is listed as corrupt counts as checked. Otherwise this pass does not count as complete.
          if !reader.damages.contains(record: entry.lsn, group: entry.group) { progress.hasSkippedRecords = true }
          // The step ends early, so that a fast scrub can wait for the repairs before the list overflows.
          if reader.damages.count == state.configuration.limits.damagesMax - 1 { break }
          continue
        }
        bytes += reader.checkCopyDelta(entry, encoded: buffer, i, state, &store)
      }
      reader.entries.removeLast(reader.entries.count - findings.count)
      (progress.record, progress.lastRecord) = (reader.entries.last?.lsn ?? .zero, reader.entries.isEmpty ? nil : last)
      if reader.entries.isEmpty { progress.segment += 1 }
    }
    if progress.segment >= state.segments.count {
      if !progress.hasSkippedRecords { progress.logEndedAt = wallClockSeconds }
      (progress.segment, progress.record, progress.lastRecord, progress.hasSkippedRecords) = (0, .zero, nil, false)
      findings.hasEndedPass = true
    }
    return findings
  }

  /// Returns whether no read needs a record any more, because a stored version includes it or its page is discarded.
  ///
  /// If the peers have coalesced a corrupt record, the repair fetches its page, and the record itself stays corrupt
  /// until its chunk is retired. It must not keep the node unverified for that long.
  private func isObsolete(
    _ entry: RecordEntry, _ i: Int, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Bool {
    if let version = store.pages.version(entry.group, entry.page) { return version >= entry.lsn }
    let point = min(state.knownVDL, state.segments[i].scl, state.segments[i].minReadPoint)
    guard entry.lsn <= point else { return false }
    var later: [RecordEntry] = []
    try? store.log.records(
      of: entry.group, page: entry.page, after: LSN(entry.lsn.value - 1), through: point, into: &later,
      from: &reader.reads.fetched)
    return later.contains { $0.kind == .discard }
  }

  /// Reports on the pass over the pages or the pass over the log, whichever was last completed longer ago.
  func report(_ state: ProtocolState, _ store: borrowing NodeStore) -> ScrubReport? {
    guard state.configuration.scrubInterval > 0 else { return nil }
    let progress = scrubState
    var part = Double(progress.slot) / Double(max(1, store.pages.slotCount))
    if progress.logEndedAt < progress.pagesEndedAt, progress.segment < state.segments.count {
      let (first, last) = (
        state.segments[progress.segment].gcPoint, progress.lastRecord ?? state.segments[progress.segment].scl
      )
      let within =
        progress.record > first && last > first
        ? Double(progress.record.value - first.value) / Double(last.value - first.value) : 0
      part = (Double(progress.segment) + min(1, within)) / Double(state.segments.count)
    }
    let ended = endedBeforeFiles ?? min(progress.pagesEndedAt, progress.logEndedAt)
    var report = ScrubReport(
      percent: Int(min(0.99, part) * 100), ageSeconds: ended == 0 ? nil : UInt64(max(wallClockSeconds, ended) - ended))
    if fast.pass != nil || fast.isRequested {
      let slots = fast.pass.map { $0.isDone ? store.pages.slotCount : $0.progress.slot } ?? 0
      report.fastPercent = min(99, 100 * slots / max(1, store.pages.slotCount))
    }
    report.isUnverified = fast.isUnverified && state.configuration.plantedBug != .countDamagedCopy
    (report.pending, report.repaired) = (fast.counts.pending, fast.counts.repaired)
    if let seconds = fast.unrepairedTime.map({ $0 / 1_000_000_000 }), seconds >= Self.unrepairedSecondsMin {
      report.unrepairedSeconds = seconds
    }
    return report
  }
}
