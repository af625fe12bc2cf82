import BorealisCore
import BorealisGlobal
import BorealisLeadership
import BorealisVolume
import BorealisWire

// The checks of a simulated global database, which compare the Regions' volumes with each other and with the commits
// that were acknowledged to clients.
extension RegionWorld {
  /// The observed history of one primary's term.
  struct TermHistory {
    let term: Term
    /// The primary's volume, which keeps its pages as of every commit for comparison with the secondaries.
    let volume: SimulatedRegionVolume
    /// The acknowledged commits in order; `isBounded` is true if an RPO was set at the time.
    var acknowledged: [(lsn: UInt64, at: Instant, isBounded: Bool)] = []
    /// The highest LSN that a secondary has ever had.
    var replicated: UInt64 = 0
    /// Whether `volume` is an older copy, with which the primary has continued the term.
    var isRolledBack: Bool = false
  }
  /// The overhead of a record in a node's log, in bytes.
  private static let recordBytes = 160

  func truth(of term: Term) -> Int? { terms.lastIndex { $0.term == term } }
  /// Returns the history that a Region has followed in a term, which has two after a rollback.
  private func truth(of term: Term, in region: SimulatedRegion) -> Int? {
    region.survives.flatMap { terms[$0].term == term ? $0 : nil } ?? truth(of: term)
  }
  /// Installs callbacks that check every mini-transaction that a Region's state machine commits.
  func watch(_ region: SimulatedRegion) {
    region.volume.ignoresOtherReaders = hostBug == .keepOpeningForOtherHosts
    region.volume.onCommit = { [unowned self, unowned region] transaction, isWhole in
      if let transaction { checkSize(of: transaction, region) }
      judge(region, isDeclaredWhole: isWhole)
    }
    region.volume.onViolation = { [unowned self, unowned region] in fail("\($0), in \(region.name)") }
  }
  private func judge(_ region: SimulatedRegion, isDeclaredWhole: Bool) {
    let (before, pages) = (region.stored, region.volume.durable.pages)
    guard let state = region.volume.stored else { return fail("error: \(region.name) has no state") }
    defer { (region.stored, region.pages) = (state, pages) }
    digest.event(now.nanoseconds, 9, state.position?.lsn ?? 0, state.unapplied)
    if state.record.term != before?.record.term {
      note("\(region.name) sees \(state.record.primary) as the primary in \(name(state.record.term))")
    }
    if !state.isPrimary { checkSurvivor(region, state) }
    guard !state.isPrimary else {
      defer { region.survives = nil }
      if before?.isPrimary != true || before?.record.term != state.record.term {
        checkBeginning(region, state, after: before)
      }
      return
    }
    guard let position = state.position else {
      if isDeclaredWhole, pages != region.pages {
        fail("incomplete: a backup of \(region.name) may restore a part of its first copy")
      }
      return
    }
    // A former primary that had lost its history gives its pages a term of their own.
    if let term = before?.record.term, before?.isPrimary == true, position.term != term {
      guard truth(of: term).map({ terms[$0].isRolledBack }) == true else {
        return fail("false alarm: \(region.name) disowns its history, but has lost nothing")
      }
      terms.append(TermHistory(term: position.term, volume: region.volume))
    }
    if let i = truth(of: position.term, in: region), terms[i].volume !== region.volume {
      terms[i].replicated = max(terms[i].replicated, position.lsn)
    }
    if state.isWhole {
      checkPages(of: region, at: position, "not a prefix")
      guard region.volume.durable.isMirrored, let last = before?.position, last.term == position.term,
        let i = truth(of: position.term, in: region)
      else { return }
      return checkLog(of: region, against: terms[i].volume, after: LSN(last.lsn))
    }
    if before?.unapplied == 0 { spoolBegins(in: region) }
    if pages != region.pages, isDeclaredWhole || region.volume.hasReaders || region.volume.hasOtherReaders {
      fail("incomplete: the pages of \(region.name) are read while its spool is applied")
    }
  }
  private func name(_ term: Term) -> String { "term \(term.generation).\(hexadecimal(term.nonce >> 48, digits: 4))" }
  private func checkPages(of region: SimulatedRegion, at position: GlobalPosition, _ finding: String) {
    let place = "LSN \(position.lsn) of \(name(position.term))"
    let history: Int? = truth(of: position.term, in: region)
    guard let wanted = history.flatMap({ terms[$0].volume.point(at: LSN(position.lsn)) })?.pages else {
      return fail("\(finding): \(region.name) is at \(place), which is not a durable commit")
    }
    counts.statesCompared += 1
    let pages = region.volume.durable.pages
    guard let wrong = pages.indices.first(where: { pages[$0] != wanted[$0] }) else { return }
    fail(
      "\(finding): page \(SimulatedRegionVolume.sharedPages[wrong]) of \(region.name) differs from its state at \(place)"
    )
  }
  /// Checks that a secondary has exactly the primary's records of shared pages up to its position, with the same LSNs.
  ///
  /// A missing discard record is accepted, because a secondary omits the discards for extents that it has not
  /// allocated.
  func checkLog(of region: SimulatedRegion, against primary: SimulatedRegionVolume, after start: LSN) {
    guard let end = region.volume.stored?.position.map({ LSN($0.lsn) }) else { return }
    var own = region.volume.sharedRecords(after: start, through: .max)[...]
    for record in primary.sharedRecords(after: start, through: end) {
      if let first = own.first, (first.lsn, first.time) == (record.lsn, record.time), first.change == record.change {
        own.removeFirst()
        counts.recordsCompared += 1
      } else if record.change.kind != .discard {
        return fail("diverged log: \(region.name) lacks the record with LSN \(record.lsn)")
      }
    }
    if let first = own.first { fail("diverged log: the primary lacks record \(first.lsn) of \(region.name)") }
  }
  private func checkSize(of transaction: MiniTransaction, _ region: SimulatedRegion) {
    var bytes = 0
    transaction.forEach { page, _, written in
      if page.object.isShared { bytes += Self.recordBytes + (written?.count ?? 0) }
    }
    if bytes > limits.transactionBytes { fail("too large: \(region.name) makes a mini-transaction of \(bytes) bytes") }
  }

  /// Checks a Region that becomes the primary.
  private func checkBeginning(_ region: SimulatedRegion, _ state: RegionState, after before: RegionState?) {
    let term = state.record.term
    note("\(region.name) begins \(name(term))")
    guard truth(of: term) == nil else { return fail("two writers: \(region.name) writes in \(name(term)), too") }
    terms.append(TermHistory(term: term, volume: region.volume))
    guard let before, !before.isBehind else { return }
    guard let position = before.position, let i = truth(of: position.term, in: region) else {
      return fail("wrong initial state: \(region.name) has never had all pages")
    }
    checkPages(of: region, at: position, "wrong initial state")
    let lost = terms[i].acknowledged.count { $0.lsn > position.lsn }
    if state.record.identity != before.record.identity {
      counts.detachments += 1
    } else if state.record.fork?.isOrderly == true {
      counts.switchovers += 1
      if lost > 0 { fail("lost in a switchover: \(region.name) lacks \(lost) acknowledged commits") }
    } else {
      counts.failovers += 1
      // The RPO limits the loss only if the most up-to-date secondary is promoted.
      guard position.lsn >= terms[i].replicated else { return }
      if lost > 0, terms[i].acknowledged.last?.isBounded == true { counts.boundedLosses += 1 }
      checkLoss(in: terms[i], above: position.lsn)
    }
  }
  /// Records an acknowledged commit, and checks that losing the primary now would not violate the RPO.
  func noteAcknowledged(_ lsn: LSN, in term: Term, isBounded: Bool) {
    guard let i = truth(of: term) else { return }
    counts.acknowledged += 1
    digest.event(now.nanoseconds, 10, lsn.value)
    terms[i].acknowledged.append((lsn.value, now, isBounded))
    checkLoss(in: terms[i], above: terms[i].replicated)
  }
  private func checkLoss(in truth: TermHistory, above lsn: UInt64) {
    let lost = truth.acknowledged.reversed().prefix { $0.lsn > lsn }
    guard let recoveryPoint, let earliest = lost.last, let latest = lost.first(where: \.isBounded) else { return }
    let span = latest.at.nanoseconds(since: earliest.at)
    if span >= recoveryPoint {
      fail("lost too much: no secondary has the acknowledged commits of \(span / 1_000_000) ms")
    }
  }
}
