import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A summary of the records in one log chunk.
package struct ChunkSummary: Hashable, Sendable {
  /// The chunk's number in log order.
  package var sequence: UInt64
  package var recordCount: Int
  /// The LSN range of each group's records, ordered by group.
  ///
  /// If a group's highest records are void, its `maxLSN` is lowered to the start of the truncation range, but not below
  /// its `minLSN`.
  package var groups: [ChunkGroup]
}

/// The log of a storage node, stored as fixed-size chunks of flush blocks, with an index of each chunk's records.
///
/// The log file is an array of slots, each of which holds one chunk. A chunk passes through four states:
///
/// - *Active*: flushes append to it. At most one chunk is active.
/// - *Full*: it takes no more records, and its index exists only in memory.
/// - *Sealed*: its index is durable at the end of its slot, and the journal lists it.
/// - *Retired*: its records have been coalesced or are no longer needed. Its slot is reused unless it still holds page
///   versions (see `LogStore+Loads`).
///
/// Lookups search all chunks, and return the indexed records that are not void under `truncation`. If the index of a
/// sealed chunk has to be read from the disk first, the result is incomplete. The lookup reports this through
/// `isLacking` of the `FetchedBytes` that its caller passes.
package struct LogStore: ~Copyable, Sendable {
  /// The progress of sealing a full chunk.
  ///
  /// The background lane writes the index but never syncs the log file. If a sync by that lane failed, the kernel could
  /// drop the unsynced data of a concurrent flush on the log lane. The kernel reports such an error only once, so the
  /// flush's own sync would then report success. The index therefore becomes durable only with the sync of the next
  /// flush.
  enum SealPhase: Sendable {
    /// The index has yet to be written, or must be written again.
    case none
    /// The index is being written.
    case writing
    /// The index is written, and any flush that begins from now on makes it durable.
    case written
    /// The index is durable, so the journal entry may be written.
    case durable
  }
  /// A chunk that is full or sealed.
  struct Chunk: Sendable {
    var sequence: UInt64
    var slot: UInt32
    /// The total size of the flush blocks, in bytes.
    var used: Int
    var flushes: UInt32
    var groups: [ChunkGroup]
    var recordCount: Int
    /// The index, until the chunk is sealed.
    var open: OpenIndex?
    var phase = SealPhase.none
    /// The index of a sealed chunk, while it is cached.
    var loaded: SealedIndex?
    /// The Bloom filter of a sealed chunk, once it has been read.
    var filter: PageFilter?
    /// The value of `useCounter` at the last use, for LRU eviction.
    var lastUse: UInt64 = 0
    /// Whether I/O errors prevent reading both the index and the records.
    ///
    /// Lookups in this chunk then fail immediately, because each retry would read the whole chunk.
    var isUnreadable = false
    /// When the node first noticed `isUnreadable`, until a read succeeds.
    var unreadableSince: Instant?
    /// Whether the I/O errors have lasted so long that the sectors that cannot be read count as corrupt.
    var hasBadSectors: Bool = false
    /// Whether the index is to be written again from `loaded`, which must therefore stay cached.
    var isIndexDamaged = false
    /// A counter that increases when the replacement of a damaged index begins or ends, which outdates earlier reads.
    var indexWrites: UInt32 = 0
    /// Whether the chunk belongs to a bulk load, so that coalescing leaves its page images in place.
    var isCold = false
    /// The bytes that compression saves in this chunk; 0 if it was sealed before the node started.
    var savedBytes = 0

    var isSealed: Bool { open == nil }
    func group(_ id: ProtectionGroupID) -> ChunkGroup? {
      for group in groups where group.group == id { return group }
      return nil
    }
  }
  /// The chunk being filled.
  struct Active: Sendable {
    var sequence: UInt64
    var slot: UInt32
    var used = 0
    var flushes: UInt32 = 0
    /// The number of records written, indexed or not, which determines the space reserved for the index.
    var written = 0
    var previousFlushes: UInt32
    /// Whether the slot was taken for a bulk load, without preallocating its disk space.
    var isCold = false
  }

  let backend: any StorageBackend
  let identity: StoreIdentity
  let configuration: NodeStoreConfiguration
  /// The size of a chunk in bytes, as fixed at formatting.
  package let chunkSize: Int
  /// The number of slots that the writer's appends may fill, and the higher limit for records from peers.
  let (slotsForAppends, slotsMax): (Int, Int)

  /// The full and sealed chunks, ordered by sequence number.
  var chunks: [Chunk] = []
  var active: Active?
  var index = OpenIndex()
  /// An empty index whose buffers the next chunk reuses.
  var spareIndex: OpenIndex?
  var nextSequence: UInt64 = 1
  /// The free slots in descending order, so that the lowest one is taken first.
  var freeSlots: [UInt32] = []
  /// The number of slots in the file, including those that have not been written yet.
  var slotCount = 0
  /// A slot for which space is being reserved.
  var reserving: UInt32?
  /// The number of slots, from the start of the file, for which preallocation has been attempted.
  var reservedSlots = 0
  /// The value of `reservedSlots` after the current preallocation.
  var reservedSlotsToBe = 0
  var freeSpace = FreeSpaceLevel.enough
  /// The free space of the disk at the last check, or the maximum if it is unknown.
  var freeBytes = UInt64.max
  /// Whether the node stores so many pages that few of them change twice within the usual length of the log.
  var isVolumeLarge: Bool = false
  /// Whether coalescing is in progress or can start, and will therefore free log space.
  var isBeingCoalesced = false
  /// The free slots whose disk space has been released, and those whose space is being released.
  var (emptied, emptying): ([UInt32], [UInt32]) = ([], [])
  var loads = LoadSlots()
  /// Whether `insert` has seen a compressed record, which shows that the volume's format level allows compression.
  var hasCompressedRecords = false
  /// The number of discard records among the first `scanned` records of the active chunk.
  var discards: (chunk: UInt64, scanned: Int, count: Int) = (0, 0, 0)
  /// The sequence number of the chunk in each slot: 0 for a free slot, `LoadSlots.keptSequence` for a kept chunk.
  var slotSequence: [UInt64] = []
  /// Upper bounds of the LSNs in full and sealed chunks, by group; never lowered.
  var highest: [(group: ProtectionGroupID, lsn: LSN)] = []
  var useCounter: UInt64 = 0
  /// The frequently changed pages that may need another stored version; see `AheadVersionWriter`.
  var busyPages: [PageStore.Key] = []
  /// The changes to each page since it was last queued in `busyPages`, counted in steps of `busyMask + 1`.
  ///
  /// A page is queued only once its count reaches `changesPerVersion`. Checking whether it needs another version reads
  /// the indexes of all chunks that have its records, which is too expensive to do each time that the count grows.
  private var changes: [PageStore.Key: Int] = [:]
  /// A power of two minus one, which determines how often `changes` is updated.
  ///
  /// `insert` updates a page's count whenever the number of its records in the active chunk is a multiple of
  /// `busyMask + 1`.
  let busyMask: UInt32
  /// The sealed chunks whose changes have to be counted again, for example because a restart has lost `changes`.
  var recount = Recount()
  /// The sealed chunks with a corrupt index and corrupt records; lookups in them fail until `takeLoss` is called.
  var losses: [(sequence: UInt64, survivors: [RecordEntry])] = []
  /// The newest chunk in which the scrubber has found a damaged flush block, or 0.
  var damagedChunk: UInt64 = 0
  /// Whether chunks that the start has not found are to be recorded as retired.
  var forgetsMissingChunks = false
  var slotRepair = SlotRepair()
  /// The number of corrupt indexes that were rebuilt from their records.
  package internal(set) var rebuiltIndexes = 0
  /// The number of indexes of sealed chunks that were read from the disk.
  package internal(set) var indexesRead: UInt64 = 0

  // The records that are staged for the next flush, and the flush in progress.
  var staging: [UInt8] = []
  var batches: [StagedBatch] = []
  var stagedRecords = 0
  var lastTicket: UInt64 = 0
  var completedTicket: UInt64 = 0
  var flight: FlushedBlock?
  var flushesEnded: UInt64 = 0
  var spareBytes: [UInt8] = []
  var spareBatches: [StagedBatch] = []
  var isBlocked = false

  // Scratch buffers, which are reused to avoid allocations.
  var candidates: [(min: LSN, chunk: Int)] = []
  var scratch: [UInt8] = []

  /// The ranges of void records, which lookups do not return.
  ///
  /// A newer list replaces the older one entirely. It is set at startup and whenever the node adopts a list.
  package var truncation = TruncationList()
  /// Whether lookups omit void records; only a planted bug turns this off.
  package var hidesVoidRecords = true

  init(
    backend: any StorageBackend, identity: StoreIdentity, configuration: NodeStoreConfiguration, chunkSize: Int
  ) {
    self.backend = backend
    self.identity = identity
    self.configuration = configuration
    self.chunkSize = chunkSize
    slotsForAppends = max(4, Int(clamping: configuration.logLimit / UInt64(chunkSize)))
    slotsMax = slotsForAppends + max(2, slotsForAppends / 8)
    let often = UInt32(clamping: max(1, configuration.changesPerVersion / 16))
    busyMask = (1 << UInt32(31 - often.leadingZeroBitCount)) - 1
    staging = [UInt8](repeating: 0, count: FlushBlock.headerSize)
  }

  /// The ranges that lookups omit.
  var void: TruncationList { hidesVoidRecords ? truncation : TruncationList() }

  // MARK: Records

  /// Adds a durable record to the index of the active chunk, and returns false if that chunk already has it.
  ///
  /// A record can be in two chunks if it was fetched again to replace a corrupt copy. Lookups return the newer copy.
  @discardableResult package mutating func insert(_ header: RecordHeader, position: UInt64) -> Bool {
    guard index.insert(RecordEntry(header, position: position)) else { return false }
    if header.isCompressed { hasCompressedRecords = true }
    if index.lastDepth & busyMask == 0 { countChanges(PageStore.Key(group: header.group, page: header.page)) }
    return true
  }
  /// Counts `busyMask + 1` changes to a page, and queues the page when it reaches `changesPerVersion`.
  mutating func countChanges(_ page: PageStore.Key) {
    let count = (changes[page] ?? 0) + Int(busyMask) + 1
    if count >= configuration.changesPerVersion {
      changes[page] = nil
      noteBusy(page)
    } else {
      if changes.count >= configuration.limits.countedPagesMax { changes.removeAll(keepingCapacity: true) }
      changes[page] = count
    }
  }
  /// Queues a page to be checked for whether it needs another version.
  mutating func noteBusy(_ page: PageStore.Key) {
    guard busyPages.count < configuration.limits.busyPagesMax, !busyPages.contains(page) else { return }
    busyPages.append(page)
  }

  /// Returns an upper bound on the LSNs of the group's records, without reading the disk.
  package func highestLSN(of group: ProtectionGroupID) -> LSN {
    var result = LSN.zero
    if let run = index.run(of: group) { result = index.runs[run].maxLSN }
    for entry in highest where entry.group == group { result = max(result, entry.lsn) }
    return result
  }
  /// Returns the total size of the group's records in the log.
  package func bytes(of group: ProtectionGroupID) -> UInt64 {
    var result: UInt64 = 0
    if let run = index.run(of: group) { result = index.runs[run].bytes }
    for chunk in chunks { result += chunk.group(group)?.bytes ?? 0 }
    return result
  }

  // MARK: Chunks

  /// The summary of a chunk, with void records at its upper end left out.
  func summary(_ chunk: Chunk) -> ChunkSummary {
    var groups = chunk.groups
    for i in groups.indices {
      for range in void.ranges.reversed() where range.contains(groups[i].maxLSN) {
        groups[i].maxLSN = max(range.after, groups[i].minLSN)
      }
    }
    return ChunkSummary(sequence: chunk.sequence, recordCount: chunk.recordCount, groups: groups)
  }
  /// The sealed chunks, which are the candidates for coalescing, oldest first.
  package var sealedChunks: [ChunkSummary] {
    var result: [ChunkSummary] = []
    for chunk in chunks where chunk.isSealed { result.append(summary(chunk)) }
    return result
  }
  /// The oldest sealed chunk, which is cheap enough to check on every tick.
  package var oldestSealed: ChunkSummary? {
    for chunk in chunks where chunk.isSealed { return summary(chunk) }
    return nil
  }
  /// The size of the slots that the log's chunks occupy, which is the size that `logLimit` bounds.
  package var usedBytes: UInt64 { UInt64(chunks.count + (active == nil ? 0 : 1)) * UInt64(chunkSize) }
  /// How full the log is, in percent of what appends may use.
  package var fullness: Int {
    let whole = chunks.count * chunkSize + (active?.used ?? 0)
    return whole * 100 / (slotsForAppends * chunkSize)
  }

  /// The size of the cache for the indexes of sealed chunks, which grows with the log of a large volume.
  var indexMemory: Int {
    configuration.indexMemory
      + (isVolumeLarge ? min(configuration.indexMemory / 2, .max - configuration.indexMemory) : 0)
  }
  /// The total size in bytes of the chunk indexes that coalescing may use at once.
  ///
  /// If those indexes did not fit into the cache together, they would be read from the disk again for each page.
  private var indexesTogether: Int { indexMemory / 4 * 3 }
  /// The number of records to coalesce for every 100 that are appended, which is 100 at the log's target length.
  ///
  /// Coalescing aims for an eighth of `logLimit`, or less if the indexes of that much log exceed three quarters of the
  /// configured `indexMemory`. If `isExtended` is true, the first eighth does not count, but the limit on the indexes
  /// stays the same. On a large volume, the rate then rises gradually, and reaches 100 at a length that is half longer.
  func coalescingRate(isExtended: Bool) -> Int {
    var bytes = 0
    for chunk in chunks { bytes += SealedIndex.memory(chunk.recordCount) }
    let (bytesMax, eighth): (Int, Int) = (max(1, configuration.indexMemory / 4 * 3), max(2, slotsForAppends / 8))
    guard isExtended, isVolumeLarge else {
      return 100 * max(bytes / bytesMax, chunks.count / eighth - (isExtended ? 1 : 0))
    }
    let percentAbove: Int = max(100 * bytes / bytesMax, 100 * chunks.count / (2 * eighth)) - 100
    return max(0, 2 * percentAbove)
  }
  /// The bytes of records that have not been retired.
  var uncoalescedBytes: UInt64 { UInt64(chunks.reduce(active?.used ?? 0) { $0 + $1.used }) }
  /// The highest LSN of the group in the chunks from `sequence` on whose indexes fit into memory together.
  ///
  /// If all of them fit and `includesActive` is true, the active chunk counts too, whose index is always in memory.
  func reach(of group: ProtectionGroupID, from sequence: UInt64, includesActive: Bool) -> LSN {
    var bytes = 0
    var reach = LSN.zero
    for chunk in chunks where chunk.sequence >= sequence {
      bytes += SealedIndex.memory(chunk.recordCount)
      if bytes > indexesTogether { return reach }
      reach = max(reach, chunk.group(group)?.maxLSN ?? .zero)
    }
    if includesActive, let run = index.run(of: group) { reach = max(reach, index.runs[run].maxLSN) }
    return reach
  }

  func mergedHighestLSNs(_ groups: [ChunkGroup]) -> [(group: ProtectionGroupID, lsn: LSN)] {
    var result = highest
    for group in groups {
      if let i = result.firstIndex(where: { $0.group == group.group }) {
        result[i].lsn = max(result[i].lsn, group.maxLSN)
      } else {
        result.append((group.group, group.maxLSN))
      }
    }
    return result
  }

  /// The durable end of the log.
  ///
  /// While the log has no flush blocks, no SCL depends on it, and the value is `LogEnd()`, which stands for an unknown
  /// end.
  package var end: LogEnd {
    if let active, active.flushes > 0 { return LogEnd(chunk: active.sequence, blocks: active.flushes) }
    return chunks.last.map { LogEnd(chunk: $0.sequence, blocks: $0.flushes) } ?? LogEnd()
  }

  // MARK: Slots

  func position(of slot: UInt32) -> UInt64 { UInt64(slot) * UInt64(chunkSize) }

  /// Takes an unused slot, or else adds a slot to the file; returns nil if the log is at its limit.
  mutating func takeSlot() -> UInt32? {
    if emptied.isEmpty, let slot = freeSlots.popLast() { return slot }
    // Prefer slots that still have their disk space.
    if let i = freeSlots.lastIndex(where: { !emptied.contains($0) }) ?? freeSlots.indices.last {
      let slot = freeSlots.remove(at: i)
      emptied.removeAll { $0 == slot }
      return slot
    }
    guard ownSlots < slotsMax else { return nil }
    if let slot = loads.hollow.popLast() { return slot }
    slotCount += 1
    slotSequence.append(0)
    return UInt32(slotCount - 1)
  }
  /// Adds a slot to the free list.
  mutating func freeSlot(_ slot: UInt32) {
    slotSequence[Int(slot)] = 0
    ensure(!freeSlots.contains(slot), "a slot of the log was freed twice")
    let at = freeSlots.firstIndex { $0 < slot } ?? freeSlots.count
    freeSlots.insert(slot, at: at)
  }
  /// Whether a slot should be preallocated, either in advance or because it was taken without preallocation.
  ///
  /// Without preallocation, every flush to the chunk would extend the file.
  var wantsReserve: Bool { reserving == nil && (wantsSlot || reservedSlots < slotCount) }
  private var wantsSlot: Bool {
    freeSlots.isEmpty && emptying.isEmpty && !loads.isLoading
      && ownSlots < (reservesSpace ? min(slotsMax, 5) : slotsMax)
  }
  /// Returns the operations that preallocate all slots, including an additional one if `wantsSlot` is true.
  mutating func beginReserve() -> [StorageOperation] {
    var operations: [StorageOperation] = []
    if wantsSlot, let slot = loads.hollow.popLast() {
      // A slot in `hollow` lies within the file, but has no disk space. Because a backend can preallocate only at the
      // end of a file, the slot is filled with zeros instead. Nothing depends on these zeros, so they need no sync.
      reserving = slot
      let zeros = [UInt8](repeating: 0, count: min(chunkSize, configuration.limits.zeroingBytes))
      operations = stride(from: 0, to: chunkSize, by: zeros.count).map { offset in
        .write(.log, at: position(of: slot) + UInt64(offset), Array(zeros.prefix(chunkSize - offset)))
      }
    } else if wantsSlot {
      slotCount += 1
      slotSequence.append(0)
      reserving = UInt32(slotCount - 1)
    }
    reservedSlotsToBe = slotCount
    if reservedSlots < slotCount { operations.append(.reserve(.log, upTo: position(of: UInt32(slotCount)))) }
    return operations
  }
  /// Ends the preallocation; the slots are usable even if it failed, but writes to them may then run out of space.
  mutating func endReserve() {
    if let slot = reserving { freeSlot(slot) }
    reserving = nil
    reservedSlots = max(reservedSlots, reservedSlotsToBe)
    isBlocked = false
  }

  /// Returns a description of each violated invariant.
  func checkInvariants() -> [String] {
    var wrong = index.checkInvariants()
    var slots = Set<UInt32>(freeSlots)
    var count = freeSlots.count
    for chunk in chunks {
      slots.insert(chunk.slot)
      count += 1
      if slotSequence[Int(chunk.slot)] != chunk.sequence { wrong.append("log: slot \(chunk.slot) is not its chunk's") }
      if chunk.used > chunkSize { wrong.append("log: chunk \(chunk.sequence) is overfull") }
      if let open = chunk.open { wrong += open.checkInvariants() }
    }
    for i in chunks.indices.dropFirst() where chunks[i - 1].sequence >= chunks[i].sequence {
      wrong.append("log: chunks out of order")
    }
    if let active {
      slots.insert(active.slot)
      count += 1
      if active.used + IndexBlock.size(index.count) > chunkSize { wrong.append("log: no space for the active index") }
      if index.count > active.written { wrong.append("log: more records indexed than written") }
    }
    let kept = (0..<UInt32(slotCount)).filter { isKept($0) }
    if kept.count != loads.keptCount { wrong.append("log: \(kept.count) slots are kept, not \(loads.keptCount)") }
    for slot in emptying + kept + loads.vacated + loads.releasing + loads.hollow + (reserving.map { [$0] } ?? []) {
      slots.insert(slot)
      count += 1
    }
    if slots.count != count || count != slotCount {
      wrong.append("log: \(slotCount) slots, \(count) accounted for, \(slots.count) distinct")
    }
    return wrong
  }
}
