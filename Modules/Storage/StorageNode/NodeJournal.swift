import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The end of the first frames of a journal file.
struct JournalPosition: Sendable, Equatable {
  /// The offset of the next frame.
  private(set) var offset: UInt64 = JournalHeader.framesStart
  private(set) var frames: UInt64 = 0
  /// A hash of the frames' checksums, with which the scrubber recognizes the frames that were written.
  private var digest: UInt64 = 0

  /// Moves past a valid frame, including its padding.
  mutating func advance(past frame: UnsafeRawBufferPointer) {
    (offset, frames) = (offset + UInt64(frame.count), frames + 1)
    digest = (digest ^ UInt64(JournalFrame.storedChecksum(frame))) &* 0x100_0000_01B3
  }
  func advanced(past frame: [UInt8]) -> JournalPosition {
    var next: JournalPosition = self
    frame.withUnsafeBytes { next.advance(past: $0) }
    return next
  }
}

/// The journal of a node's durable metadata, stored in two files of which one is live.
///
/// Entries are appended to the live file in atomic frames. Each frame starts at a new sector and carries its own number
/// and the file's *generation*, which increases with each compaction. A compaction copies `state` and the *page table*,
/// which lists the stored page versions, to the other file in steps. Meanwhile, new frames go to both files. The other
/// file's header, which has the next generation, is written last. The valid header with the highest generation
/// therefore always belongs to a complete file.
///
/// After a failed write or sync, the data is *in doubt*: it may or may not be durable. A frame in doubt is overwritten,
/// at the same offset and with the same number, before the journal does any other work. A header in doubt is destroyed
/// before anything is appended to the live file, because a restart could otherwise choose the other file and miss the
/// new frames.
struct NodeJournal: Sendable {
  /// The state of a compaction in progress.
  struct Compaction: Sendable {
    /// The end of the frames in the other file.
    var end: JournalPosition = JournalPosition()
    /// The next slot of the page table to copy, or nil until the snapshot of `state` has been written.
    var slot: Int?
    /// Whether all of the page table was copied.
    var isComplete = false
    /// The value for the new header.
    var compactedFrames: UInt64 = 0
  }

  let identity: StoreIdentity
  let pageSize: UInt32
  let chunkSize: UInt32
  let incarnation: UInt64
  /// The state that is durable.
  var state = JournalState()
  private(set) var live: StorageFile
  private(set) var generation: UInt64
  /// See `JournalHeader.compactedFrames`.
  private(set) var compactedFrames: UInt64
  /// The end of the durable frames in the live file.
  private(set) var end: JournalPosition = JournalPosition()
  /// Whether the scrubber has found damage, which the next compaction repairs.
  var isDamaged: Bool = false
  /// The number of times that a compaction has begun to overwrite the other file.
  private(set) var compactionsBegun: UInt64 = 0
  /// Whether writing the last frame has failed, in which case it may still be durable.
  private(set) var isFrameInDoubt = false
  /// Whether the other file's header may be durable although its compaction failed.
  private(set) var isHeaderInDoubt = false
  /// Whether the other file holds a superseded journal.
  private(set) var hasOldFile: Bool
  private(set) var compaction: Compaction?
  /// The values that take effect if the current job succeeds.
  private var next: JournalPosition?
  private var nextCompaction: Compaction?
  private var isFinishing = false

  var other: StorageFile { live == .journalA ? .journalB : .journalA }
  /// The size of the live file, in bytes.
  var size: Int { Int(clamping: end.offset) }
  /// The number of frames that the live file may have, including one that is being written or is in doubt.
  var framesAttempted: UInt64 { end.frames + (next != nil || isFrameInDoubt ? 1 : 0) }
  /// Whether the other file holds a part of the next generation.
  var isCompacting: Bool { compaction != nil || nextCompaction != nil || isHeaderInDoubt }

  init(header: JournalHeader, live: StorageFile, hasOldFile: Bool) {
    identity = header.identity
    pageSize = header.pageSize
    chunkSize = header.chunkSize
    incarnation = header.incarnation
    (generation, compactedFrames) = (header.generation, header.compactedFrames)
    self.live = live
    self.hasOldFile = hasOldFile
  }

  var header: JournalHeader {
    JournalHeader(
      generation: generation, identity: identity, pageSize: pageSize, chunkSize: chunkSize, incarnation: incarnation,
      compactedFrames: compactedFrames)
  }
  /// Sets the position of the next frame after replay.
  mutating func resume(at position: JournalPosition) { end = position }

  // MARK: Appending

  /// Returns the operations that append the entries as one frame, which is durable when they have all succeeded.
  mutating func beginAppend(_ entries: [JournalEntry]) -> [StorageOperation] {
    var operations: [StorageOperation] = []
    ensure(next == nil, "two appends to the journal are in progress at once")
    if isHeaderInDoubt { operations += [.truncate(other, to: 0), .sync(other)] }
    var body = JournalFrame.begin()
    for entry in entries { entry.encode(into: &body) }
    var frame = body
    JournalFrame.seal(&frame, count: entries.count, generation: generation, number: end.frames)
    next = end.advanced(past: frame)
    operations += [.write(live, at: end.offset, frame), .sync(live)]
    if var copy = compaction, copy.slot != nil {
      JournalFrame.seal(&body, count: entries.count, generation: generation + 1, number: copy.end.frames)
      operations.append(.write(other, at: copy.end.offset, body))
      copy.end = copy.end.advanced(past: body)
      nextCompaction = copy
    }
    return operations
  }

  // MARK: Compaction

  /// Whether a compaction step should be taken.
  func wantsCompaction(_ limits: StorageNodeLimits, pages: Int) -> Bool {
    if compaction != nil || hasOldFile || isDamaged { return true }
    guard size > limits.journalLimit else { return false }
    // Each frame is padded to a whole sector. Without that padding, a compacted journal could exceed the estimate.
    let padding: Int = 512 * (pages / min(limits.pagesPerStep, limits.slotsPerStep) + 3)
    return size > 2 * (state.snapshotSize + pages * InstalledPage.encodedSize + padding)
  }

  /// Returns the operations of the next compaction step.
  ///
  /// The steps write the state, the page table in parts, and the header, and finally truncate the old file.
  mutating func beginCompactionStep(_ table: borrowing PageTable, pagesPerStep: Int, bug: PlantedBug?)
    -> [StorageOperation]
  {
    ensure(!isFrameInDoubt && !isHeaderInDoubt, "the journal would be compacted before a failed write is repaired")
    if hasOldFile, compaction == nil { return [.truncate(other, to: 0), .sync(other)] }
    var copy = compaction ?? Compaction()
    var operations: [StorageOperation] = []
    if copy.isComplete {
      isFinishing = true
      var new = header
      new.generation += 1
      if bug != .forgetPagesAfterCompaction {
        // Replay takes corrupt frames at the end for a torn write, so the header says how many must be intact. Release
        // 0.5.0 ignores that number, and detects the loss of one frame by the empty one that follows.
        copy.compactedFrames = copy.end.frames
        var last: [UInt8] = JournalFrame.begin()
        JournalFrame.seal(&last, count: 0, generation: generation + 1, number: copy.end.frames)
        operations.append(.write(other, at: copy.end.offset, last))
        copy.end = copy.end.advanced(past: last)
      }
      new.compactedFrames = copy.compactedFrames
      operations += [.sync(other), .write(other, at: 0, new.encoded()), .sync(other)]
    } else {
      var frame = JournalFrame.begin()
      var count = 0
      if let slot = copy.slot {
        let (pages, after) = table.installed(from: slot, limit: pagesPerStep)
        JournalEntry.pagesInstalled(pages).encode(into: &frame)
        count = 1
        copy.slot = after
        copy.isComplete = after >= table.slotCount
      } else {
        compactionsBegun += 1
        operations.append(.truncate(other, to: 0))
        for entry in state.snapshot {
          entry.encode(into: &frame)
          count += 1
        }
        copy.slot = 0
        copy.isComplete = table.slotCount == 0
      }
      JournalFrame.seal(&frame, count: count, generation: generation + 1, number: copy.end.frames)
      operations.append(.write(other, at: copy.end.offset, frame))
      copy.end = copy.end.advanced(past: frame)
    }
    nextCompaction = copy
    return operations
  }

  // MARK: Outcome

  /// Ends the job that performed the operations from `beginAppend`.
  mutating func endAppend(succeeded: Bool) {
    defer { (next, nextCompaction) = (nil, nil) }
    ensure(next != nil, "an append to the journal ended that had not begun")
    isFrameInDoubt = !succeeded
    if succeeded {
      if let next { end = next }
      if let nextCompaction { compaction = nextCompaction }
      isHeaderInDoubt = false
    } else {
      // The other file may lack the frame, so the compaction has to start over.
      compaction = nil
    }
  }
  /// Ends the job that performed the operations from `beginCompactionStep`.
  mutating func endCompactionStep(succeeded: Bool) {
    defer { (nextCompaction, isFinishing) = (nil, false) }
    guard let copy = nextCompaction else {
      if succeeded { hasOldFile = false }
      return
    }
    if !succeeded {
      isHeaderInDoubt = isFinishing
      compaction = nil
    } else if isFinishing {
      live = other
      (generation, compactedFrames) = (generation + 1, copy.compactedFrames)
      (end, isDamaged) = (copy.end, false)
      compaction = nil
      hasOldFile = true
    } else {
      compaction = copy
    }
  }
}
