import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The write path: the node receives records, makes them durable, and acknowledges them with its SCL (protocol §3).

/// Records from one message, all of one group, that are waiting to be flushed to the log.
struct PendingBatch: Sendable, Equatable {
  var ticket: UInt64
  var group: ProtectionGroupID
  /// The volume epoch under which the records were accepted, or nil if they come from a peer that has accepted them.
  ///
  /// If the node promises a higher epoch before a writer's records are durable, they are dropped.
  var epoch: VolumeEpoch?
  var bytes: Int
}

extension StorageNode {
  /// The result of staging a batch.
  enum Staging: Sendable, Equatable {
    case staged
    /// Nothing in it was new.
    case nothingNew
    /// Some of it did not fit in the log.
    case full
  }

  mutating func receiveAppend(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, _ batch: RecordBatch, into out: inout [Outgoing]
  ) {
    guard let i = acceptWriterState(header, vdl: vdl, minReadPoint: minReadPoint, into: &out) else { return }
    if let fault = logFailure {
      reject(header, fault.isFull ? .diskFull : .diskFailed, into: &out)
      return
    }
    guard hasRoom(for: batch.range.count) else {
      reject(header, .busy, into: &out)
      return
    }
    switch stage(i, batch, epoch: header.volumeEpoch) {
    case .staged: if configuration.plantedBug == .ackBeforeFlush { sendAck(i, segments[i].staged.scl, into: &out) }
    case .nothingNew:
      // This is a retransmission. Its records are durable, or are being flushed and will be acknowledged afterward.
      ack(i, into: &out)
    case .full: reject(header, .busy, into: &out)
    }
  }

  mutating func receiveAdvance(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, into out: inout [Outgoing]
  ) {
    guard let i = acceptWriterState(header, vdl: vdl, minReadPoint: minReadPoint, into: &out) else { return }
    ack(i, into: &out)
  }

  /// Checks the membership epoch of a writer's message, records its VDL and PGMRPL, and returns the segment's index.
  private mutating func acceptWriterState(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, into out: inout [Outgoing]
  ) -> Int? {
    guard let i = segment(for: header, into: &out) else { return nil }
    if header.volumeEpoch >= segments[i].writerEpoch {
      segments[i].writer = header.sender
      segments[i].writerEpoch = header.volumeEpoch
    }
    if isCurrent(header.volumeEpoch, segments[i]) {
      learn(vdl: vdl)
      segments[i].raise(minReadPoint: minReadPoint, of: header.volumeEpoch)
      if (header.volumeEpoch, minReadPoint) > volumeReadPoint { volumeReadPoint = (header.volumeEpoch, minReadPoint) }
    }
    return i
  }

  /// Returns whether the node knows which of the segment's records are void as of a volume epoch.
  ///
  /// Until it does, the VDL and the read points of that epoch must not be applied to these records. Stored pages and
  /// the records of the epoch itself are never void, so a segment without older records needs no truncation list.
  func isCurrent(_ epoch: VolumeEpoch, _ segment: Segment) -> Bool {
    truncation.epoch >= epoch || segment.oldestEpoch >= epoch
  }

  /// Raises the known VDL, unless the new value is void.
  mutating func learn(vdl: LSN) {
    guard !truncation.isVoid(vdl) else { return }
    knownVDL = max(knownVDL, vdl)
    settledVDL = max(settledVDL, vdl)
  }

  /// Returns whether `bytes` more can be staged without exceeding `stagedLimit`.
  func hasRoom(for bytes: Int) -> Bool { stagedBytes + bytes <= configuration.stagedLimit }

  /// Verifies the records of a batch, and stages those that are neither duplicates nor void.
  ///
  /// This is the only point on the node's write path at which the records are verified.
  mutating func stage(_ i: Int, _ batch: RecordBatch, epoch: VolumeEpoch?) -> Staging {
    let group = segments[i].group
    let voids = epoch == nil && configuration.plantedBug == .gossipResurrectsVoid
    var at = batch.range.lowerBound
    var run = at  // The start of the accepted records that have not been staged yet.
    var count = 0
    var result = Staging.nothingNew
    while at < batch.range.upperBound {
      let record: RecordHeader
      do throws(DecodeError) {
        record = try batch.bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
          try RecordHeader.decode(UnsafeRawBufferPointer(rebasing: raw[..<batch.range.upperBound]), at: at)
        }
      } catch {
        counters.messagesMalformed += 1
        break
      }
      guard record.group == group else {
        counters.messagesMalformed += 1
        break
      }
      let end = at + record.encodedSize
      if isWanted(record, i, allowingVoid: voids) {
        count += 1
        if !segments[i].isHydrating { segments[i].staged.insert(record.lsn, previous: record.previousInGroup) }
      } else {
        if count > 0 {
          guard put(batch.bytes, run..<at, count, group, epoch) else { return stagingFailed(i) }
          result = .staged
        }
        run = end
        count = 0
      }
      at = end
    }
    if count > 0 {
      guard put(batch.bytes, run..<at, count, group, epoch) else { return stagingFailed(i) }
      result = .staged
    }
    return result
  }

  private mutating func stagingFailed(_ i: Int) -> Staging {
    segments[i].staged = segments[i].chain
    return .full
  }

  private mutating func put(
    _ bytes: [UInt8], _ range: Range<Int>, _ count: Int, _ group: ProtectionGroupID, _ epoch: VolumeEpoch?
  ) -> Bool {
    guard
      let ticket = store.stage(bytes, range: range, count: count, purpose: epoch == nil ? .repair : .append)
    else { return false }
    staged.append(PendingBatch(ticket: ticket, group: group, epoch: epoch, bytes: range.count))
    stagedBytes += range.count
    appendedBytes += range.count
    coalescingCredit = min(coalescingCredit + count * logExcess, StorageNodeLimits.coalescingCreditMax)
    if epoch == nil { counters.recordsPulled += UInt64(count) } else { counters.recordsAppended += UInt64(count) }
    return true
  }

  /// Returns whether a record must be written, because it is not void, stored or already staged.
  private mutating func isWanted(_ record: RecordHeader, _ i: Int, allowingVoid: Bool) -> Bool {
    if truncation.isVoid(record.lsn), !allowingVoid {
      counters.recordsVoid += 1
      return false
    }
    // In the common case, the record links to the last staged or durable one, and is therefore new.
    if record.previousInGroup == segments[i].staged.scl, !segments[i].isHydrating { return true }
    if !damages.isEmpty, damages.contains(record: record.lsn, group: record.group) { return true }
    if record.lsn <= segments[i].staged.scl || record.lsn <= segments[i].gcPoint {
      counters.recordsRepeated += 1
      return false
    }
    // An append never waits for an index to be read. If the lookup fails, the record is written again, which is
    // harmless because lookups remove duplicates.
    let isHeld = (try? store.log.contains(record.group, record.lsn, from: &fetched)) ?? false
    if isHeld { counters.recordsRepeated += 1 }
    return !isHeld
  }

  /// Indexes the records that a flush has made durable, advances the SCLs, and sends acknowledgements.
  mutating func endFlush(succeeded: Bool, now: Instant, into out: inout [Outgoing]) {
    let block = store.endFlush(succeeded: succeeded)
    touched.removeAll(keepingCapacity: true)
    var next = 0  // An index into `staged`.
    var at = -1  // An index into `segments`.
    var isRefused = false
    if succeeded {
      counters.flushes += 1
      let voids = configuration.plantedBug == .gossipResurrectsVoid
      var cursor = block.start
      while let found = block.next(&cursor) {
        while next < staged.count, staged[next].ticket < found.ticket { next += 1 }
        if at < 0 || segments[at].group != found.header.group {
          at = index(of: found.header.group) ?? -1
          if at >= 0, !touched.contains(at) { touched.append(at) }
        }
        guard at >= 0 else { continue }  // The segment was removed during the flush.
        // This includes records that are rejected below, because a restart finds them in the log.
        segments[at].oldestEpoch = min(segments[at].oldestEpoch, found.header.epoch)
        if next < staged.count, let epoch = staged[next].epoch, epoch < volumeEpoch,
          configuration.plantedBug != .acceptStaleEpoch
        {
          // During the flush, the node promised a newer epoch and may have reported its records to the recovery (I6).
          counters.recordsFenced += 1
          isRefused = true
          continue
        }
        if truncation.isVoid(found.header.lsn), !voids {
          counters.recordsVoid += 1
          isRefused = true
          continue
        }
        store.log.insert(found.header, position: found.position)
        counters.bytesFlushed += UInt64(found.header.encodedSize)
        if !damages.isEmpty { damages.repaired(record: found.header.lsn, group: found.header.group) }
        if !segments[at].isHydrating {
          segments[at].chain.insert(found.header.lsn, previous: found.header.previousInGroup)
        }
      }
    }
    let completed = block.completedTicket
    store.log.recycle(block)
    var done = 0
    while done < staged.count, staged[done].ticket <= completed {
      stagedBytes -= staged[done].bytes
      done += 1
    }
    staged.removeFirst(done)
    ensure(staged.isEmpty == (stagedBytes == 0), "the count of the bytes that wait for a flush is wrong")
    // Dropped records must not remain in the staged chains, or their retransmissions would be ignored as duplicates.
    if !succeeded || isRefused {
      for i in segments.indices { segments[i].staged = segments[i].chain }
    } else if staged.isEmpty {
      for i in touched where segments[i].staged != segments[i].chain { segments[i].staged = segments[i].chain }
    }
    for i in touched {
      advanced(i, now: now, into: &out)
      ack(i, into: &out)
    }
  }

  /// Sends the SCL to the writer, immediately or as soon as the journal is durable.
  mutating func ack(_ i: Int, into out: inout [Outgoing]) {
    guard isJournalDurable else {
      segments[i].owesAck = true
      return
    }
    let highest = configuration.plantedBug == .countReceiptNotSCL
    sendAck(i, highest ? segments[i].chain.highest : segments[i].scl, into: &out)
  }

  private mutating func sendAck(_ i: Int, _ scl: LSN, into out: inout [Outgoing]) {
    segments[i].owesAck = false
    // Only the writer of the promised epoch gets acknowledgements. One sent to an older writer could complete a write
    // quorum that the recovery has not seen.
    guard let writer = segments[i].writer,
      segments[i].writerEpoch == volumeEpoch || configuration.plantedBug == .acceptStaleEpoch
    else { return }
    if configuration.plantedBug == nil {
      ensure(isJournalDurable, "records would be acknowledged before the journal is durable")
      ensure(scl <= segments[i].scl, "records would be acknowledged that are not durable")
    }
    counters.acks += 1
    segments[i].acked = max(segments[i].acked, min(scl, segments[i].scl))
    send(.appendAck(scl: scl), to: writer, group: segments[i].group, into: &out)
  }

  /// Sends the acknowledgements that were waiting for the journal.
  mutating func sendOwedAcks(into out: inout [Outgoing]) {
    guard isJournalDurable else { return }
    for i in segments.indices where segments[i].owesAck { ack(i, into: &out) }
  }
}
