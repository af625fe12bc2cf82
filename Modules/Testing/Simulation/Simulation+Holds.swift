import BorealisArchive
import BorealisCore
import BorealisVolume

// Snapshots and holds are created in steps that interleave with garbage collection. A completed hold is kept as a
// snapshot, or is used for a clone or a backtrack.
extension Simulation {
  private static let backtracksMax = 4

  /// Resolves a random time or LSN to a commit, and begins a hold on that commit.
  ///
  /// `left` has the objects that a running garbage collection will keep. If it is given, the hold is on a commit that
  /// those objects cannot restore, so that the hold races with the collection.
  func beginHold(missingIn left: ArchiveMap? = nil) {
    guard phase == .safety, !losesObjects else { return }
    let offers = archives.offers(in: sink, sink.map, upTo: sink.map.head)
    let doomed = left.map { left in offers.filter { left.plan(to: $0.position) == nil } }
    let undone = offers.filter { offer in travel.undone.contains { $0.contains(offer.position.lsn) } }
    let purpose: PendingHold.Purpose =
      switch doomed == nil ? archiveChance.below(4) : 0 {
      case 1 where mayClone: .clone
      case 2 where database == nil && counts.backtracks < Self.backtracksMax,
        3 where database == nil && counts.backtracks == 1:
        .backtrack
      default: .snapshot
      }
    let choice = doomed ?? (!undone.isEmpty && archiveChance.chance(1, in: 2) ? undone : offers)
    guard !choice.isEmpty, let (commit, run) = resolve(choice[archiveChance.index(choice.count)], among: offers) else {
      return
    }
    let origin = VolumeOrigin(address: "", history: sink.history, commit: commit, run: run, hold: "", isCopied: true)
    beginHold(on: origin, for: purpose)
  }
  private func resolve(_ offer: ArchiveChecker.Offer, among offers: [ArchiveChecker.Offer])
    -> (commit: ArchivedCommit, run: UInt32)?
  {
    let time = offer.time + archiveChance.below(2) * archiveChance.below(3_000_000)
    let isByTime = archiveChance.chance(2, in: 3)
    var search = CommitSearch(
      for: isByTime ? .time(time, complete: nil) : .lsn(offer.position.lsn), in: sink.map, upTo: sink.map.head)
    while let layer = search.wanted { search.take(sink.layer(layer.name)?.commits ?? []) }
    archives.resolved(isByTime ? time : nil, near: offer, to: search.found.map(\.commit), among: offers, &verdicts)
    return search.found.first
  }
  /// Replaces the hold on `origin` with one that expires after the retention period.
  ///
  /// It is called when the volume stops inheriting from `origin`. Commits from before that moment stay restorable for
  /// the retention period, and restoring them still needs the inherited pages.
  func retire(_ origin: VolumeOrigin) {
    beginHold(on: origin, for: .succeeding(origin.hold), expires: wallClock + Self.window)
  }
  private func beginHold(on origin: VolumeOrigin, for purpose: PendingHold.Purpose, expires: UInt64 = .max) {
    travel.holdsBegun += 1
    let name = "\(sink.history)-\(travel.holdsBegun)"
    story.detail(now, "hold \(name) on \(origin.commit.lsn) of backup \(origin.history) begins: \(purpose)")
    travel.pendingHolds.append(
      PendingHold(name: name, purpose: purpose, origin: origin, expires: expires, current: origin, steps: stepsOfHold))
  }
  /// The steps of a hold: store it, read which objects are announced for deletion, and plan a restore without them.
  ///
  /// The hold is stored first, because a collection could otherwise delete objects between the plan and the write.
  private var stepsOfHold: ArraySlice<PendingHold.Step> {
    options.plantedBug == .holdAfterPlan ? [.readAnnouncements, .plan, .write] : [.write, .readAnnouncements, .plan]
  }

  /// Advances each unfinished hold that is due, and occasionally verifies and deletes a snapshot.
  func continueHolds() {
    let holds = travel.pendingHolds
    travel.pendingHolds = []
    for var hold in holds {
      if hold.due <= now {
        guard step(&hold) else { continue }
        if archiveChance.chance(1, in: 4) { hold.due = now.advanced(byMilliseconds: archiveChance.below(150)) }
      }
      travel.pendingHolds.append(hold)
    }
    guard !travel.snapshots.isEmpty, archiveChance.chance(UInt64(travel.snapshots.count), in: 15) else { return }
    let snapshot = travel.snapshots.remove(at: archiveChance.index(travel.snapshots.count))
    restore(snapshot.position, isHeld: true)
    travel.sinks.release(snapshot.name)
  }
  /// Performs one step of a hold, and returns whether it is still in progress.
  private func step(_ hold: inout PendingHold) -> Bool {
    let (sink, position) = (travel.sinks[hold.current.history], hold.current.position)
    switch hold.steps.popFirst() {
    case .write:
      let pin = ArchivePin(position, time: hold.current.commit.time, expires: hold.expires, owner: hold.name)
      var object = ArchiveName.hold(hold.name, at: position)
      if case .snapshot = hold.purpose, hold.current == hold.origin { object = ArchiveName.snapshots + hold.name }
      sink.store(object, pin)
    case .readAnnouncements: hold.announced = sink.announced
    case .plan:
      guard sink.all.without(hold.announced).plan(to: position) == nil else { break }
      guard !hold.hasWaited else { return refuse(hold) }
      hold.hasWaited = true
      hold.steps = [.settle(until: now.advanced(byMilliseconds: 300)), .readAnnouncements, .plan] + hold.steps
    case .settle(let deadline):
      guard !sink.announced.isEmpty else { break }
      guard now < deadline else { return refuse(hold) }
      hold.steps = [.settle(until: deadline)] + hold.steps
    case nil:
      let past = reading("hold \(hold.name)") { () throws(VolumeError) in
        try SimulatedPast(sink, at: position, travel.sinks)
      }
      guard let inherited = past?.activeInheritance?.origin else {
        if past != nil { use(hold) }
        return false
      }
      (hold.current, hold.steps, hold.hasWaited) = (inherited, stepsOfHold, false)
    }
    return true
  }
  private func refuse(_ hold: PendingHold) -> Bool {
    verdicts.require(
      !isInWindow(hold.origin.commit.time) || hold.origin.history != sink.history, .i20,
      "\(hold.origin.commit.lsn) is restorable, but backup \(hold.current.history) lacks files that it needs")
    travel.sinks.release(hold.name)
    return false
  }

  private func use(_ hold: PendingHold) {
    counts.holds += 1
    var origin = hold.origin
    origin.hold = hold.name
    switch hold.purpose {
    case .succeeding(let former): travel.sinks.release(former)
    case .clone where mayClone:
      origin.isCopied = archiveChance.chance(1, in: 2)
      startClone(Destination(origin: origin, pages: shownPages(at: origin.commit.lsn), isBacktrack: false))
    case .backtrack where phase == .safety && travel.backtrack == nil:
      story.note(now, "the cluster will backtrack to \(origin.commit.lsn)")
      travel.backtrack = Destination(origin: origin, pages: shownPages(at: origin.commit.lsn), isBacktrack: true)
      for writer in writers where writer.writer != nil { end(writer) }
    default: travel.snapshots.append((hold.name, origin.position))
    }
  }
  private func shownPages(at lsn: LSN) -> [Oracle.Write] {
    shown.indices.map { Oracle.Write(page: $0, offset: 0, bytes: shown.contents($0, at: lsn)) }
  }
}
