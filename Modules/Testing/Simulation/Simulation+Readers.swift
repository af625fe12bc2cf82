import BorealisCore
import BorealisVolume
import BorealisWire

// Reader instances, and what clients do with them.
extension Simulation {
  /// Maintains the configured number of readers, each following the newest open writer.
  func superviseReaders() {
    isSupervisingReaders = false
    guard let writer = newestWriter else { return }
    for reader in readers where reader.writer != writer.peer { end(reader) }
    while readers.count < options.readers { startReader(following: writer) }
  }

  func superviseReadersSoon() {
    guard !isSupervisingReaders, options.readers > 0 else { return }
    isSupervisingReaders = true
    queue.push(.superviseReaders, at: now.advanced(byNanoseconds: clientChance.within(2_000_000...60_000_000)))
  }

  /// The open writer with the highest epoch.
  var newestWriter: SimulatedWriter? { writers.filter(\.isOpen).max { $0.epoch < $1.epoch } }

  private func startReader(following writer: SimulatedWriter) {
    var c = VolumeReaderConfiguration()
    c.pageSize = options.pageSize
    c.cacheBytes = options.cachePages * options.pageSize
    c.streamBytesMax = 64 << 10
    c.holeTimeout = 60_000_000
    c.reportInterval = 30_000_000 * pace
    c.idleReportInterval = 60_000_000
    c.attachRetryAfter = 40_000_000
    c.readTimeout = Self.readTimeout
    c.readHedgeAfter = 10_000_000
    c.plantedBug = options.plantedBug
    if let world = options.world { (c.limits, c.readAheadPages) = (world.limits, world.readAheadPages) }
    options.adjustLocalCache(&c.limits)
    let peer = PeerID.instance(nextInstance)
    nextInstance += 1
    var machine = VolumeReader(volume: volume, instance: peer, writer: writer.peer, configuration: c, now: now)
    if options.world != nil { machine.trackChanges() }
    let reader = SimulatedReader(
      peer: peer, writer: writer.peer, zone: zones[clientChance.index(zones.count)], process: ReaderProcess(machine))
    readers.append(reader)
    machines?.adopt(reader)
    digest.event(now.nanoseconds, 120, peer.value, writer.peer.value)
    story.note(now, "reader \(peer) starts and follows \(writer.peer)")
    stepReader(reader) { machine, effects, now in machine.start(now: now, into: &effects) }
    queue.push(.instanceTick(peer), at: now.advanced(byNanoseconds: instanceTickInterval))
  }

  /// Stops a reader and schedules its replacement.
  func end(_ reader: SimulatedReader) {
    reader.isDead = true
    readers.removeAll { $0 === reader }
    superviseReadersSoon()
  }

  /// Runs one step of a reader and performs its effects.
  func stepReader(
    _ reader: SimulatedReader, _ body: (inout VolumeReader, inout VolumeEffects, Instant) -> Void
  ) {
    reader.effects.removeAll()
    body(&reader.process.machine, &reader.effects, now)
    for message in reader.effects.sends { send(message.bytes, from: reader.peer, to: message.to) }
    let applied = reader.process.machine.appliedVDL
    views.applied(applied, by: reader.peer, durable: durability.highest, ledger: ledger, &verdicts)
    if applied != reader.applied {
      reader.applied = applied
      digest.event(now.nanoseconds, 121, reader.peer.value, applied.value)
    }
    for read in reader.effects.reads { completeRead(reader, read) }
    for event in reader.effects.events { note(event, by: reader.peer) }
    if clientChance.chance(1, in: 4) { checkCachedPages(reader) }
    if clientChance.chance(1, in: 8) {
      verdicts.report(machine: reader.peer.description, reader.process.machine.checkInvariants())
    }
  }

  /// Checks that random pages in the reader's cache never show a partial mini-transaction.
  private func checkCachedPages(_ reader: SimulatedReader) {
    for _ in 0..<2 {
      let page = clientChance.index(oracle.pageCount)
      let lsn = buffer.withUnsafeMutableBytes {
        reader.process.machine.readCached(oracle.page(page), into: $0)
      }
      guard let lsn else { continue }
      counts.reads += 1
      buffer.withUnsafeBytes {
        views.shows(
          page, lsn: lsn, at: reader.applied, by: reader.peer, how: "cache", $0, oracle: oracle, &verdicts)
      }
    }
  }

  // MARK: Reads

  func useReader(_ reader: SimulatedReader) {
    guard reader.process.machine.isAttached else { return }
    let page = clientChance.index(oracle.pageCount)
    if clientChance.chance(1, in: 2) { return beginRead(reader, page, at: nil) }
    let point: LSN
    if !reader.points.isEmpty, clientChance.chance(2, in: 3) {
      point = reader.points[clientChance.index(reader.points.count)].lsn
    } else {
      point = openReadPoint(on: reader)
      let held = clientChance.within(2_000_000...300_000_000)
      queue.push(.closePoint(reader.peer, point), at: now.advanced(byNanoseconds: held))
    }
    if options.world != nil { checkChanges(of: page, after: point, on: reader) }
    // Runs are read with some of the large seeds that the campaigns use, and with none that a regression test pins.
    let readsRuns: Bool =
      options.world?.readsRuns
      ?? (options.seed > UInt32.max && options.seed % 5 == 2 || options.plantedBug == .runPagesMisassigned)
    guard readsRuns, page % 2 == 0 else { return beginRead(reader, page, at: point) }
    var reads: [(page: PageID, id: ReadID)] = []
    for page in page..<min(page + 6, oracle.pageCount) {
      reader.reads.append(.init(id: nextRead, page: page, point: point, from: reader.applied, begun: now, task: nil))
      reads.append((oracle.page(page), nextRead))
      nextRead += 1
    }
    stepReader(reader) { machine, effects, now in machine.read(reads, at: point, now: now, into: &effects) }
  }

  /// Checks that a reader reports a page as changed if its contents differ from those at an open read point.
  private func checkChanges(of page: Int, after point: LSN, on reader: SimulatedReader) {
    let id: PageID = oracle.page(page)
    let reports: [Bool?] = [
      reader.process.machine.pagesChanged(after: point)?.contains(id),
      reader.process.machine.isChanged(id, after: point),
    ]
    guard reports.contains(false) else { return }
    verdicts.require(
      oracle.contents(page, at: point) == oracle.contents(page, at: reader.applied), .i8,
      "\(reader.peer) reports no change of page \(id) between \(point) and \(reader.applied)")
  }

  /// Opens a read point on a reader, and records whether the writer protects it.
  ///
  /// For each reader, the writer keeps a *registration* that records the reader's lowest read point. PGMRPL does not
  /// pass that LSN, so the reader's read points at or above it are *protected* from garbage collection.
  func openReadPoint(on reader: SimulatedReader) -> LSN {
    let point = reader.process.machine.openReadPoint()
    let positions = writers.first { $0.peer == reader.writer }?.writer?.machine.readerPositions ?? []
    // The point may be unprotected. Without the reader knowing it yet, its registration may have expired, or may have
    // been recreated with a lowest read point above this one.
    reader.points.append((point, positions.contains { $0.reader == reader.peer && $0.lowest <= point }))
    return point
  }
  /// Marks a reader's read points as unprotected after the writer has ended its registration.
  func releaseReadPoints(of peer: PeerID) {
    guard let reader = readers.first(where: { $0.peer == peer }) else { return }
    for i in reader.points.indices { reader.points[i].isLive = false }
  }

  func beginRead(_ reader: SimulatedReader, _ page: Int, at point: LSN?, for task: Int? = nil) {
    if let pages = announcedPages(from: page) { stepReader(reader) { _ = $0.expect(pages, now: $2, into: &$1) } }
    let id = nextRead
    nextRead += 1
    reader.reads.append(.init(id: id, page: page, point: point, from: reader.applied, begun: now, task: task))
    stepReader(reader) { machine, effects, now in
      machine.read(oracle.page(page), at: point, id: id, now: now, into: &effects)
    }
  }

  private func completeRead(_ reader: SimulatedReader, _ read: CompletedRead) {
    guard let i = reader.reads.firstIndex(where: { $0.id == read.id }) else {
      return verdicts.report(.machine, "\(reader.peer) completes read \(read.id), which was never requested")
    }
    let pending = reader.reads.remove(at: i)
    if let task = pending.task {
      pageRead(pending.page, try? read.result.get(), for: task, isHead: pending.point == nil)
    }
    switch read.result {
    case .success(let image):
      counts.reads += 1
      digest.event(now.nanoseconds, 132, reader.peer.value, image.lsn.value)
      image.bytes.withUnsafeBytes { bytes in
        if let point = pending.point {
          views.shows(
            pending.page, lsn: image.lsn, at: point, by: reader.peer, how: "read", bytes, oracle: oracle, &verdicts)
        } else {
          views.shows(
            pending.page, lsn: image.lsn, from: pending.from, through: reader.applied, by: reader.peer, bytes,
            oracle: oracle, &verdicts)
        }
      }
    case .failure(let error): judge(error, of: pending, on: reader)
    }
  }

  private func judge(_ error: VolumeError, of read: SimulatedReader.PendingRead, on reader: SimulatedReader) {
    let page = oracle.page(read.page)
    switch error.code {
    case .closed, .damaged, .fenced: break
    case .unavailable:
      // A read of the latest version may share an earlier request for the same page, and so time out early.
      guard let point = read.point, reader.process.machine.isAttached else { break }
      verdicts.require(
        now.nanoseconds(since: read.begun) >= Self.readTimeout, .machine,
        "\(reader.peer) is attached but abandons a read of \(page) at \(point) before the timeout")
    case .readPointTooOld:
      // Storage may discard the page versions of a read point that is closed or unprotected, or whose writer has
      // stopped or been superseded by a higher epoch. At any other read point this error is a violation, even if the
      // reader has reattached meanwhile.
      guard let point = read.point, reader.points.contains(where: { $0.lsn == point && $0.isLive }),
        let writer = newestWriter, writer.peer == reader.writer, writer.epoch == metadata.highest
      else { break }
      readPoints.tooOld(page, at: point, by: reader.peer, &verdicts)
    case .wouldBlock, .tooLarge, .invalidArgument, .notFound, .conflict:
      verdicts.report(.machine, "\(reader.peer) ends a read of \(page) with \(error)")
    }
    noteFailure(of: read.id, page, by: reader.peer, error)
  }
}
