import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A version of a page that the page store gave.
package struct StoredPage: Hashable, Sendable {
  /// LSN of the last record in the image.
  package var lsn: LSN
  /// Whether the page is absent as of that LSN (discarded); the buffer then holds zeros.
  package var isAbsent: Bool
}

/// What a step of the scrub found.
package enum ScrubResult: Hashable, Sendable {
  /// A good slot, an empty one, or one that was superseded.
  case good
  /// The slot's bytes are not this page version: fetch it from a peer and stage it again with the same or a higher LSN.
  case damaged(ProtectionGroupID, PageID, LSN)
  /// All slots have been visited: begin again at 0.
  case end
}

/// Slots of page images, and the index from page to slot.
///
/// Only installed versions are seen.
///
/// A version is written to a free slot, synced, and only then installed by a journal frame, which also frees what it
/// supersedes; a freed slot is used again only after that frame is durable. A version may also be a record in the log,
/// which a frame installs where it is (`LogStore+Loads`, `NodeStore+Packs`).
package struct PageStore: ~Copyable, Sendable {
  /// A version waiting for the next job.
  struct Staged: Sendable {
    var installed: InstalledPage
    /// Empty for a record in the log.
    var bytes: [UInt8]
    /// Slots that it supersedes.
    var freed: [UInt32]
  }
  struct Key: Hashable, Sendable {
    var group: ProtectionGroupID
    var page: PageID
  }

  let backend: any StorageBackend
  let identity: StoreIdentity
  let pageSize: Int
  var table = PageTable()
  var kept = KeptChunks(chunkSize: 1)
  var staged: [Staged] = []
  /// Bytes that they write.
  var stagedBytes = 0
  /// Place in `staged`; only looked up in, never iterated.
  var stagedPlaces: [Key: Int] = [:]
  /// Slots to free besides those that staged versions supersede.
  var stagedFrees: [UInt32] = []
  /// Slots already among those to free in the next job; only looked up in.
  var freeing: Set<UInt32> = []
  /// What the job under way installs and frees.
  var flight: (installs: [InstalledPage], frees: [UInt32])?
  /// Whether there is little room on the disk.
  var hasLittleRoom = false {
    didSet { if hasLittleRoom, !oldValue { table.lookAtFreeSlotsAgain() } }
  }

  /// Bytes of images staged before `stage` asks for a job.
  static let stagedBytesMax = 2 << 20

  init(backend: any StorageBackend, identity: StoreIdentity, pageSize: Int) {
    self.backend = backend
    self.identity = identity
    self.pageSize = pageSize
  }

  /// Counts the versions that stand in the log, once the journal was replayed.
  mutating func countKept(chunkSize: Int) {
    kept = KeptChunks(chunkSize: chunkSize)
    for slot in 0..<UInt32(table.slotCount) { if let place = table.record(slot) { kept.add(slot, at: place) } }
  }

  var slotSize: Int { pageSize + PageSlot.headerSize }
  func position(_ slot: UInt32) -> UInt64 { UInt64(slot) * UInt64(slotSize) }

  // MARK: Look-ups

  func slot(_ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN) -> UInt32? {
    var at = table.head(group, page)
    while let slot = at, table.lsn(slot) > bound { at = table.older(slot) }
    return at
  }

  /// LSN of the version in a slot that `slot` has given.
  func lsn(of slot: UInt32) -> LSN { table.lsn(slot) }

  /// LSN of the newest version at or below `bound`, nil when there is none.
  ///
  /// From memory.
  package func version(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN = .max
  ) -> LSN? { slot(group, page, atOrBelow: bound).map { table.lsn($0) } }

  /// Whether the slot at a position of the file holds no version.
  func isFree(at position: UInt64) -> Bool {
    let slot = position / UInt64(slotSize)
    return slot >= UInt64(table.slotCount) || table.contents(UInt32(slot)).map { $0.record != nil } ?? true
  }

  /// Reads that version into `buffer` (of the page size), verified; nil when there is none, and `buffer` is untouched.
  ///
  /// Where `fetched` lacks the slot, `buffer` is untouched as well, and only the LSN of the result is right.
  package func read(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN, into buffer: UnsafeMutableRawBufferPointer,
    from fetched: inout FetchedBytes
  ) throws(StoreReadError) -> StoredPage? {
    precondition(buffer.count == pageSize)
    guard let slot = slot(group, page, atOrBelow: bound) else { return nil }
    let wanted = PageSlot(group: group, page: page, lsn: table.lsn(slot), isAbsent: false)
    return try read(slot, wanted, into: buffer, from: &fetched).get()
  }

  /// Replaces `bytes` with the verified record of a version that stands in the log, unless `fetched` lacks it.
  func readRecord(of version: InstalledPage, into bytes: inout [UInt8], from fetched: inout FetchedBytes)
    throws(StoreReadError)
  {
    let wanted = PageSlot(group: version.group, page: version.page, lsn: version.lsn, isAbsent: false)
    bytes.removeAll(keepingCapacity: true)
    _ = try read(version.slot, wanted, into: nil, from: &fetched) { bytes += $0 }.get()
  }

  /// Reads and verifies a slot that should hold `wanted`; the image goes to `buffer` where there is one.
  private func read(
    _ slot: UInt32, _ wanted: PageSlot, into buffer: UnsafeMutableRawBufferPointer?, from fetched: inout FetchedBytes,
    onBytes: (UnsafeRawBufferPointer) -> Void = { _ in }
  ) -> Result<StoredPage, StoreReadError> {
    let place =
      table.record(slot).map { DiskRange(file: .log, offset: $0.position, length: $0.length) }
      ?? DiskRange(file: .pages, offset: position(slot), length: slotSize)
    func check(_ raw: UnsafeRawBufferPointer) -> Result<StoredPage, StoreReadError> {
      onBytes(raw)
      return place.file == .log ? verify(record: raw, wanted, into: buffer) : verify(raw, wanted, into: buffer)
    }
    switch fetched.find(place) {
    case .bytes(let range): return fetched.bytes.withUnsafeBytes { check(UnsafeRawBufferPointer(rebasing: $0[range])) }
    case .failure(let error): return .failure(StoreReadError(error))
    case .lacking: return .success(StoredPage(lsn: wanted.lsn, isAbsent: false))
    case .noRoom:
      return withUnsafeTemporaryAllocation(byteCount: place.length, alignment: 8) { raw in
        do throws(StorageBackendError) { try backend.read(place.file, at: place.offset, into: raw) } catch {
          return .failure(StoreReadError(error))
        }
        return check(UnsafeRawBufferPointer(raw))
      }
    }
  }

  private func verify(
    record raw: UnsafeRawBufferPointer, _ wanted: PageSlot, into buffer: UnsafeMutableRawBufferPointer?
  ) -> Result<StoredPage, StoreReadError> {
    guard let found = try? RecordHeader.decode(raw, at: 0), found.encodedSize == raw.count,
      found.kind == .image || found.isCompressed, found.payloadSize <= pageSize,
      (found.group, found.page, found.lsn) == (wanted.group, wanted.page, wanted.lsn)
    else { return .failure(.damaged) }
    if let buffer {
      let payload = UnsafeRawBufferPointer(rebasing: raw[RecordHeader.encodedSize...])
      guard (try? RecordPayload.apply(kind: found.kind, payload: payload, to: buffer)) != nil else {
        return .failure(.damaged)
      }
    }
    return .success(StoredPage(lsn: found.lsn, isAbsent: false))
  }

  private func verify(
    _ raw: UnsafeRawBufferPointer, _ wanted: PageSlot, into buffer: UnsafeMutableRawBufferPointer?
  ) -> Result<StoredPage, StoreReadError> {
    guard var found = try? PageSlot.decode(raw, pageSize: pageSize, identity: identity) else {
      return .failure(.damaged)
    }
    let stored = StoredPage(lsn: found.lsn, isAbsent: found.isAbsent)
    found.isAbsent = false
    guard found == wanted else { return .failure(.damaged) }
    buffer?.copyMemory(from: UnsafeRawBufferPointer(rebasing: raw[PageSlot.headerSize...]))
    return .success(stored)
  }

  /// Pages with at least one version.
  package func pageCount(of group: ProtectionGroupID) -> Int { table.total(of: group).pages }
  /// Bytes of slots of the group, versions ahead of read points among them.
  package func bytes(of group: ProtectionGroupID) -> UInt64 {
    let ahead = table.aheadSlots > 0 ? table.total(of: group.ahead).slots : 0
    return UInt64(table.total(of: group).slots + ahead) * UInt64(slotSize)
  }

  /// Appends at most `limit` pages of the group above `cursor`, ascending.
  package func pages(of group: ProtectionGroupID, after cursor: PageID?, limit: Int, into pages: inout [PageID]) {
    table.pages(of: group, after: cursor, limit: limit, into: &pages)
  }

  /// Verifies the slot at `cursor` and moves on.
  package func scrub(_ cursor: inout Int, from fetched: inout FetchedBytes) throws(StorageBackendError) -> ScrubResult {
    guard cursor >= 0, cursor < table.slotCount else { return .end }
    let slot = UInt32(cursor)
    cursor += 1
    guard let page = table.contents(slot) else { return .good }
    do throws(StoreReadError) {
      let wanted = PageSlot(group: page.group, page: page.page, lsn: page.lsn, isAbsent: false)
      _ = try read(slot, wanted, into: nil, from: &fetched).get()
      return .good
    } catch {
      if case .backend(let failure) = error { throw failure }
      return .damaged(page.group, page.page, page.lsn)
    }
  }
  /// Slots of the page file.
  package var slotCount: Int { table.slotCount }
}
