import BorealisCore
import BorealisVolume

// Client commits and reads on writers. Simulation+Readers.swift has the reads on readers.
extension Simulation {
  func clientStep(_ client: Int) {
    guard phase == .safety else { return }
    queue.push(.client(client), at: now.advanced(byNanoseconds: clientPause(options.thinkTime)))
    let open = writers.filter { $0.isOpen && !$0.isDraining && now >= $0.stoppedUntil }
    if !open.isEmpty, readers.count < options.readers { superviseReadersSoon() }
    guard !open.isEmpty else { return }
    if options.sharesCache { for writer in open { useSharedCache(of: writer) } }
    if options.localChunkPages > 0 { useLocalCaches(of: open) }
    if options.world?.scans == true, clientChance.chance(1, in: 16) { beginScan(open) }
    if database != nil { return databaseStep(open) }
    let writer = open[clientChance.index(open.count)]
    switch clientChance.below(100) {
    case 0..<53: commit(on: writer)
    case 53..<55: deleteObject(on: writer)
    case 55..<63: checkCachedPages(writer)
    case 63..<73: readHead(writer)
    case 73..<83: readAtPoint(writer)
    default:
      if readers.isEmpty { commit(on: writer) } else { useReader(readers[clientChance.index(readers.count)]) }
    }
  }

  // MARK: commits

  /// Commits a random mini-transaction, and waits until it is durable.
  ///
  /// With `options.commitsLater`, one third of the commits skip that wait.
  private func commit(on writer: SimulatedWriter) {
    var writes = drawWrites()
    if options.logsCopyDeltas { writes = drawMoves(on: writer) + writes.dropFirst() }
    if options.hotChanges > 0 {
      if writer.points.isEmpty, let process = writer.writer {
        writer.points.append(process.machine.openReadPoint())
        // The logs of a world can be so small that a permanent read point would fill them.
        let end: Instant = now.advanced(byMilliseconds: 900)
        if options.world != nil { queue.push(.closePoint(writer.peer, writer.points[0]), at: end) }
      }
      for _ in 0..<options.hotChanges { writes.append(drawWrite(0, bytes: Int(clientChance.within(1...16)))) }
    }
    _ = commit(writes, on: writer, isAwaited: !options.commitsLater || !clientChance.chance(1, in: 3))
  }

  private func drawWrites() -> [Oracle.Write] {
    let count = clientChance.chance(1, in: 16) ? clientChance.within(7...14) : clientChance.within(1...6)
    var writes: [Oracle.Write] = []
    // Half of the mini-transactions stay among a few hot pages.
    let span = clientChance.chance(1, in: 2) ? min(4, oracle.pageCount) : oracle.pageCount
    for _ in 0..<count {
      let page = clientChance.index(span)
      switch clientChance.below(100) {
      case 0..<7: writes.append(Oracle.Write(page: page, offset: 0, bytes: [], isDiscard: true))
      case 7..<17: writes.append(drawWrite(page, bytes: options.pageSize))
      case 17..<35: writes.append(drawWrite(page, bytes: Int(clientChance.within(33...200))))
      default: writes.append(drawWrite(page, bytes: Int(clientChance.within(1...32))))
      }
    }
    return writes
  }

  /// Returns writes that move bytes within pages, as the removal of a row does.
  private func drawMoves(on writer: SimulatedWriter) -> [Oracle.Write] {
    (0...clientChance.index(2)).map { _ in
      let page = clientChance.index(clientChance.chance(1, in: 2) ? min(4, oracle.pageCount) : oracle.pageCount)
      var bytes = oracle.contents(page, at: writer.vdl)
      let (start, count) = (clientChance.index(bytes.count / 2), 1 + clientChance.index(40))
      bytes.removeSubrange(start..<(start + count))
      bytes += drawWrite(page, bytes: count).bytes
      let offset = clientChance.chance(1, in: 4) ? start : 0
      return Oracle.Write(page: page, offset: offset, bytes: Array(bytes[offset...]), isDiscard: false)
    }
  }

  /// A write of `bytes` random bytes somewhere in a page.
  func drawWrite(_ page: Int, bytes: Int) -> Oracle.Write {
    let offset = clientChance.index(options.pageSize - bytes + 1)
    var contents: [UInt8] = []
    contents.reserveCapacity(bytes + 8)
    while contents.count < bytes { contents.appendInteger(clientChance.next()) }
    contents.removeLast(contents.count - bytes)
    if options.compressesImages, bytes == options.pageSize {
      // Make the page compressible by repeating a pattern. The random first and second bytes of the page determine the
      // pattern's length and the offset from which it repeats.
      let period = Int(contents[0] % 64) + 1
      for i in max(period, bytes * Int(contents[1]) / 256)..<bytes { contents[i] = contents[i - period] }
    }
    return Oracle.Write(page: page, offset: offset, bytes: contents, isDiscard: false)
  }

  /// Commits `writes`, and returns whether the writer accepted them.
  ///
  /// `taken` receives the oracle's transaction number and the LSN before the writer's effects are processed.
  func commit(
    _ writes: [Oracle.Write], on writer: SimulatedWriter, isAwaited: Bool = true,
    taken: (Int, LSN) -> Void = { _, _ in }
  ) -> Bool {
    guard let raw = owning(writes, on: writer) else { return false }
    return commitRaw(raw, showing: writes, on: writer, isAwaited: isAwaited, taken: taken)
  }
  /// Replaces the contents of the reusable mini-transaction `mtr` with `writes`.
  func fill(with writes: [Oracle.Write]) {
    mtr.removeAll()
    for write in writes {
      let page = oracle.page(write.page)
      if write.isDiscard { mtr.discard(page) } else { mtr.write(page, at: write.offset, write.bytes) }
    }
  }
  /// Commits `writes` exactly as the nodes will store them.
  ///
  /// `showing` is their effect as seen by clients, which differs from `writes` if the volume inherits pages.
  func commitRaw(
    _ writes: [Oracle.Write], showing: [Oracle.Write] = [], on writer: SimulatedWriter, isAwaited: Bool = true,
    taken: (Int, LSN) -> Void = { _, _ in }
  ) -> Bool {
    guard let process = writer.writer else { return false }
    fill(with: writes)
    loadLocalBases(on: writer)
    let first = process.machine.nextLSN
    writer.effects.removeAll()
    var committed: LSN?
    do throws(VolumeError) {
      committed = try process.machine.commit(
        mtr, isAwaited: !options.commitsLater, timestamp: wallClock, now: now, into: &writer.effects)
    } catch {
      let mayBeTooLarge: Bool = writes.count > options.world?.limits.recordsPerGroup ?? .max
      if error.code != .tooLarge || !mayBeTooLarge { noteRefusal(error, by: writer) }
    }
    if let lsn = committed {
      let number = noteCommit(writes, showing: showing, first: first, last: lsn, by: writer)
      taken(number, lsn)
      story.detail(
        now,
        "\(writer.peer) commits \(lsn): "
          + writes.map { "\(oracle.page($0.page))\($0.isDiscard ? " discarded" : "")" }
          .joined(separator: ", "))
      settleWriter(writer, process)
      // A commit without a waiter models a file write that has not been synced.
      if isAwaited { awaitDurable(number, lsn, on: writer) }
    } else {
      settleWriter(writer, process)
    }
    return committed != nil
  }

  /// The timestamp for consistency points, in nanoseconds since the Unix epoch.
  var wallClock: UInt64 { 1_700_000_000_000_000_000 + now.nanoseconds }

  /// Records an accepted mini-transaction, and returns its number in the oracle.
  func noteCommit(_ writes: [Oracle.Write], showing: [Oracle.Write], first: LSN, last: LSN, by writer: SimulatedWriter)
    -> Int
  {
    if options.isBackedUp { _ = shown.commit(first: first, lsn: last, epoch: writer.epoch, writes: showing) }
    counts.transactions += 1
    digest.event(now.nanoseconds, 130, writer.peer.value, last.value)
    writer.taken += 1
    return oracle.commit(first: first, lsn: last, epoch: writer.epoch, writes: writes)
  }

  /// Reports a violation unless the commit was rejected for a transient reason, or by a fenced or closed writer.
  func noteRefusal(_ error: VolumeError, by writer: SimulatedWriter) {
    switch error.code {
    case .wouldBlock, .fenced, .closed, .unavailable, .conflict: break
    case .tooLarge, .readPointTooOld, .damaged, .invalidArgument, .notFound:
      verdicts.report(.machine, "\(writer.peer) refuses a commit: \(error)")
    }
    story.detail(now, "\(writer.peer) refuses a commit: \(error.code)")
  }

  func awaitDurable(_ number: Int, _ lsn: LSN, on writer: SimulatedWriter) {
    guard let process = writer.writer else { return }
    let id = WaiterID(number + 1)
    do throws(VolumeError) {
      writer.effects.removeAll()
      let isDurable = try process.machine.wait(for: lsn, waiter: id, now: now, into: &writer.effects)
      if isDurable {
        acknowledge(number, by: writer)
      } else {
        writer.waiters.append(.init(id: id, transaction: number, lsn: lsn))
        if !writer.effects.isEmpty { settleWriter(writer, process) }
      }
    } catch {
      story.detail(now, "\(writer.peer) refuses a waiter: \(error.code)")
    }
  }

  // MARK: reads on writers

  /// Reads three random pages from the writer's cache, and checks those that are cached against the oracle.
  func checkCachedPages(_ writer: SimulatedWriter) {
    guard let process = writer.writer else { return }
    for _ in 0..<3 {
      let page = clientChance.index(oracle.pageCount)
      let lsn = buffer.withUnsafeMutableBytes { process.machine.readCached(oracle.page(page), into: $0) }
      if lsn == nil || isUndecided(page, on: writer) { continue }
      counts.reads += 1
      buffer.withUnsafeBytes {
        headReads.completed(
          page, base: writer.base, epoch: writer.epoch, $0, how: "cache", oracle: oracle, &verdicts)
      }
    }
  }

  private func readHead(_ writer: SimulatedWriter) { beginRead(writer, clientChance.index(oracle.pageCount), at: nil) }

  private func readAtPoint(_ writer: SimulatedWriter) {
    guard let process = writer.writer else { return }
    let point: LSN
    if !writer.points.isEmpty, clientChance.chance(2, in: 3) {
      point = writer.points[clientChance.index(writer.points.count)]
    } else {
      point = process.machine.openReadPoint()
      writer.points.append(point)
      verdicts.require(point <= writer.vdl, .i8, "\(writer.peer) gives read point \(point) above VDL \(writer.vdl)")
      let held = clientChance.chance(1, in: 3) ? clientChance.within(100_000_000...900_000_000) : 5_000_000
      queue.push(.closePoint(writer.peer, point), at: now.advanced(byNanoseconds: held))
    }
    for _ in 0..<clientChance.within(1...3) { beginRead(writer, clientChance.index(oracle.pageCount), at: point) }
  }

  func beginRead(_ writer: SimulatedWriter, _ page: Int, at point: LSN?, for task: Int? = nil) {
    guard writer.writer != nil else { return }
    if let pages = announcedPages(from: page) { stepWriter(writer) { _ = $0.expect(pages, now: $2, into: &$1) } }
    let id = nextRead
    nextRead += 1
    writer.reads.append(
      .init(id: id, page: page, point: point, taken: oracle.transactions.count, task: task))
    stepWriter(writer) { machine, effects, now in
      machine.read(oracle.page(page), at: point, id: id, now: now, into: &effects)
    }
  }

  func closePoint(_ peer: PeerID, _ point: LSN) {
    if let writer = writers.first(where: { $0.peer == peer }), let process = writer.writer {
      guard let i = writer.points.firstIndex(of: point) else { return }
      writer.points.remove(at: i)
      process.machine.closeReadPoint(point)
    } else if let reader = readers.first(where: { $0.peer == peer }) {
      guard let i = reader.points.firstIndex(where: { $0.lsn == point }) else { return }
      reader.points.remove(at: i)
      reader.process.machine.closeReadPoint(point)
    }
  }

  func completeRead(_ writer: SimulatedWriter, _ read: CompletedRead) {
    guard let i = writer.reads.firstIndex(where: { $0.id == read.id }) else {
      return verdicts.report(.machine, "\(writer.peer) completes read \(read.id), which was never requested")
    }
    let pending = writer.reads.remove(at: i)
    let page = oracle.page(pending.page)
    if let task = pending.task {
      pageRead(pending.page, try? read.result.get(), for: task, isHead: pending.point == nil)
    }
    switch read.result {
    case .success(let image):
      counts.reads += 1
      digest.event(now.nanoseconds, 131, writer.peer.value, image.lsn.value)
      if let point = pending.point {
        readPoints.completed(pending.page, at: point, by: writer.peer, image.bytes, oracle: oracle, &verdicts)
      } else if !isUndecided(pending.page, on: writer) {
        image.bytes.withUnsafeBytes {
          headReads.completed(
            pending.page, base: writer.base, epoch: writer.epoch, taken: pending.taken, $0, how: "read",
            oracle: oracle, &verdicts)
        }
      }
    case .failure(let error):
      switch error.code {
      case .readPointTooOld:
        if let point = pending.point {
          // The error is legitimate if the client has closed the read point in the meantime.
          if writer.points.contains(point) { readPoints.tooOld(page, at: point, by: writer.peer, &verdicts) }
        } else {
          verdicts.report(.i10, "\(writer.peer) cannot read the latest version of \(page): \(error)")
        }
      case .unavailable, .fenced, .closed, .damaged: break
      case .wouldBlock, .tooLarge, .invalidArgument, .notFound, .conflict:
        verdicts.report(.machine, "\(writer.peer) ends a read of \(page) with \(error)")
      }
      noteFailure(of: read.id, page, by: writer.peer, error)
    }
  }

  /// Counts a failed read, and reports a violation if it is one of the final reads of the liveness phase.
  func noteFailure(of read: ReadID, _ page: PageID, by peer: PeerID, _ error: VolumeError) {
    counts.readsFailed += 1
    guard let first = liveness.firstRead, read >= first else { return }
    verdicts.report(.liveness, "\(peer) cannot read page \(page) although no fault is active: \(error)")
  }
}
