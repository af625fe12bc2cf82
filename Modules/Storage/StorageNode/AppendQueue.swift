import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Records from one message, all of one group, that are waiting to be flushed to the log.
struct PendingBatch: Sendable, Equatable {
  /// The sequence number that the log gave to these records when they were staged.
  var ticket: UInt64
  var group: ProtectionGroupID
  /// The volume epoch under which the records were accepted, or nil if they come from a peer that has accepted them.
  ///
  /// If the node promises a higher epoch before a writer's records are durable, they are dropped.
  var epoch: VolumeEpoch?
  var bytes: Int
}

/// Takes records from the writer and from peers, and tracks them until a flush has made them durable (protocol §3).
///
/// A record counts toward its segment's SCL only after that flush, and only if it is not void by then. A record from
/// the writer is also dropped if the node has promised a higher volume epoch meanwhile.
struct AppendQueue: Sendable {
  /// The result of staging a batch.
  enum Staging: Sendable, Equatable {
    case staged
    /// All of its records were duplicates or void.
    case nothingNew
    /// Some of its records did not fit in the log.
    case full
  }

  private var staged: [PendingBatch] = []
  private var stagedBytes: Int = 0
  /// The indexes of the segments that had records in the last flush; the array is reused to avoid allocations.
  private(set) var touched: [Int] = []
  // Counters for `StorageNodeStatistics`.
  private(set) var recordsAppended: UInt64 = 0
  private(set) var recordsPulled: UInt64 = 0
  private(set) var recordsRepeated: UInt64 = 0
  private(set) var recordsVoid: UInt64 = 0
  private(set) var recordsFenced: UInt64 = 0
  private(set) var flushes: UInt64 = 0
  private(set) var bytesFlushed: UInt64 = 0
  private(set) var malformedBatches: UInt64 = 0

  /// Returns whether `bytes` more can be staged without exceeding `stagedLimit`.
  func hasCapacity(for bytes: Int, _ state: ProtocolState) -> Bool {
    stagedBytes + bytes <= state.configuration.stagedLimit
  }

  /// Verifies the records of a batch, and stages those that are neither duplicates nor void.
  ///
  /// This is the only point on the node's write path at which the records are verified.
  mutating func stage(
    _ i: Int, _ batch: RecordBatch, epoch: VolumeEpoch?, _ state: inout ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader, _ pace: inout CoalescingPace
  ) -> Staging {
    let group = state.segments[i].group
    let voids = epoch == nil && state.configuration.plantedBug == .gossipResurrectsVoid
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
        malformedBatches += 1
        break
      }
      guard record.group == group else {
        malformedBatches += 1
        break
      }
      let end = at + record.encodedSize
      if isWanted(record, i, allowingVoid: voids, state, &store, &reader) {
        count += 1
        if state.segments[i].extendsChain {
          state.segments[i].staged.insert(record.lsn, previous: record.previousInGroup)
        }
      } else {
        if count > 0 {
          guard put(batch.bytes, run..<at, count, group, epoch, &store, &pace) else { return stagingFailed(i, &state) }
          result = .staged
        }
        run = end
        count = 0
      }
      at = end
    }
    if count > 0 {
      guard put(batch.bytes, run..<at, count, group, epoch, &store, &pace) else { return stagingFailed(i, &state) }
      result = .staged
    }
    return result
  }

  private func stagingFailed(_ i: Int, _ state: inout ProtocolState) -> Staging {
    state.segments[i].staged = state.segments[i].chain
    return .full
  }

  private mutating func put(
    _ bytes: [UInt8], _ range: Range<Int>, _ count: Int, _ group: ProtectionGroupID, _ epoch: VolumeEpoch?,
    _ store: inout NodeStore, _ pace: inout CoalescingPace
  ) -> Bool {
    guard
      let ticket = store.stage(bytes, range: range, count: count, purpose: epoch == nil ? .repair : .append)
    else { return false }
    staged.append(PendingBatch(ticket: ticket, group: group, epoch: epoch, bytes: range.count))
    stagedBytes += range.count
    pace.noteAppend(bytes: range.count, records: count)
    if epoch == nil { recordsPulled += UInt64(count) } else { recordsAppended += UInt64(count) }
    return true
  }

  /// Returns whether a record must be written, which is the case unless it is void, staged or already stored intact.
  private mutating func isWanted(
    _ record: RecordHeader, _ i: Int, allowingVoid: Bool, _ state: ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader
  ) -> Bool {
    if state.truncation.isVoid(record.lsn), !allowingVoid {
      recordsVoid += 1
      return false
    }
    // In the common case, the record links to the last staged or durable one, and is therefore new.
    if record.previousInGroup == state.segments[i].staged.scl, state.segments[i].extendsChain { return true }
    if !reader.damages.isEmpty, reader.damages.contains(record: record.lsn, group: record.group) { return true }
    if record.lsn <= state.segments[i].staged.scl || record.lsn <= state.segments[i].gcPoint {
      recordsRepeated += 1
      return false
    }
    // The lookup fails if it needs a chunk's index that is not in memory, because an append never waits for a disk
    // read. The record is then written, perhaps for a second time, which is harmless because reads of the log skip
    // duplicates.
    let isHeld = (try? store.log.contains(record.group, record.lsn, from: &reader.reads.fetched)) ?? false
    if isHeld { recordsRepeated += 1 }
    return !isHeld
  }

  /// Indexes the records that a flush has made durable, advances the SCLs, and lists their segments in `touched`.
  mutating func endFlush(
    succeeded: Bool, _ state: inout ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    let block = store.endFlush(succeeded: succeeded)
    touched.removeAll(keepingCapacity: true)
    var next = 0  // An index into `staged`.
    var at = -1  // An index into `segments`.
    var isRefused = false
    if succeeded {
      flushes += 1
      let voids = state.configuration.plantedBug == .gossipResurrectsVoid
      var cursor = block.start
      while let found = block.next(&cursor) {
        while next < staged.count, staged[next].ticket < found.ticket { next += 1 }
        if at < 0 || state.segments[at].group != found.header.group {
          at = state.index(of: found.header.group) ?? -1
          if at >= 0, !touched.contains(at) { touched.append(at) }
        }
        guard at >= 0 else { continue }  // The segment was removed during the flush.
        // `oldestEpoch` is the lowest volume epoch of the segment's records in the log. It also covers the records that
        // are rejected below, because they are already on disk, where a restart finds them.
        state.segments[at].oldestEpoch = min(state.segments[at].oldestEpoch, found.header.epoch)
        if next < staged.count, let epoch = staged[next].epoch, epoch < state.volumeEpoch,
          state.configuration.plantedBug != .acceptStaleEpoch
        {
          // During the flush, the node promised a newer epoch and may have reported its records to the recovery.
          // Counting this record now could complete a write quorum that the recovery has not seen (I6).
          recordsFenced += 1
          isRefused = true
          continue
        }
        if state.truncation.isVoid(found.header.lsn), !voids {
          recordsVoid += 1
          isRefused = true
          continue
        }
        store.log.insert(found.header, position: found.position)
        bytesFlushed += UInt64(found.header.encodedSize)
        if !reader.damages.isEmpty {
          let entry = RecordEntry(found.header, position: found.position)
          reader.damages.repaired(record: entry.lsn, group: entry.group)
          if reader.replacesPage(entry) { reader.damages.noteReplacement(entry) }
        }
        if state.segments[at].extendsChain {
          state.segments[at].chain.insert(found.header.lsn, previous: found.header.previousInGroup)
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
    // `Segment.chain` tracks the durable records, and `Segment.staged` also tracks those that await a flush. Dropped
    // records must not remain in `Segment.staged`, or their retransmissions would be ignored as duplicates.
    if !succeeded || isRefused {
      for i in state.segments.indices { state.segments[i].staged = state.segments[i].chain }
    } else if staged.isEmpty {
      for i in touched where state.segments[i].staged != state.segments[i].chain {
        state.segments[i].staged = state.segments[i].chain
      }
    }
  }

  func checkInvariants() -> [String] {
    stagedBytes == staged.reduce(0, { $0 + $1.bytes }) ? [] : ["N4: \(stagedBytes) bytes staged"]
  }
}
