import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Answers requests for pages and log records from a single segment (protocol §5, invariant I9).
///
/// A method that cannot serve its request returns the reason, which the node sends as a rejection. If the method needs
/// data that has not been read from the disk yet (`reader.isLacking`), it sends nothing, and is called again after a
/// read job has fetched the data.
struct ReadServer: Sendable {
  // Counters for `StorageNodeStatistics`.
  private(set) var pagesServed: UInt64 = 0
  private(set) var bytesToPeers: UInt64 = 0

  mutating func serve(
    _ header: MessageHeader, request: UInt64, _ i: Int, _ id: PageID, at readPoint: LSN, requiredSCL: LSN, floor: LSN,
    _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader, into out: inout [Outgoing]
  ) -> RejectReason? {
    if let reason = refusal(header, i, at: readPoint, requiredSCL: requiredSCL, floor: floor, state) { return reason }
    switch reader.makePage(i, id, at: readPoint, state, &store) {
    case .present(let lsn): sendPage(header, request: request, lsn: lsn, isAbsent: false, state, reader, into: &out)
    case .absent: sendPage(header, request: request, lsn: .zero, isAbsent: true, state, reader, into: &out)
    case .tooOld: return .readPointTooOld
    case .damaged: return .damaged
    }
    return nil
  }

  /// Returns the reason why a segment cannot serve reads at a read point, or nil if it can.
  ///
  /// `i` is the index of the segment. A read point below `floor` is served only if it is pinned.
  func refusal(
    _ header: MessageHeader, _ i: Int, at readPoint: LSN, requiredSCL: LSN, floor: LSN, _ state: ProtocolState
  ) -> RejectReason? {
    guard state.segments[i].kind == .full else { return .tailSegment }
    if readPoint < floor, !state.retention.pins.contains(readPoint) { return .readPointTooOld }
    let isComplete =
      !state.segments[i].isHydrating && state.segments[i].scl >= requiredSCL
      && state.isCurrent(header.volumeEpoch, state.segments[i])
    return isComplete || state.configuration.plantedBug == .serveIncompleteRead ? nil : .notComplete
  }

  /// Sends the contents of `reader.page` without trailing zeros, encoding them directly into the message.
  private mutating func sendPage(
    _ header: MessageHeader, request: UInt64, lsn: LSN, isAbsent: Bool, _ state: ProtocolState, _ reader: PageReader,
    into out: inout [Outgoing]
  ) {
    guard !reader.isLacking else { return }
    pagesServed += 1
    let used = isAbsent ? 0 : reader.page.withUnsafeBytes { significantBytes($0) }
    var bytes = Message.begin(kind: Message.pageImageKind, state.envelope(header.group), capacity: 16 + used)
    bytes.appendInteger(request)
    bytes.append(lsn)
    bytes.append(contentsOf: reader.page[..<used])
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
  }

  /// Sends up to `count` consecutive pages, and stops before a page that cannot be reconstructed at the read point.
  ///
  /// It rejects the request only if not even the page `first` can be sent.
  mutating func sendRun(
    _ header: MessageHeader, request: UInt64, _ i: Int, _ first: PageID, _ count: Int, at readPoint: LSN,
    _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader, into out: inout [Outgoing]
  ) -> RejectReason? {
    var bytes = Message.begin(kind: Message.pageRunKind, state.envelope(header.group), capacity: 12)
    bytes.appendInteger(request)
    let place = bytes.count
    bytes.appendInteger(UInt32(0))
    var made = 0
    var reason = RejectReason.damaged
    pages: while made < count {
      let lsn: LSN?
      switch reader.makePage(
        i, PageID(object: first.object, index: first.index + UInt64(made)), at: readPoint, state, &store)
      {
      case .present(let last): lsn = last
      case .absent: lsn = nil
      case .tooOld:
        reason = .readPointTooOld
        break pages
      case .damaged: break pages
      }
      made += 1
      guard !reader.isLacking else { continue }
      if made == 1 { bytes.reserveCapacity(bytes.count + count * (state.configuration.pageSize + PageRun.overhead)) }
      reader.page.withUnsafeBytes { raw in
        let used = lsn == nil ? 0 : significantBytes(raw)
        PageRun.append(lsn ?? .zero, UnsafeRawBufferPointer(rebasing: raw[..<used]), to: &bytes)
      }
    }
    guard !reader.isLacking else { return nil }
    guard made > 0 else { return reason }
    pagesServed += UInt64(made)
    bytes.storeInteger(UInt32(made), at: place)
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
    return nil
  }

  /// Sends records of `(after, through]` up to the SCL, and stops at the first gap in their back-links.
  mutating func sendRecords(
    _ header: MessageHeader, after: LSN, through: LSN, limit: UInt32, _ state: inout ProtocolState,
    _ store: inout NodeStore, _ reader: inout PageReader, into out: inout [Outgoing]
  ) -> RejectReason? {
    guard let i = state.index(of: header.group) else { return .noSuchSegment }
    guard after >= state.segments[i].gcPoint else { return .belowGCPoint }
    let hides = state.configuration.plantedBug != .gossipResurrectsVoid
    reader.entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: header.group, after: after, through: min(through, state.segments[i].scl),
        limit: state.configuration.limits.pullRecords, into: &reader.entries, from: &reader.reads.fetched)
    } catch { return .diskFailed }
    guard !reader.isLacking else { return nil }
    if hides { reader.entries.removeAll { state.truncation.isVoid($0.lsn) } }
    guard let first = reader.entries.first else { return nil }
    if first.previousInGroup > after, hides {
      // Records between `after` and `first` are missing, although they are above the GC point. This log can no longer
      // supply them, so the GC point is raised past them, and the request is rejected as if they had been coalesced.
      state.segments[i].gcPoint = max(state.segments[i].gcPoint, first.previousInGroup)
      return .belowGCPoint
    }
    var linked = 1
    while linked < reader.entries.count,
      reader.entries[linked].previousInGroup == reader.entries[linked - 1].lsn || !hides
    { linked += 1 }
    var bytes = Message.begin(
      kind: Message.recordsKind, state.envelope(header.group), capacity: min(Int(limit), linked * Int(first.length)))
    bytes.append(state.knownVDL)
    let empty = bytes.count
    var left = min(Int(limit), state.configuration.limits.pullBytes)
    for k in 0..<linked where left > 0 {
      guard reader.readRecord(reader.entries[k], &store) else {
        guard k == 0 else { break }
        coalescePast(first, i, &state, store, reader)
        return .damaged
      }
      bytes += reader.record
      left -= Int(reader.entries[k].length)
    }
    guard !reader.isLacking else { return nil }
    bytesToPeers += UInt64(bytes.count - empty)
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
    return nil
  }

  /// Makes a segment coalesce past a corrupt record whose change the stored page already includes.
  ///
  /// This may be the last copy of the record. A peer that lacks it can then catch up only by copying the pages.
  private func coalescePast(
    _ record: RecordEntry, _ i: Int, _ state: inout ProtocolState, _ store: borrowing NodeStore, _ reader: PageReader
  ) {
    guard reader.damages.contains(record: record.lsn, group: record.group),
      store.pages.version(record.group, record.page) ?? .zero >= record.lsn
    else { return }
    state.segments[i].wantedGCPoint = max(state.segments[i].wantedGCPoint, record.lsn)
    // The leases would prevent coalescing, and keep a log that cannot be served.
    state.segments[i].holds.removeAll()
  }
}

extension Message {
  static let pageImageKind = Message.pageImage(request: 0, lsn: .zero, image: []).kind
  static let recordsKind = Message.records(vdl: .zero, RecordBatch([])).kind
  static let pageRunKind = Message.pageRun(request: 0, PageRun([])).kind
}
