import BorealisArchive
import BorealisCore
import BorealisVolume

// Simulates the writer of a clone or a backtracked volume. `Inheritance` builds the mini-transactions, which the real
// writer commits and the real archiver archives. Pages that are not inherited are read from the oracle instead of the
// storage nodes, because other checkers already verify reads from the nodes.
//
// `oracle` has the pages that the nodes store, and `shown` has those that clients must see, including inherited ones.
extension Simulation {
  /// Loads the volume's origin after a recovery, and tells the writer to carry out any pending clone or backtrack.
  func beginBackupAndInheritance(on writer: SimulatedWriter) {
    _ = shown.open(epoch: writer.epoch, vdl: writer.base) { _ in false }
    loadInheritedState(of: writer)
    let isCloneEstablished = travel.cloneCommits.contains {
      oracle.transactions[$0].lsn <= writer.base && !oracle.transactions[$0].isRemoved
    }
    if let cloneTarget = travel.cloneTarget, !isCloneEstablished { return writer.destination = cloneTarget }
    writer.destination = travel.backtrack.take()
    beginRun(on: writer)
  }
  private func loadInheritedState(of writer: SimulatedWriter) {
    writer.inheritedState =
      reading("what \(writer.peer) inherits") { () throws(VolumeError) -> InheritedState? in
        let header = try Inheritance.whole(Inheritance.headerPage, size: options.pageSize, rawRead(writer.view))
        guard let (found, origin) = try SimulatedPast.activeInheritance(header.bytes) else { return nil }
        var inheritance = found
        inheritance.plantedBug = options.plantedBug
        let pages = try SimulatedPast(travel.sinks[origin.history], at: origin.position, travel.sinks)
        return InheritedState(inheritance, origin: origin, pages: pages, since: header.lsn)
      } ?? nil
  }

  /// Performs the writer's background work for inherited pages, and occasionally checks the pages that clients see.
  func tickInheritance(of writer: SimulatedWriter) {
    guard writer.isOpen, !isQuiet else { return }
    if let destination = writer.destination { return advance(to: destination, on: writer) }
    if let inheritedState = writer.inheritedState, inheritedState.origin.isCopied, archiveChance.chance(1, in: 2) {
      copy(as: inheritedState, on: writer)
    }
    for object in (1...UInt64(options.objects)).map({ ObjectID($0) }) where isBeingDeleted(object, writer.view) {
      delete(object, steps: 8, on: writer)
    }
    guard let inheritedState = writer.inheritedState, archiveChance.chance(1, in: 3) else { return }
    // After all pages are copied, the hold on the origin lasts for one more retention period. Read points from before
    // the end of the copy still inherit pages from the origin, so they are not checked after that period.
    let first = inheritedState.retiredAt.map(isInWindow) == false ? inheritedState.end ?? .max : writer.servesFrom
    let points = writer.points.filter { $0 >= first }
    let isOld = !points.isEmpty && archiveChance.chance(1, in: 2)
    compare(on: writer, at: isOld ? points[archiveChance.index(points.count)] : nil, .i21)
  }
  /// Whether the liveness phase is comparing copies or reading pages, during which VDL must not advance.
  var isQuiet: Bool { phase == .liveness && [.agreeing, .probing, .reading].contains(liveness.stage) }
  /// Returns whether no hold is pending and the copying of inherited pages has finished, and if so checks every page.
  func hasFinishedHoldsAndCopy() -> Bool {
    guard let writer = newestWriter else { return false }
    liveness.waitingFor =
      "\(travel.pendingHolds.count) holds, and pages to copy: \(writer.inheritedState?.toCopy ?? [])"
    let isCopying = writer.inheritedState.map { $0.origin.isCopied && $0.retiredAt == nil } ?? false
    guard travel.pendingHolds.isEmpty, !isCopying else { return false }
    compare(on: writer, at: nil, .i21)
    return true
  }

  // MARK: Starting an inheritance

  private func advance(to destination: Destination, on writer: SimulatedWriter) {
    guard let (lsn, former) = destination.committed else { return inherit(destination, on: writer) }
    guard writer.vdl >= lsn else { return }
    (writer.destination, writer.servesFrom) = (nil, lsn)
    loadInheritedState(of: writer)
    compare(on: writer, at: nil, destination.isBacktrack ? .i14 : .i12)
    if let former { retire(former) }
    guard destination.isBacktrack else { return beginRun(on: writer) }
    let target = destination.origin.commit.lsn
    counts.backtracks += 1
    if travel.undone.contains(where: { $0.contains(target) }) { counts.backtracksForth += 1 }
    travel.undone.append(LSN(target.value + 1)...max(LSN(lsn.value - 1), LSN(target.value + 1)))
  }
  private func inherit(_ destination: Destination, on writer: SimulatedWriter) {
    var origin = destination.origin
    if destination.isBacktrack {
      // A backtrack must wait until the current state is archived. The liveness phase may stop the nodes from which the
      // archiver reads the log, so a backtrack that is still waiting in that phase is abandoned.
      guard phase == .safety else { return writer.destination = nil }
      // If the archiver has not caught up yet, a later tick tries again.
      guard let archiver = writer.archiver, archiver.isRestorable, archiver.archived.run == archiver.run,
        archiver.archived.lsn >= writer.vdl
      else { return }
      origin.left = archiver.archived
    }
    let inheritance = Inheritance(
      generation: archiveChance.next() | 1, origin: origin.encoded, pageSize: options.pageSize)
    var transaction = MiniTransaction(pageSize: options.pageSize)
    transaction.write(Inheritance.headerPage, at: 0, inheritance.header)
    _ = commitRaw(writes(of: transaction), showing: destination.pages, on: writer) { number, lsn in
      story.note(now, "\(writer.peer) inherits \(origin.commit.lsn) of backup \(origin.history) from \(lsn) on")
      writer.destination?.committed = (lsn, writer.inheritedState?.origin)
      if !destination.isBacktrack { travel.cloneCommits.append(number) }
    }
  }

  // MARK: Changing

  /// Translates a client's writes into those that the nodes store, or returns nil if that is not possible.
  ///
  /// It is not possible while a clone or backtrack is pending, or if a page cannot be read.
  func owning(_ client: [Oracle.Write], on writer: SimulatedWriter) -> [Oracle.Write]? {
    guard writer.destination == nil else { return nil }
    guard let inheritedState = writer.activeInheritedState else { return client }
    fill(with: client)
    return reading("a commit of \(writer.peer)", on: writer) { [mtr] () throws(VolumeError) in
      try inheritedState.inheritance.owning(mtr, rawRead(writer.view), inherited: inheritedState.pages.page).map {
        writes(of: $0)
      }
        ?? client
    }
  }
  /// Marks an object as inheriting no pages, and returns whether the writer accepted the commit.
  func ownAll(
    of object: ObjectID, showing: [Oracle.Write], as inheritedState: InheritedState, on writer: SimulatedWriter
  ) -> Bool {
    var transaction = MiniTransaction(pageSize: options.pageSize)
    let made: Void? = reading("a discard of \(writer.peer)", on: writer) { () throws(VolumeError) in
      try inheritedState.inheritance.ownAll(of: object, into: &transaction, rawRead(writer.view))
    }
    guard made != nil, commitRaw(writes(of: transaction), showing: showing, on: writer) else { return false }
    inheritedState.owned.insert(object)
    return true
  }

  /// Copies a few inherited pages.
  ///
  /// After the last page, it records that nothing is inherited any more, discards the maps of which pages the volume
  /// has overwritten, and lets the hold on the origin expire.
  private func copy(as inheritedState: InheritedState, on writer: SimulatedWriter) {
    if let end = inheritedState.end {
      guard writer.vdl >= end, inheritedState.retiredAt == nil else { return }
      for map in shown.reserved where discardExtent(of: map.object, showing: [], on: writer) != .noneLeft { return }
      inheritedState.retiredAt = wallClock
      return retire(inheritedState.origin)
    }
    var transaction = MiniTransaction(pageSize: options.pageSize)
    let rest: [PageID]?? = reading("the copy of \(writer.peer)", on: writer) { () throws(VolumeError) -> [PageID]? in
      if inheritedState.toCopy == nil { inheritedState.toCopy = try differing(from: inheritedState, on: writer) }
      let left = inheritedState.toCopy ?? []
      guard !left.isEmpty else {
        inheritedState.inheritance.end(into: &transaction)
        return nil
      }
      let some = left.prefix(1 + archiveChance.index(6))
      let (rest, beyond) = (Array(left[some.count...]), PageID(object: Inheritance.firstReserved, index: 0))
      var pages: [(page: PageID, bytes: [UInt8]?)] = []
      for page in some { pages.append((page, try inheritedState.pages.page(page))) }
      try inheritedState.inheritance.copy(
        pages, resumingAt: rest.first ?? beyond, into: &transaction, rawRead(writer.view))
      return rest
    }
    guard let rest else { return }
    _ = commitRaw(writes(of: transaction), on: writer) { _, lsn in
      if let rest { inheritedState.toCopy = rest } else { inheritedState.end = lsn }
    }
  }
  /// Returns the pages that may differ between the nodes and the origin, starting at the saved progress of the copy.
  private func differing(from inheritedState: InheritedState, on writer: SimulatedWriter) throws(VolumeError)
    -> [PageID]
  {
    let cursor = try inheritedState.inheritance.cursor(rawRead(writer.view))
    let pages = (0..<oracle.pageCount).map(oracle.page).filter { $0 >= cursor }
    guard let left = inheritedState.origin.left else {
      var found: [PageID] = []
      for page in pages where try inheritedState.pages.mayHave(page) { found.append(page) }
      return found
    }
    guard inheritedState.pages.activeInheritance == nil,
      let steps = sink.map.steps(backFrom: left, to: inheritedState.origin.commit.lsn)
    else {
      return pages
    }
    return pages.filter { page in steps.contains { sink.layer($0.layer.name)?.index.entry(of: page) != nil } }
  }

  // MARK: Reading

  /// Checks every client-visible page at `point`, or in the writer's latest state if `point` is nil.
  private func compare(on writer: SimulatedWriter, at point: LSN?, _ invariant: Invariant) {
    let view = point.map { .at($0) } ?? writer.view
    for index in 0..<shown.pageCount where !isBeingDeleted(shown.page(index).object, view) {
      guard point != nil || !isUndecided(index, on: writer) else { continue }
      let found = reading("\(writer.peer)", on: writer) { () throws(VolumeError) in
        try read(index, on: writer, at: point)
      }
      guard let found else { return }
      let who = "\(writer.peer) at \(point?.description ?? "its head")"
      archives.shows(index, found, as: who, view, shown: shown, invariant, &verdicts)
    }
  }
  private func read(_ index: Int, on writer: SimulatedWriter, at point: LSN?) throws(VolumeError) -> [UInt8]? {
    let (view, page) = (point.map { .at($0) } ?? writer.view, oracle.page(index))
    if let inheritedState = writer.inheritedState,
      inheritedState.inheritance.isActive(at: point, end: inheritedState.end)
    {
      let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: options.pageSize, alignment: 16)
      defer { scratch.deallocate() }
      let source = try inheritedState.inheritance.source(
        of: page, since: inheritedState.since, scratch: scratch, rawRead(view))
      if case .inherited = source { return try inheritedState.pages.page(page) }
    }
    return oracle.version(index, view).bytes
  }
  private func rawRead(_ view: Oracle.View) -> Inheritance.RawRead {
    { [oracle] page, buffer throws(VolumeError) in
      guard let index = oracle.index(of: page) else { throw VolumeError(.damaged, operation: "read", page: page) }
      let version = oracle.version(index, view)
      buffer.copyBytes(from: version.bytes)
      return version.lsn
    }
  }
  private func writes(of transaction: MiniTransaction) -> [Oracle.Write] {
    var writes: [Oracle.Write] = []
    transaction.forEach { page, offset, bytes in
      guard let index = oracle.index(of: page) else { return verdicts.report(.machine, "\(page) is written") }
      writes.append(
        Oracle.Write(page: index, offset: offset, bytes: bytes.map(Array.init) ?? [], isDiscard: bytes == nil))
    }
    return writes
  }
  /// Runs `body`, which reads backup objects that must still exist, and reports a violation if it throws.
  ///
  /// Objects may be missing for a `writer` that has been replaced, because its successor lets the holds expire.
  @discardableResult
  func reading<T>(_ who: String, on writer: SimulatedWriter? = nil, _ body: () throws(VolumeError) -> T) -> T? {
    do { return try body() } catch {
      if error.code == .notFound, let writer, oracle.isReplaced(writer.epoch) { return nil }
      verdicts.report(error.code == .notFound ? .i20 : .machine, "\(who): \(error.detail)")
      return nil
    }
  }
}
