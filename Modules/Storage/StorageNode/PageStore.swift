import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Describes a page version that was read from the page store.
package struct StoredPage: Hashable, Sendable {
  /// LSN of the last record in the image.
  package var lsn: LSN
  /// Whether the page is absent as of that LSN (discarded); the buffer then holds zeros.
  package var isAbsent: Bool
}

/// The result of verifying one page slot.
package enum ScrubResult: Hashable, Sendable {
  /// The slot is intact or holds no installed version.
  case good
  /// The page version is corrupt, and must be fetched from a peer and staged with the same or a higher LSN.
  case damaged(ProtectionGroupID, PageID, LSN)
  /// All slots have been visited, and the next pass starts at 0.
  case end
}

/// Stores a node's page versions in fixed-size slots of the page file, and never overwrites a live version.
///
/// A version is written to a free slot and synced. A journal frame then *installs* it and frees the versions that it
/// supersedes. Lookups see only installed versions, and a freed slot is reused only after that frame is durable.
///
/// A version can also be a record with a full-page image in the log file, which a frame installs without copying it to
/// the page file (see `LogStore+Loads` and `NodeStore+Packs`). Such a version still has a slot number, under which
/// `table` stores the record's location.
package struct PageStore: ~Copyable, Sendable {
  /// A version waiting for the next job.
  struct Staged: Sendable {
    var installed: InstalledPage
    /// The encoded slot, which is empty if the version is stored in the log file.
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
  let limits: StorageNodeLimits
  var table: PageTable
  var kept = KeptChunks(chunkSize: 1)
  var staged: [Staged] = []
  /// The bytes that the staged versions will write to the page file.
  var stagedBytes = 0
  /// The index of each page in `staged`.
  ///
  /// The dictionary must not be iterated, because its random order would make simulation runs irreproducible.
  var stagedPlaces: [Key: Int] = [:]
  /// The slots to free in addition to the slots in each staged version's `freed`.
  var stagedFrees: [UInt32] = []
  /// All slots that the next job frees; this set is never iterated either.
  var freeing: Set<UInt32> = []
  /// The versions that the job in progress installs, and the slots that it frees.
  var flight: (installs: [InstalledPage], frees: [UInt32])?
  /// Whether the disk is nearly full.
  var isDiskNearlyFull = false {
    didSet { if isDiskNearlyFull, !oldValue { table.rescanFreeSlots() } }
  }

  init(backend: any StorageBackend, identity: StoreIdentity, pageSize: Int, limits: StorageNodeLimits) {
    self.backend = backend
    self.identity = identity
    self.pageSize = pageSize
    self.limits = limits
    table = PageTable(slotsPerStep: limits.slotsPerStep)
  }

  /// Counts the versions that are stored in the log file, after the journal has been replayed.
  mutating func countKept(chunkSize: Int) {
    kept = KeptChunks(chunkSize: chunkSize)
    for slot in 0..<UInt32(table.slotCount) { if let place = table.record(slot) { kept.add(slot, at: place) } }
  }

  var slotSize: Int { pageSize + PageSlot.headerSize }
  func position(_ slot: UInt32) -> UInt64 { UInt64(slot) * UInt64(slotSize) }

  // MARK: Lookups

  func slot(_ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN) -> UInt32? {
    var at = table.head(group, page)
    while let slot = at, table.lsn(slot) > bound { at = table.older(slot) }
    return at
  }

  /// Returns the LSN of the version in an occupied slot.
  func lsn(of slot: UInt32) -> LSN { table.lsn(slot) }

  /// Returns the LSN of the newest version at or below `bound`, if any, without reading the disk.
  package func version(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN = .max
  ) -> LSN? { slot(group, page, atOrBelow: bound).map { table.lsn($0) } }

  /// Whether the slot at a byte offset of the page file is unused, or belongs to a version stored in the log file.
  func isFree(at position: UInt64) -> Bool {
    let slot = position / UInt64(slotSize)
    return slot >= UInt64(table.slotCount) || table.contents(UInt32(slot)).map { $0.record != nil } ?? true
  }

  /// Reads and verifies the newest version at or below `bound` into `buffer`, which must have the page size.
  ///
  /// If there is no such version, the result is nil and `buffer` is unchanged. If a read job has yet to fetch the slot,
  /// `buffer` is also unchanged, and only the LSN of the result is valid. The caller recognizes that case by
  /// `fetched.isLacking`, and repeats the call after the job.
  package func read(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN, into buffer: UnsafeMutableRawBufferPointer,
    from fetched: inout FetchedBytes
  ) throws(StoreReadError) -> StoredPage? {
    precondition(buffer.count == pageSize)
    guard let slot = slot(group, page, atOrBelow: bound) else { return nil }
    let wanted = PageSlot(group: group, page: page, lsn: table.lsn(slot), isAbsent: false)
    return try read(slot, wanted, into: buffer, from: &fetched).get()
  }

  /// Replaces `bytes` with the verified record of a version in the log file.
  ///
  /// If a read job has yet to fetch the record, `bytes` is left empty.
  func readRecord(of version: InstalledPage, into bytes: inout [UInt8], from fetched: inout FetchedBytes)
    throws(StoreReadError)
  {
    let wanted = PageSlot(group: version.group, page: version.page, lsn: version.lsn, isAbsent: false)
    bytes.removeAll(keepingCapacity: true)
    _ = try read(version.slot, wanted, into: nil, from: &fetched) { bytes += $0 }.get()
  }

  /// Reads a slot, verifies that it holds `wanted`, and copies the image to `buffer` if one is given.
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
    case .overBudget:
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

  /// Returns the number of the group's pages that have at least one version.
  package func pageCount(of group: ProtectionGroupID) -> Int { table.total(of: group).pages }
  /// Returns the total size of the group's slots, including those of versions ahead of read points.
  package func bytes(of group: ProtectionGroupID) -> UInt64 {
    let ahead = table.aheadSlots > 0 ? table.total(of: group.ahead).slots : 0
    return UInt64(table.total(of: group).slots + ahead) * UInt64(slotSize)
  }

  /// Appends at most `limit` pages of the group above `cursor`, ascending.
  package func pages(of group: ProtectionGroupID, after cursor: PageID?, limit: Int, into pages: inout [PageID]) {
    table.pages(of: group, after: cursor, limit: limit, into: &pages)
  }

  /// Verifies the slot at `cursor` and advances the cursor.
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
  /// The number of slots, including free ones.
  package var slotCount: Int { table.slotCount }
}
