import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Lost commits that the node has found, and how far they have been saved.
private struct LostCommitsExport: Sendable {
  var header: LostCommits
  var isSaved = false
  /// The index of the segment that is being exported.
  var segment = 0
  /// The last page and the last record of that segment that were exported; pages are exported before records.
  var page: PageID?
  var record: LSN?
}

/// Detects acknowledged commits that a recovery has voided, and encodes them so that the driver can save them.
///
/// A recovery never voids an acknowledged commit, unless a disk that it relied on was rolled back to an older copy. A
/// node that was absent from such a recovery finds that the new truncation list voids a VDL that it has received from a
/// writer. It then ignores all messages, and adopts the list only after its driver has saved those commits. The
/// unacknowledged tail after a crash lies above every VDL, so it is discarded as usual.
struct LostCommitsExporter: Sendable {
  /// The shortest time between two journal writes that only record the VDL, in nanoseconds.
  private static let vdlRecordInterval: UInt64 = 1_000_000_000

  /// Whether the driver saves acknowledged commits that a recovery has voided; if not, the node does not look for them.
  var keepsLostCommits: Bool = false
  private var lostCommits: LostCommitsExport?
  /// The highest VDL that is known to be on the disk, and the earliest time at which a higher one is recorded.
  private var recordedVDL: LSN
  private var nextVDLRecord: Instant = .zero

  init(recordedVDL: LSN) { self.recordedVDL = recordedVDL }

  /// Whether lost commits were found and the truncation list that voids them has not been adopted yet.
  var hasLostCommits: Bool { lostCommits != nil }

  /// The commits that the driver has to save; the node ignores all messages until `lostCommitsWereSaved` is called.
  var unsavedLostCommits: LostCommits? { lostCommits?.isSaved == false ? lostCommits?.header : nil }

  /// Whether a new truncation list has to wait, because it voids acknowledged commits that are not saved yet.
  mutating func waitsForLostCommits(under list: TruncationList, _ state: ProtocolState, _ log: borrowing LogStore)
    -> Bool
  {
    if let lostCommits { return !lostCommits.isSaved }
    let durable =
      state.configuration.plantedBug == .reportUnacknowledgedTail
      ? state.segments.map(\.scl).max() ?? .zero : state.knownVDL
    let ignoresIndex: Bool = state.configuration.plantedBug == .exportStopsAtDamagedLog
    // A VDL that came from a recovery does not prove that commits were acknowledged, because a concurrent recovery may
    // choose a lower VDL. The node's last truncation range starts right above the VDL that the last known recovery
    // chose. Only a VDL above that one is considered, because it must have come from a writer.
    guard keepsLostCommits, durable > state.truncation.ranges.last?.after ?? .zero,
      let range = list.ranges.first(where: { $0.contains(durable) }),
      // Damage can have lowered an SCL below records that the node still has.
      state.segments.contains(where: { max($0.scl, ignoresIndex ? .zero : log.highestLSN(of: $0.group)) > range.after })
    else { return false }
    // An empty segment from before the last recovery may belong to a placement of its group that was never decided.
    let complete: [Segment] = state.segments.filter {
      $0.kind == .full && !$0.isHydrating && ($0.scl > .zero || $0.configuration.proposedBy >= state.truncation.epoch)
    }
    let header = LostCommits(
      volume: state.volume, node: state.id, after: range.after, acknowledged: state.knownVDL,
      coalescedThrough: state.segments.map(\.gcPoint).max() ?? .zero,
      groupCount: state.segments.map(\.configuration.geometry).max() ?? 0,
      groups: complete.map(\.group))
    lostCommits = LostCommitsExport(header: header)
    return true
  }

  /// Returns the next encoded records for the file of lost commits, or nil after the last ones.
  ///
  /// A page into which lost commits were already coalesced is returned as a record with the epoch 0: an image, or a
  /// discard if the page is absent. The call reads the disk, and no background job may be in progress.
  mutating func nextLostRecords(_ state: ProtocolState, _ store: inout NodeStore) throws(StoreReadError) -> [UInt8]? {
    guard var export = lostCommits, export.segment < state.segments.count else { return nil }
    defer { lostCommits = export }
    let (segment, after) = (state.segments[export.segment], export.header.after)
    var (bytes, disk): ([UInt8], FetchedBytes) = ([], FetchedBytes(budget: 0))
    guard let last = export.record else {
      var listed: [PageID] = []
      store.pages.pages(
        of: segment.group, after: export.page, limit: state.configuration.limits.journalOnlyPages, into: &listed)
      for id in listed where store.pages.version(segment.group, id) ?? .zero > after {
        try appendImage(of: id, in: segment.group, to: &bytes, state, store)
      }
      export.page = listed.last
      guard listed.isEmpty else { return bytes }
      export.record = max(after, segment.gcPoint)
      return bytes
    }
    var records: [RecordEntry] = []
    do throws(StorageBackendError) {
      try store.log.records(
        of: segment.group, after: last, through: .max, limit: state.configuration.limits.journalOnlyPages,
        into: &records,
        from: &disk)
    } catch { throw StoreReadError(error) }
    for record in records { try store.log.read(record, into: &bytes, from: &disk) }
    export.record = records.last?.lsn
    if records.isEmpty { export.segment += 1 }
    return bytes
  }

  private func appendImage(
    of id: PageID, in group: ProtectionGroupID, to bytes: inout [UInt8], _ state: ProtocolState,
    _ store: borrowing NodeStore
  ) throws(StoreReadError) {
    var (image, disk) = ([UInt8](repeating: 0, count: state.configuration.pageSize), FetchedBytes(budget: 0))
    let stored = try image.withUnsafeMutableBytesTyped { raw throws(StoreReadError) in
      try store.pages.read(group, id, atOrBelow: .max, into: raw, from: &disk)
    }
    guard let stored else { return }
    let size = stored.isAbsent ? 0 : image.withUnsafeBytes { significantBytes($0) }
    let header = RecordHeader(
      lsn: stored.lsn, previousInVolume: .zero, previousInGroup: .zero, previousOfPage: .zero, page: id, group: group,
      epoch: .zero, kind: stored.isAbsent ? .discard : .image, isConsistencyPoint: false, payloadSize: size)
    image[..<size].withUnsafeBytes { header.encode(payload: $0, into: &bytes) }
  }

  /// Lets the node continue, unless lost commits may have been coalesced into its pages.
  ///
  /// Coalescing cannot be undone, so a node with such pages must be stopped and replaced.
  ///
  /// - Returns: Whether the node continues.
  mutating func lostCommitsWereSaved(_ state: ProtocolState, _ store: borrowing NodeStore) -> Bool {
    guard let header = lostCommits?.header else { return true }
    let table = store.pages.table
    guard !store.pages.hasStaged, state.segments.allSatisfy({ $0.gcPoint <= header.after }),
      (0..<UInt32(table.slotCount)).allSatisfy({ table.contents($0)?.lsn ?? .zero <= header.after })
    else { return false }
    lostCommits?.isSaved = true
    return true
  }

  /// Lowers each PGMRPL and the recorded VDL to before the lost commits, when the list that voids them is adopted.
  mutating func forgetLostCommits(_ state: inout ProtocolState) {
    guard let after = lostCommits.take()?.header.after else { return }
    for i in state.segments.indices { state.segments[i].minReadPoint = min(state.segments[i].minReadPoint, after) }
    recordedVDL = min(recordedVDL, after)
  }

  /// Writes a new VDL to the journal, at most once per `vdlRecordInterval`; the node calls this while no commits
  /// arrive.
  ///
  /// Each flush block also stores a VDL, but only one from before the block's own records. Without the journal entry, a
  /// restarted node would not know that the last commit was acknowledged.
  mutating func recordVDLIfDue(now: Instant, _ state: ProtocolState, _ store: inout NodeStore) {
    guard keepsLostCommits, state.knownVDL > recordedVDL, now >= nextVDLRecord, !state.segments.isEmpty,
      !state.segments[0].needsRebuild, store.health.backgroundFailure == nil
    else { return }
    (recordedVDL, nextVDLRecord) = (state.knownVDL, now.advanced(byNanoseconds: Self.vdlRecordInterval))
    // The facts of every segment include the node's VDL, so those of the first segment suffice.
    state.recordFacts(0, &store)
  }
}
