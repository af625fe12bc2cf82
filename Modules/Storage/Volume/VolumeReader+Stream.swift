import BorealisCore
import BorealisWire

// How a reader follows the writer. It attaches, loads the catalog, and then applies the stream up to the *known VDL*,
// which is the latest that the writer has sent. It regularly reports its lowest read point. The writer keeps that in a
// *registration*, which holds back garbage collection. The registration expires if the reports stop, or if too much log
// has been written since the reported read point.
extension VolumeReader {
  /// Handles a message from the writer or a node, and drops it if it is malformed or belongs to another volume.
  @usableFromInline package mutating func receive(_ bytes: [UInt8], now: Instant, into e: inout VolumeEffects) {
    guard let (header, message) = try? Message.decode(bytes) else {
      counters.messagesDropped += 1
      return
    }
    receive(header, message, now: now, into: &e)
  }
  /// Handles a message that has already been decoded and verified.
  package mutating func receive(
    _ header: MessageHeader, _ message: Message, now: Instant, into e: inout VolumeEffects
  ) {
    guard header.volume == volume, phase != .idle, phase != .fenced else {
      counters.messagesDropped += 1
      return
    }
    if let node = header.sender.node {
      receive(message, from: node, header, now: now, into: &e)
    } else if header.sender == writer {
      receive(message, fromWriter: header, now: now, into: &e)
    } else {
      counters.messagesDropped += 1
    }
  }

  private mutating func receive(
    _ message: Message, from node: NodeID, _ header: MessageHeader, now: Instant, into e: inout VolumeEffects
  ) {
    switch message {
    case .pageImage, .pageRun: break
    case .reject(_, let reason, let offered):
      if reason == .staleVolumeEpoch, header.volumeEpoch != epoch || header.opening == opening {
        if header.volumeEpoch > epoch, epoch > .zero { becomeFenced(by: header.volumeEpoch, into: &e) }
        return
      }
      if let offered { adopt([offered], now: now, into: &e) }
    default:
      counters.messagesDropped += 1
      return
    }
    if let answer = pages.receive(message, from: node, groups: groups, now: now, into: &e) {
      complete(answer, now: now, into: &e)
    }
  }

  private mutating func receive(
    _ message: Message, fromWriter header: MessageHeader, now: Instant, into e: inout VolumeEffects
  ) {
    // Ignore messages from an earlier volume epoch.
    guard header.volumeEpoch >= epoch else { return }
    switch message {
    case .attached(let vdl, let lowest, let tails, let configurations):
      guard phase == .attaching else { return }
      attached(at: vdl, tails: tails, configurations: configurations, header, now: now, into: &e)
      // Read points below `lowest` have expired, so storage may have discarded their page versions. If the reader kept
      // reporting such a read point, the amount of log written since would make the new registration expire too. The
      // registration would then no longer hold back garbage collection for the reader's newer read points.
      if phase == .loading { _ = pages.readPoints.removeAll(below: lowest) }
    case .stream(let vdl, let batch):
      guard phase == .attaching || header.volumeEpoch == epoch else { return }
      counters.streamBytes += UInt64(batch.range.count)
      stream(vdl, batch, epoch: header.volumeEpoch, now: now, into: &e)
    case .vdlAdvanced(let vdl):
      guard phase != .attaching, header.volumeEpoch == epoch else { return }
      knownVDL = max(knownVDL, vdl)
      apply(now: now, into: &e)
    case .detached:
      if phase != .attaching { lose("the reader is not registered with the writer", now: now, into: &e) }
    case .configurations(let configurations):
      if phase != .attaching { adopt(configurations, now: now, into: &e) }
    default: counters.messagesDropped += 1
    }
  }
  private mutating func becomeFenced(by other: VolumeEpoch, into e: inout VolumeEffects) {
    phase = .fenced
    e.isFenced = true
    e.events.append(.fenced(by: other))
    pages.failAll(.fenced, into: &e)
    for (page, id) in exchange(&pointRuns, with: []).flatMap(\.reads) {
      e.fail(id, with: VolumeError(.fenced, operation: "read", page: page))
    }
  }

  // MARK: Attaching

  mutating func sendAttach(now: Instant, into e: inout VolumeEffects) {
    attachSentAt = now
    send(.attach, into: &e)
  }
  /// Tells the writer that this reader ends, so that the writer need not wait for the registration to expire.
  package func sendDetached(into e: inout VolumeEffects) { send(.detached, into: &e) }
  private func send(_ message: Message, into e: inout VolumeEffects) {
    let header = MessageHeader(volume: volume, sender: instance, volumeEpoch: epoch, opening: opening)
    e.sends.append(Outgoing(to: writer, bytes: message.encoded(header)))
  }
  /// Abandons the stream and attaches again with an empty cache; reads of the latest page versions wait until then.
  mutating func lose(_ reason: String, now: Instant, into e: inout VolumeEffects) {
    guard phase == .loading || phase == .attached else { return }
    splitPointRuns(now: now, into: &e)
    let hadCatalog = phase == .attached
    phase = .attaching
    changes?.restart(at: nil)
    lastAppliedIsConsistencyPoint = true
    scannedCount = 0
    applicableCount = 0
    counters.streamsLost += 1
    e.events.append(.lostStream(reason: reason))
    buffer.stop()
    loader.cancel()
    pages.forgetHead()
    if hadCatalog, configuration.plantedBug != .forgetFormerCatalog {
      formerCatalogs.keep(catalog, upTo: appliedVDL)
    }
    sendAttach(now: now, into: &e)
  }
  private mutating func attached(
    at vdl: LSN, tails: [GroupTail], configurations: [GroupConfiguration], _ header: MessageHeader, now: Instant,
    into e: inout VolumeEffects
  ) {
    let epoch = header.volumeEpoch
    var new: [ReaderGroup] = []
    for c in configurations {
      guard Int(c.group.value) == new.count else { return }
      let isInOrder = new.count < tails.count && tails[new.count].group == c.group
      let tail = (isInOrder ? tails[new.count] : tails.first { $0.group == c.group })?.lsn ?? .zero
      guard tail <= vdl else { return }
      new.append(ReaderGroup(configuration: c, tail: TailHistory(tail)))
    }
    guard !new.isEmpty, vdl >= appliedVDL || epoch > self.epoch else { return }
    self.epoch = epoch
    opening = header.opening
    pages.segments.setEpoch(epoch, of: opening)
    groups = new
    knownVDL = vdl
    lastAppliedIsConsistencyPoint = true
    scannedCount = 0
    applicableCount = 0
    holeSince = nil
    reportedAt = now
    do throws(DecodeError) {
      try buffer.start(after: vdl, epoch: epoch)
    } catch {
      buffer.stop()
      return
    }
    catalog = VolumeCatalog(pageSize: configuration.pageSize, extentPages: 1, groupPages: 1)
    phase = .loading
    counters.attaches += 1
    loader.start(at: vdl)
    pages.askCatalog(PageID(object: .catalog, index: 0), at: vdl, groups: groups, now: now, into: &e)
  }
  mutating func completeCatalog(
    _ completion: SegmentReads.Completion, now: Instant, into e: inout VolumeEffects
  ) {
    guard phase == .loading, completion.readPoint == loader.readPoint else { return }
    guard case .success(let (lsn, image)) = completion.result else {
      lose("the volume catalog could not be read", now: now, into: &e)
      return
    }
    loader.receive(completion.page, lsn: lsn, image: image, into: &catalog)
    // An absent catalog means that the volume's first mini-transaction, which creates it, was not yet durable when the
    // reader attached. The catalog will then arrive in the stream.
    if loader.phase == .absent { loader.finish() }
    if loader.phase == .failed {
      lose("the volume catalog is damaged", now: now, into: &e)
      return
    }
    while let page = loader.next(parallelMax: pages.limits.catalogReads) {
      pages.askCatalog(page, at: loader.readPoint, groups: groups, now: now, into: &e)
    }
    guard loader.phase == .done else { return }
    phase = .attached
    appliedVDL = loader.readPoint
    changes?.restart(at: appliedVDL)
    formerCatalogs.purge(pages.readPoints)
    e.events.append(.attached(vdl: appliedVDL))
    e.vdl = appliedVDL
    apply(now: now, into: &e)
    issueWaitingReads(now: now, into: &e)
  }
  private mutating func adopt(_ configurations: [GroupConfiguration], now: Instant, into e: inout VolumeEffects) {
    for c in configurations {
      let number = Int(c.group.value)
      if number < groups.count {
        if c.supersedes(groups[number].configuration) { groups[number].configuration = c }
      } else if number == groups.count {
        // The writer announces a new group before it issues a record to it, so the tail is zero.
        groups.append(ReaderGroup(configuration: c, tail: TailHistory(.zero)))
      }
    }
  }

  // MARK: Applying

  private mutating func stream(
    _ vdl: LSN, _ batch: RecordBatch, epoch: VolumeEpoch, now: Instant, into e: inout VolumeEffects
  ) {
    do throws(DecodeError) {
      try buffer.add(batch, epoch: epoch)
    } catch {
      counters.messagesDropped += 1
      lose("received a malformed record: \(error)", now: now, into: &e)
      return
    }
    guard buffer.bytes <= configuration.streamBytesMax else {
      if phase == .attaching { buffer.stop() }
      lose("the stream buffer is full", now: now, into: &e)
      return
    }
    guard phase != .attaching else { return }
    knownVDL = max(knownVDL, vdl)
    apply(now: now, into: &e)
  }
  /// Applies whole mini-transactions up to the known VDL.
  private mutating func apply(now: Instant, into e: inout VolumeEffects) {
    guard phase == .attached else { return }
    let bound = configuration.plantedBug == .readerAppliesAboveVDL ? LSN.max : knownVDL
    while scannedCount < buffer.readyCount {
      let record = buffer.readyRecord(scannedCount)
      guard record.lsn <= bound else { break }
      scannedCount += 1
      if record.isConsistencyPoint || configuration.plantedBug == .partialMiniTransactionVisible {
        applicableCount = scannedCount
      }
    }
    if applicableCount > 0 {
      // Free the catalog entries of discarded extents that no read point needs, because the next records may reuse
      // those entries.
      catalog.purge(upTo: lowestReadPoint)
      formerCatalogs.purge(pages.readPoints)
      guard applyReady(now: now, into: &e) else { return }
      holeSince = nil
      if configuration.plantedBug == nil {
        ensure(lastAppliedIsConsistencyPoint, "a reader would show part of a mini-transaction")
        ensure(appliedVDL <= knownVDL, "a reader would show changes that are not durable")
      }
      e.vdl = appliedVDL
    }
    if appliedVDL >= knownVDL {
      holeSince = nil
    } else if holeSince == nil {
      holeSince = now
    }
  }
  private mutating func applyReady(now: Instant, into e: inout VolumeEffects) -> Bool {
    var failure: String?
    var whole = appliedVDL
    while applicableCount > 0, failure == nil {
      guard let first = buffer.first() else { preconditionFailure("a ready record is missing") }
      first.bytes.withUnsafeBytes { raw in
        do throws(DecodeError) {
          let header = try RecordHeader.decode(raw, at: first.offset, verifying: false)
          let start = first.offset + RecordHeader.encodedSize
          failure = apply(header, UnsafeRawBufferPointer(rebasing: raw[start..<(start + header.payloadSize)]))
        } catch {
          failure = "received a malformed record: \(error)"
        }
      }
      if lastAppliedIsConsistencyPoint { whole = appliedVDL }
      buffer.removeFirst()
      applicableCount -= 1
      scannedCount -= 1
    }
    guard let failure else { return true }
    // Return to the last consistency point, because a partly applied mini-transaction must not be visible.
    appliedVDL = whole
    lose(failure, now: now, into: &e)
    return false
  }
  /// Applies one record, and returns an error message if it is invalid.
  private mutating func apply(_ header: RecordHeader, _ payload: UnsafeRawBufferPointer) -> String? {
    ensure(header.previousInVolume == appliedVDL, "a reader would skip or repeat a record of the log")
    let number = Int(header.group.value)
    guard number < groups.count else { return "received a record for the unknown protection group \(header.group)" }
    if configuration.plantedBug != .readerKeepsStaleLocalPage { pages.local.remove(header.page) }
    do throws(DecodeError) {
      if header.page.object == .catalog {
        try catalog.apply(header, payload: payload)
      } else if let frame = pages.intactFrame(of: header.page, head: appliedVDL) {
        ensure(pages.cache.lsn(frame) < header.lsn, "a reader would apply a record to a page that already contains it")
        try RecordPayload.apply(kind: header.kind, payload: payload, to: pages.cache.bytes(frame))
        pages.cache.noteChanged(frame, at: header.lsn)
        counters.recordsApplied += 1
      } else if pages.pending.contains(header.page) {
        try RecordPayload.validate(kind: header.kind, payload: payload, pageSize: configuration.pageSize)
        if configuration.plantedBug != .dropPendingMissRecords {
          pages.pending.queue(header.page, lsn: header.lsn, kind: header.kind, payload: payload)
        }
        counters.recordsQueued += 1
      } else {
        counters.recordsDiscarded += 1
      }
    } catch {
      return "received a malformed record: \(error)"
    }
    changes?.note(header.page, at: header.lsn)
    groups[number].tail.advance(to: header.lsn, points: pages.readPoints)
    appliedVDL = header.lsn
    lastAppliedIsConsistencyPoint = header.isConsistencyPoint
    if header.isConsistencyPoint { counters.lastTimestamp = header.timestamp }
    return nil
  }

  // MARK: Time

  /// Fails the reads that have timed out while the reader was not attached.
  private mutating func endWaitingReads(now: Instant, into e: inout VolumeEffects) {
    pages.failUnasked("the reader is not attached to a log stream", now: now, into: &e)
  }

  private var isReportOutdated: Bool { lowestReadPoint != lastReport.lowest || appliedVDL != lastReport.applied }
  /// The time of the next read point report.
  ///
  /// An idle reader can report less often, but counts as idle only after three identical reports. The writer answers a
  /// report from a lagging reader with the current VDL, so the repetitions let the reader notice that the last messages
  /// of the stream were lost.
  private var nextReport: Instant {
    let isIdle = lastReport.repeats >= 2 && !isReportOutdated
    return reportedAt.advanced(
      byNanoseconds: max(configuration.reportInterval, isIdle ? configuration.idleReportInterval : 0))
  }
  /// The time until which the reader needs no tick, or nil if it needs one about every 5 ms.
  ///
  /// Every step of the reader can change the value.
  package var restsUntil: Instant? {
    guard phase != .fenced else { return Instant(nanoseconds: .max) }
    return phase == .attached && holeSince == nil && !pages.isReading && !isReportOutdated ? nextReport : nil
  }

  /// Performs the work that depends on time: reports, deadlines and attempts to attach again.
  ///
  /// Call it about every 5 ms. The drivers in this package omit the calls while the reader is idle (`restsUntil`).
  package mutating func tick(now: Instant, into e: inout VolumeEffects) {
    switch phase {
    case .idle, .fenced: return
    case .attaching:
      if now.nanoseconds(since: attachSentAt) >= configuration.attachRetryAfter { sendAttach(now: now, into: &e) }
      endWaitingReads(now: now, into: &e)
    case .loading, .attached:
      if phase == .loading { endWaitingReads(now: now, into: &e) }
      if let holeSince, now.nanoseconds(since: holeSince) >= configuration.holeTimeout {
        lose("records are missing from the log stream", now: now, into: &e)
      } else if now >= nextReport {
        reportedAt = now
        lastReport = (lowestReadPoint, appliedVDL, isReportOutdated ? 0 : lastReport.repeats + 1)
        send(.readPoint(lowest: lowestReadPoint, applied: appliedVDL), into: &e)
        if configuration.reportsExpiredReadPoints, let expired = pages.readPoints.lowestExpired {
          // An `applied` of zero marks the report of a read point that has expired but is still open.
          send(.readPoint(lowest: expired, applied: .zero), into: &e)
        }
      }
    }
    for read in pages.tick(groups: groups, now: now, into: &e) { complete(.page(read), now: now, into: &e) }
    while let run = pages.segments.takeExpiredRun(now: now) { complete(.run(run), now: now, into: &e) }
  }
}
