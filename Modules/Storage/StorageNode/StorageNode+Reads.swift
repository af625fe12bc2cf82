import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Serving pages as of a read point from a single segment (protocol §5, invariant I9).

extension StorageNode {
  /// The state of a page at a read point; its contents are in `page`.
  enum PageState: Sendable, Equatable {
    /// All visible changes up to `lsn` are in `page`.
    case present(lsn: LSN)
    /// The page was never written, or has been discarded.
    case absent
    /// The version for the read point has been garbage-collected.
    case tooOld
    /// Required data is corrupt or currently unreadable.
    case damaged
  }

  mutating func receiveReadPage(
    _ header: MessageHeader, request: UInt64, _ id: PageID, at readPoint: LSN, requiredSCL: LSN,
    into out: inout [Outgoing]
  ) {
    guard let i = segment(for: header, request: request, into: &out) else { return }
    serve(
      header, request: request, i, id, at: readPoint, requiredSCL: requiredSCL,
      floor: max(segments[i].minReadPoint, segments[i].gcPoint), into: &out)
  }

  /// Serves a page to a peer whose own copy is corrupt.
  mutating func receiveFetchPage(
    _ header: MessageHeader, request: UInt64, _ id: PageID, at readPoint: LSN, into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group) else {
      reject(header, request: request, .noSuchSegment, into: &out)
      return
    }
    // The peer's read point is the LSN of a record of this group, so it is also the required SCL. A pinned read point
    // is exempt: the peer knows no required SCL for it other than one that is below the GC point anyway.
    let required = retention.pins.contains(readPoint) ? LSN.zero : readPoint
    // PGMRPL applies to the whole volume and can be above the group's last record, so only the GC point is a bound.
    serve(
      header, request: request, i, id, at: readPoint, requiredSCL: required, floor: segments[i].gcPoint, into: &out)
  }

  private mutating func serve(
    _ header: MessageHeader, request: UInt64, _ i: Int, _ id: PageID, at readPoint: LSN, requiredSCL: LSN,
    floor: LSN, into out: inout [Outgoing]
  ) {
    if let reason = refusal(header, i, at: readPoint, requiredSCL: requiredSCL, floor: floor) {
      reject(header, request: request, reason, into: &out)
      return
    }
    switch makePage(i, id, at: readPoint) {
    case .present(let lsn): sendPage(header, request: request, lsn: lsn, isAbsent: false, into: &out)
    case .absent: sendPage(header, request: request, lsn: .zero, isAbsent: true, into: &out)
    case .tooOld: reject(header, request: request, .readPointTooOld, into: &out)
    case .damaged: reject(header, request: request, .damaged, into: &out)
    }
  }

  /// Returns the reason why a segment cannot serve reads at a read point, or nil if it can.
  func refusal(
    _ header: MessageHeader, _ i: Int, at readPoint: LSN, requiredSCL: LSN, floor: LSN
  ) -> RejectReason? {
    guard segments[i].kind == .full else { return .tailSegment }
    if readPoint < floor, !retention.pins.contains(readPoint) { return .readPointTooOld }
    let isComplete =
      !segments[i].isHydrating && segments[i].scl >= requiredSCL && isCurrent(header.volumeEpoch, segments[i])
    return isComplete || configuration.plantedBug == .serveIncompleteRead ? nil : .notComplete
  }

  /// Sends the contents of `page` without trailing zeros, encoding them directly into the message.
  private mutating func sendPage(
    _ header: MessageHeader, request: UInt64, lsn: LSN, isAbsent: Bool, into out: inout [Outgoing]
  ) {
    guard !fetched.isLacking else { return }
    counters.pagesServed += 1
    let used = isAbsent ? 0 : page.withUnsafeBytes { significantBytes($0) }
    var bytes = Message.begin(kind: Message.pageImageKind, envelope(header.group), capacity: 16 + used)
    bytes.appendInteger(request)
    bytes.append(lsn)
    bytes.append(contentsOf: page[..<used])
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
  }

  /// Builds the page as of `readPoint` in `page`, by applying the visible records to a stored version.
  mutating func makePage(_ i: Int, _ id: PageID, at readPoint: LSN) -> PageState {
    let group = segments[i].group
    let newest = store.pages.version(group, id)
    var from = segments[i].gcPoint
    if let newest, newest > readPoint, configuration.plantedBug != .coalesceAboveMinReadPoint {
      // The page was coalesced beyond the read point, and older versions are exact only at pinned read points.
      guard retention.pins.contains(readPoint) else { return .tooOld }
      from = readPoint
    }
    var state = PageState.absent
    let coalesced = newest.map { min($0, readPoint) } ?? .zero
    if let ahead = readAhead(i, id, after: max(from, coalesced), atOrBelow: readPoint) {
      from = ahead.lsn
      if !ahead.isAbsent { state = .present(lsn: ahead.lsn) }
      return applyRecords(i, id, state, from: from, to: readPoint)
    }
    do throws(StoreReadError) {
      let bound = configuration.plantedBug == .coalesceAboveMinReadPoint ? LSN.max : readPoint
      if let base = try readVersion(group, id, atOrBelow: bound) {
        from = max(from, base.lsn)
        if !base.isAbsent { state = .present(lsn: base.lsn) }
      }
    } catch {
      if case .damaged = error, let version = store.pages.version(group, id, atOrBelow: readPoint) {
        foundDamage(page: id, lsn: version, group: group)
      }
      return .damaged
    }
    return applyRecords(i, id, state, from: from, to: readPoint)
  }

  /// Reads the newest stored version at or below `bound` into `page`; without one, it zeroes `page` and returns nil.
  mutating func readVersion(
    _ group: ProtectionGroupID, _ id: PageID, atOrBelow bound: LSN
  ) throws(StoreReadError) -> StoredPage? {
    try page.withUnsafeMutableBytesTyped { raw throws(StoreReadError) in
      let stored = try store.pages.read(group, id, atOrBelow: bound, into: raw, from: &fetched)
      if stored == nil { raw.initializeMemory(as: UInt8.self, repeating: 0) }
      return stored
    }
  }

  /// Applies the page's records in `(from, readPoint]` to `page`.
  private mutating func applyRecords(
    _ i: Int, _ id: PageID, _ before: PageState, from: LSN, to readPoint: LSN
  ) -> PageState {
    if case .present(let lsn) = before, configuration.plantedBug == nil {
      ensure(lsn <= readPoint, "a page version from after the read point would be served")
    }
    guard from < readPoint else { return before }
    entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: segments[i].group, page: id, after: from, through: readPoint, into: &entries, from: &fetched)
    } catch {
      return .damaged
    }
    ensure(entries.last?.lsn ?? .zero <= readPoint, "a record from after the read point would be served")
    var state = before
    guard applyEntries(&state) else { return .damaged }
    if entries.count > 2 * configuration.changesPerVersion, let last = entries.last {
      keepAhead(i, id, state, lsn: last.lsn)
      releaseEntries()
    }
    return state
  }

  /// Applies the visible records in `entries` to `page` and updates `state`; returns false if one cannot be read.
  mutating func applyEntries(_ state: inout PageState) -> Bool {
    if entries.contains(where: { !isVisibleToReads($0) }) { entries = entries.filter { isVisibleToReads($0) } }
    guard let last = entries.last else { return true }
    var next = firstNeeded
    ensure(
      (next + 1..<entries.count).allSatisfy { entries[$0 - 1].lsn < entries[$0].lsn },
      "the records of a page would be applied twice or out of order")
    while next < entries.count {
      let end = endOfRead(from: next)
      if end == next + 1 {
        guard apply(entries[next]) else { return false }
        next = end
      } else {
        guard let count = applyTogether(entries[next..<end]) else { return false }
        next += count
      }
    }
    state = last.kind == .discard ? .absent : .present(lsn: last.lsn)
    return true
  }

  /// The index of the first entry to apply; the records before the last full-page image or discard have no effect.
  private var firstNeeded: Int { entries.lastIndex { replacesPage($0) } ?? 0 }
  /// Returns whether a record replaces the entire contents of its page.
  ///
  /// A record with an oversized payload does not, because it cannot be applied.
  func replacesPage(_ entry: RecordEntry) -> Bool {
    entry.kind != .delta && Int(entry.length) <= RecordHeader.encodedSize + (entry.kind == .image ? page.count : 0)
  }

  /// Returns the end of the entries, starting at `first`, that are read with one call.
  ///
  /// Several records are read together only if the operation's memory budget for read jobs is exhausted.
  private func endOfRead(from first: Int) -> Int {
    guard fetched.isFull, !fetched.isLacking, entries.count - first > StorageNodeLimits.recordsTogether else {
      return first + 1
    }
    return store.log.neighbours(
      entries[first...], gap: StorageNodeLimits.gapTogether, limit: StorageNodeLimits.bytesTogether
    ).end
  }

  /// Reads several records synchronously and applies them; returns their number, or nil if the first cannot be read.
  private mutating func applyTogether(_ some: ArraySlice<RecordEntry>) -> Int? {
    record.removeAll(keepingCapacity: true)
    let count: Int
    do throws(StoreReadError) {
      count = try store.log.read(some, limit: .max, gap: StorageNodeLimits.gapTogether, into: &record)
    } catch {
      if case .damaged = error, let first = some.first { foundDamage(record: first) }
      return nil
    }
    var at = 0
    for entry in some.prefix(count) {
      applyPayload(entry, at: at)
      at += Int(entry.length)
    }
    return count
  }

  /// Returns whether a record is visible to reads, which means neither void nor hidden by the retention settings.
  func isVisibleToReads(_ entry: RecordEntry) -> Bool {
    retention.isVisible(entry.lsn)
      && (!truncation.isVoid(entry.lsn) || configuration.plantedBug == .gossipResurrectsVoid)
  }

  /// Applies one record to `page`, or returns false if it cannot be read.
  mutating func apply(_ entry: RecordEntry) -> Bool {
    guard readRecord(entry) else { return false }
    if !fetched.isLacking { applyPayload(entry, at: 0) }
    return true
  }

  /// Reads a record into `record` unless it has yet to be fetched; returns false if it is corrupt or unreadable.
  mutating func readRecord(_ entry: RecordEntry) -> Bool {
    record.removeAll(keepingCapacity: true)
    do throws(StoreReadError) { try store.log.read(entry, into: &record, from: &fetched) } catch {
      if case .damaged = error { foundDamage(record: entry) }
      return false
    }
    return true
  }

  /// Applies the record at `offset` of the buffer `record` to `page`.
  private mutating func applyPayload(_ entry: RecordEntry, at offset: Int) {
    counters.recordsApplied += 1
    let isApplied = page.withUnsafeMutableBytes { target in
      record.withUnsafeBytes { raw in
        let payload = UnsafeRawBufferPointer(
          rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + Int(entry.length))])
        do throws(DecodeError) {
          try RecordPayload.apply(kind: entry.isCompressed ? .delta : entry.kind, payload: payload, to: target)
          return true
        } catch { return false }
      }
    }
    // The checksum is valid, so the writer produced this malformed payload. Every copy skips it in the same way.
    if !isApplied { counters.messagesMalformed += 1 }
  }
}

/// Returns the length of the data without its trailing zeros.
func significantBytes(_ raw: UnsafeRawBufferPointer) -> Int {
  var count = raw.count
  while count >= 8, raw.loadUnaligned(fromByteOffset: count - 8, as: UInt64.self) == 0 { count -= 8 }
  while count > 0, raw[count - 1] == 0 { count -= 1 }
  return count
}

extension Message {
  static let pageImageKind = Message.pageImage(request: 0, lsn: .zero, image: []).kind
  static let recordsKind = Message.records(vdl: .zero, RecordBatch([])).kind
}

extension Array where Element == UInt8 {
  /// `withUnsafeMutableBytes` with a typed error.
  mutating func withUnsafeMutableBytesTyped<R, E: Error>(
    _ body: (UnsafeMutableRawBufferPointer) throws(E) -> R
  ) throws(E) -> R {
    let result: Result<R, E> = withUnsafeMutableBytes { raw in
      do throws(E) { return .success(try body(raw)) } catch { return .failure(error) }
    }
    return try result.get()
  }
}
