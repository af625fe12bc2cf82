import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Packs: new page versions are appended, as image records, to a slot of the log file that is not part of the log.
//
// A job then writes one sequential range of page images, which may be compressed, instead of a whole slot of the page
// file for each page. The rest of the node treats a pack as a kept chunk (`LogStore+Loads`): the journal refers to its
// records, and cleaning moves out the last records that are still in use, after which the slot is freed.
//
// Only the log lane may sync the log file, because a write error is reported to only one sync. If another lane received
// the error, a concurrent flush of the log could appear to succeed although its data was lost. The log lane therefore
// writes the pack, and the background lane installs the versions afterward.
//
// Tombstones and versions ahead of read points go to the page file instead. So do all versions while the disk is nearly
// full, because the page file can reuse the space of each freed version at once.

/// The pack that is being filled.
struct PagePack: Sendable {
  /// The progress of writing `bytes`.
  enum Phase: Sendable {
    case open
    /// The log lane is writing the records in `bytes`.
    case writing
    /// The records are durable, and a page job has yet to install them as page versions.
    case written
  }
  var slot: UInt32?
  /// The offset of `bytes` in the slot, which is the start of a sector.
  var offset = 0
  /// The records of the staged versions.
  var bytes: [UInt8] = []
  var phase = Phase.open
  /// Whether coalescing is about to stage more versions, so that the write of `bytes` waits to include them.
  var isCollecting = false
  /// The number of page jobs that have ended.
  fileprivate(set) var jobsEnded: UInt64 = 0
  /// The size of `bytes` at the last call of `packWantsMore`.
  fileprivate var collected = 0
  fileprivate var images: CompressedImage?

  var wantsWrite: Bool { phase == .open && !bytes.isEmpty && !isCollecting }
  /// Whether the staged versions may be installed.
  var isReady: Bool { phase == .written || bytes.isEmpty }
}

extension NodeStore {
  /// Whether new versions go to packs.
  var usesPacks: Bool { configuration.packsPages && log.freeSpace == .enough }
  /// Returns whether the staged versions are too few to be worth a write and a frame of the journal.
  ///
  /// It returns false if no version was added since the last call, because the pack may have no space for the next
  /// version, and waiting would then never end.
  mutating func packWantsMore() -> Bool {
    let hasGrown = pack.bytes.count > pack.collected
    pack.collected = pack.bytes.count
    return hasGrown && pack.phase == .open && pack.bytes.count < max(log.chunkSize / 32, 4 * configuration.pageSize)
  }

  /// Opens a new pack if the current one is full, and returns whether the next version can go to a pack.
  mutating func preparePack() -> Bool {
    // A journal frame whose write has failed may still be durable, and may refer to a slot that the running node
    // regards as free. A pack could overwrite that slot, so packs are not used while the journal's contents are in
    // doubt.
    guard usesPacks, !journal.isFrameInDoubt, !journal.isHeaderInDoubt else { return false }
    if pack.offset + RecordHeader.encodedSize + configuration.pageSize > log.chunkSize { closePack() }
    if pack.slot == nil, let slot = log.takeHollowSlot() {
      log.keep(slot)
      pack.slot = slot
    }
    return pack.slot != nil
  }
  /// Stages an image record as the version of its page, or returns false if the next job cannot take the record.
  ///
  /// The caller must have verified the record, and `preparePack` must have returned true.
  mutating func stagePacked(_ record: [UInt8], _ group: ProtectionGroupID, _ page: PageID, lsn: LSN) -> Bool {
    let start = pack.offset + pack.bytes.count
    guard let slot = pack.slot, pack.phase == .open, pack.bytes.count < configuration.limits.stagedBytesMax,
      start + record.count <= log.chunkSize,
      let place = RecordPlace(position: log.position(of: slot) + UInt64(start), length: UInt32(record.count))
    else { return false }
    let count = pages.staged.count
    guard pages.stage(group, page, lsn: lsn, image: nil, record: place, pins: []) else { return false }
    // `stage` succeeds without staging anything if the version is older than the stored one.
    if pages.staged.count > count { pack.bytes += record }
    return true
  }
  /// Returns the record that stores `image`.
  ///
  /// Compression is tried only if the log has had a compressed record, which shows that the format level allows it.
  mutating func packedRecord(_ image: UnsafeRawBufferPointer, _ group: ProtectionGroupID, _ page: PageID, lsn: LSN)
    -> [UInt8]
  {
    let used = UnsafeRawBufferPointer(rebasing: image[..<significantBytes(image)])
    if pack.images == nil, log.hasCompressedRecords { pack.images = CompressedImage(pageSize: configuration.pageSize) }
    let isCompressed = pack.images?.compress(used) == true
    var header = RecordHeader(
      lsn: lsn, previousInVolume: .zero, previousInGroup: .zero, previousOfPage: .zero, page: page, group: group,
      epoch: .zero, kind: isCompressed ? .delta : .image, isConsistencyPoint: false, payloadSize: 0)
    header.isCompressed = isCompressed
    var record: [UInt8] = []
    record.reserveCapacity(RecordHeader.encodedSize + used.count)
    let start = header.beginEncoding(into: &record)
    if isCompressed, let payload = pack.images?.payload { record += payload } else { record += used }
    RecordHeader.seal(at: start, in: &record)
    return record
  }

  /// Closes the open pack if the disk is nearly full or the pack is sparse, so that cleaning can return its space.
  ///
  /// A pack is sparse if superseded versions take at least a third of its written bytes and a sixteenth of its slot.
  /// The pack stays open while it has staged records or a page job is in progress.
  mutating func closeSparsePack() {
    guard let slot = pack.slot, pack.bytes.isEmpty else { return }
    pack.bytes = []
    let dead = pack.offset - pages.kept.bytes(in: slot)
    if dead >= max(pack.offset / 3, log.chunkSize / 16) || log.freeSpace != .enough { closePack() }
  }
  private mutating func closePack() {
    guard let slot = pack.slot, pack.bytes.isEmpty, pages.flight == nil else { return }
    (pack.slot, pack.offset) = (nil, 0)
    // An empty slot is not freed at once, because a journal frame whose write has failed may refer to it. The next
    // successful page job frees it.
    if pages.kept.pages(in: slot) == 0 { pages.kept.vacated.append(slot) }
  }

  // MARK: Jobs

  /// Returns the job of the log lane that makes the staged records durable, or nil if there is none to begin.
  mutating func beginPackWrite() -> [StorageOperation]? {
    guard pack.wantsWrite, let slot = pack.slot, log.flight == nil else { return nil }
    pack.bytes.appendZeros(-pack.bytes.count & 511)
    ensure(pack.offset + pack.bytes.count <= log.chunkSize, "a pack would overwrite the next slot of the log")
    ensure(log.isKept(slot) || configuration.plantedBug != nil, "a pack would be written to a slot that was freed")
    pack.phase = .writing
    let write = StorageOperation.write(.log, at: log.position(of: slot) + UInt64(pack.offset), pack.bytes)
    let sync = log.beginSync()
    return configuration.plantedBug == .installUnsyncedPack && log.flight?.sealing == [] ? [write] : [write] + sync
  }
  /// Ends the write of a pack; on failure, it discards all staged versions and returns the outcome of a failed job.
  mutating func endPackWrite(succeeded: Bool) -> BackgroundOutcome? {
    // The log tracks the pack's sync as a flush. That flush has appended no log records, so its result is not needed.
    _ = log.endFlush(succeeded: succeeded)
    pack.phase = .written
    guard !succeeded else { return nil }
    // Beginning a page job and failing it at once frees the page file's slots that the staged versions had taken.
    _ = pages.beginJob()
    _ = pages.endJob(succeeded: false)
    retires.removeAll()
    waiting |= 1 << UInt16(BackgroundOutcome.Kind.pages.rawValue)
    endPackJob()
    return BackgroundOutcome(kind: .pages, succeeded: false)
  }
  /// Moves the pack's write position past the records of a job that has ended.
  ///
  /// Even the records of a failed job must not be overwritten, because the journal frame that refers to them may be
  /// durable.
  mutating func endPackJob() {
    pack.offset += pack.bytes.count
    pack.bytes.removeAll(keepingCapacity: true)
    (pack.phase, pack.collected) = (.open, 0)
    pack.jobsEnded += 1
  }
}
