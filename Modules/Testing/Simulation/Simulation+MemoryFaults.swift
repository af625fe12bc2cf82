import BorealisCore
import BorealisStorageNode
import BorealisVolume

/// The state of the faults of memory.
struct MemoryFaults {
  /// A copy delta that no node can apply, and that no durable record has replaced yet.
  var wrongBase: (page: Int, lsn: LSN)?
  /// Whether the liveness phase has had its wrong base.
  var hasLoggedLast: Bool = false
  /// The time at which the operator next requests a scrub in the liveness phase.
  var nextScrub: Instant = .zero
}

// Damages the page caches. The usual checkers are the oracle: no instance and no node may ever return a wrong page, no
// node may report damage of its disk, and every page must be readable everywhere in the end.
extension Simulation {
  /// Flips a bit in some cached pages of a writer, of a reader, or of a stopped writer whose successor may reuse them.
  func flipCachedBits() -> Bool {
    var hasFlipped: Bool = false
    for _ in 0..<worldChance.within(1...8) {
      let page: PageID = oracle.page(worldChance.index(oracle.indices.count))
      let bit: Int = worldChance.index(8 * options.pageSize)
      let victim: Int = worldChance.index(2 * writers.count + readers.count + 1) - readers.count
      if victim < 0 {
        guard readers[-1 - victim].process.machine.flipCachedBit(bit, of: page) else { continue }
      } else {
        let writer: SimulatedWriter? = victim / 2 < writers.count ? writers[victim / 2] : nil
        guard (writer?.writer ?? formerWriter)?.machine.flipCachedBit(bit, of: page) == true else { continue }
        writer?.sharedFrames?.noteFlip(in: page)
      }
      story.note(now, "bit \(bit) of page \(page) flips in a cache")
      hasFlipped = true
    }
    return hasFlipped
  }

  /// Makes the writer log a copy delta against a base in which a bit has flipped just after its verification.
  ///
  /// The new version is correct in the writer's cache, but no node can rebuild it. The restores to the commits up to
  /// the page's next image would rightly fail, so a run with a backup does not have this fault.
  func logWrongBase() -> Bool {
    guard options.logsCopyDeltas, !options.isBackedUp, database == nil, memory.wrongBase == nil,
      let writer = newestWriter, now >= writer.stoppedUntil, let process = writer.writer
    else { return false }
    let index: Int = worldChance.index(oracle.pageCount)
    let (page, lastBit): (PageID, Int) = (oracle.page(index), 8 * options.pageSize - 1)
    // The last byte of the new version differs from that of the base, with and without the flipped bit.
    var old: [UInt8] = (0..<options.pageSize).map { _ in UInt8(worldChance.within(1...255)) }
    old.replaceSubrange((old.count - 2)..., with: [1, 2])
    guard commit([Oracle.Write(page: index, offset: 0, bytes: old)], on: writer),
      process.machine.flipCachedBit(lastBit, of: page, isHidden: true)
    else { return false }
    writer.sharedFrames?.noteFlip(in: page)
    let before: UInt64 = process.machine.statistics.recordBytes
    guard commit([Oracle.Write(page: index, offset: 0, bytes: [0] + old.dropLast())], on: writer) else {
      _ = process.machine.flipCachedBit(lastBit, of: page, isHidden: true)
      return false
    }
    // With a low limit on the deltas of a page, the record can be an image.
    guard process.machine.statistics.recordBytes - before < options.pageSize / 2 else { return false }
    memory.wrongBase = (index, process.machine.lastRecord)
    story.note(
      now, "\(writer.peer) logs the copy delta \(process.machine.lastRecord) of page \(page) with a wrong base")
    // A reader that is fetching the page when the record arrives has to apply it to the fetched version.
    for reader in readers where phase == .safety && worldChance.chance(1, in: 2) {
      after(worldChance.within(0...4 * options.network.delayMax)) { simulation in
        if !reader.isDead, simulation.phase == .safety { simulation.beginRead(reader, index, at: nil) }
      }
    }
    watchWrongBase()
    return true
  }

  /// Waits until the page of a wrong base is replaced, and has a client overwrite it if the writer's cache has lost it.
  private func watchWrongBase() {
    guard let (index, lsn) = memory.wrongBase else { return }
    let (page, durable): (PageID, LSN) = (oracle.page(index), newestWriter?.vdl ?? .zero)
    let isReplaced: Bool = stride(from: lsn.value + 1, through: durable.value, by: 1).contains { value in
      ledger.entry(LSN(value)).map { $0.page == page && $0.replacesPage } == true && !ledger.isVoid(LSN(value))
    }
    guard !isReplaced, !ledger.isVoid(lsn) else { return memory.wrongBase = nil }
    if let writer = newestWriter, now >= writer.stoppedUntil, let process = writer.writer,
      buffer.withUnsafeMutableBytes({ process.machine.readCached(page, into: $0) }) ?? .zero == .zero
    {
      _ = commit([drawWrite(index, bytes: options.pageSize)], on: writer)
    }
    after(20_000_000) { $0.watchWrongBase() }
  }

  /// Returns whether no page has a wrong base, and otherwise requests scrubs.
  ///
  /// The first call logs one more. No client reads its page in this stage, so a scrub has to find it.
  func hasNoWrongBase() -> Bool {
    if options.injects("wrong-base"), !exchange(&memory.hasLoggedLast, with: true) { _ = logWrongBase() }
    guard let (index, lsn) = memory.wrongBase else { return true }
    liveness.waitingFor = "no scrub makes the writer replace page \(oracle.page(index)), to which \(lsn) does not apply"
    guard now >= memory.nextScrub else { return false }
    // With the smallest limits, a scrub reads one record in each tick, and a further request would restart it.
    let duration: UInt64 = ledger.highest.value * nodeTickInterval
    if memory.nextScrub == .zero { liveness.deadline = liveness.deadline.advanced(byNanoseconds: duration) }
    memory.nextScrub = now.advanced(byNanoseconds: duration + options.livenessTime / 4)
    for node in nodes { node.process?.machine.requestScrub() }
    return false
  }

  /// Commits the images of the pages that the nodes have asked for, as the writer's driver does with each tick.
  func rewritePages(on writer: SimulatedWriter) {
    while let process = writer.writer {
      let first: LSN = process.machine.nextLSN
      writer.effects.removeAll()
      guard let (page, lsn) = process.machine.rewriteNextPage(timestamp: wallClock, now: now, into: &writer.effects)
      else { return }
      // The commit has no writes in the oracle, because it must not change any page.
      _ = noteCommit([], showing: [], first: first, last: lsn, by: writer)
      story.note(now, "\(writer.peer) writes page \(page) again at \(lsn)")
      settleWriter(writer, process)
    }
  }
}
