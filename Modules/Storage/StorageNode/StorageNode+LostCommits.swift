import BorealisCore
import BorealisStorageBackend
import BorealisWire

// A recovery never voids an acknowledged commit, unless a disk that it relied on was rolled back to an older copy. A
// node that was absent from such a recovery finds that the new truncation list voids a VDL that it has received from a
// writer. It then stops taking part, and adopts the list only after its driver has saved those commits. The
// unacknowledged tail after a crash lies above every VDL, so it is discarded as usual.

/// Lost commits that the node has found, and how far they have been saved.
struct LostCommitsExport: Sendable {
  var header: LostCommits
  var isSaved = false
  /// The index of the segment that is being exported.
  var segment = 0
  /// The last page and the last record of that segment that were exported; its pages come first.
  var page: PageID?
  var record: LSN?
}

extension StorageNode {
  /// The shortest time between two journal writes that only record VDL.
  private static let vdlRecordInterval: UInt64 = 1_000_000_000

  /// The commits that the driver has to save; the node ignores all messages until `lostCommitsWereSaved` is called.
  package var unsavedLostCommits: LostCommits? { lostCommits?.isSaved == false ? lostCommits?.header : nil }

  /// Whether a new truncation list has to wait, because it voids acknowledged commits that are not saved yet.
  mutating func waitsForLostCommits(under list: TruncationList) -> Bool {
    if let lostCommits { return !lostCommits.isSaved }
    let durable = configuration.plantedBug == .reportUnacknowledgedTail ? segments.map(\.scl).max() ?? .zero : knownVDL
    // The VDL of a recovery is no evidence, because a concurrent recovery may supersede it with a lower one.
    guard keepsLostCommits, durable > truncation.ranges.last?.after ?? .zero,
      let range = list.ranges.first(where: { $0.contains(durable) }), segments.contains(where: { $0.scl > range.after })
    else { return false }
    let header = LostCommits(
      volume: volume, node: id, after: range.after, acknowledged: knownVDL,
      coalescedThrough: segments.map(\.gcPoint).max() ?? .zero,
      groupCount: segments.map(\.configuration.geometry).max() ?? 0,
      groups: segments.filter { $0.kind == .full && !$0.isHydrating }.map(\.group))
    lostCommits = LostCommitsExport(header: header)
    return true
  }

  /// Returns the next encoded records for the file of lost commits, or nil after the last ones.
  ///
  /// A page into which lost commits were already coalesced is returned as an image record with the epoch 0. The call
  /// reads the disk, and no background job may be in progress.
  package mutating func nextLostRecords() throws(StoreReadError) -> [UInt8]? {
    guard var export = lostCommits, export.segment < segments.count else { return nil }
    defer { lostCommits = export }
    let (segment, after) = (segments[export.segment], export.header.after)
    var (bytes, disk): ([UInt8], FetchedBytes) = ([], FetchedBytes(room: 0))
    guard let last = export.record else {
      var listed: [PageID] = []
      store.pages.pages(of: segment.group, after: export.page, limit: StorageNodeLimits.notedPages, into: &listed)
      for id in listed where store.pages.version(segment.group, id) ?? .zero > after {
        try appendImage(of: id, in: segment.group, to: &bytes)
      }
      export.page = listed.last
      guard listed.isEmpty else { return bytes }
      export.record = max(after, segment.gcPoint)
      return bytes
    }
    var records: [RecordEntry] = []
    do throws(StorageBackendError) {
      try store.log.records(
        of: segment.group, after: last, through: .max, limit: StorageNodeLimits.notedPages, into: &records, from: &disk)
    } catch { throw StoreReadError(error) }
    for record in records { try store.log.read(record, into: &bytes, from: &disk) }
    export.record = records.last?.lsn
    if records.isEmpty { export.segment += 1 }
    return bytes
  }

  private func appendImage(of id: PageID, in group: ProtectionGroupID, to bytes: inout [UInt8]) throws(StoreReadError) {
    var (image, disk) = ([UInt8](repeating: 0, count: configuration.pageSize), FetchedBytes(room: 0))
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

  /// Lets the node continue, unless its pages contain lost commits; the node must then be stopped and replaced.
  ///
  /// - Returns: Whether the node continues.
  package mutating func lostCommitsWereSaved() -> Bool {
    guard let header = lostCommits?.header else { return true }
    let table = store.pages.table
    guard !store.pages.hasStaged, segments.allSatisfy({ $0.gcPoint <= header.after }),
      (0..<UInt32(table.slotCount)).allSatisfy({ table.contents($0)?.lsn ?? .zero <= header.after })
    else { return false }
    lostCommits?.isSaved = true
    return true
  }

  /// Lowers the read points that were among the saved commits, when the list that voids them is adopted.
  mutating func forgetLostCommits() {
    guard let after = lostCommits.take()?.header.after else { return }
    for i in segments.indices { segments[i].minReadPoint = min(segments[i].minReadPoint, after) }
    recordedVDL = min(recordedVDL, after)
  }

  /// Records VDL when commits pause, because only the flush after a commit shows that it was acknowledged.
  mutating func recordVDLIfDue(now: Instant) {
    guard keepsLostCommits, knownVDL > recordedVDL, appendPressure == 0, now >= nextVDLRecord, !segments.isEmpty,
      !segments[0].needsRebuild, backgroundFailure == nil
    else { return }
    (recordedVDL, nextVDLRecord) = (knownVDL, now.advanced(byNanoseconds: Self.vdlRecordInterval))
    recordFacts(0)
  }

  /// A number that grows with each flush of the log, also across restarts; 0 while the log is empty.
  package var logPosition: UInt64 { store.log.end.chunk << 24 | UInt64(min(store.log.end.blocks, 0xFF_FFFF)) }
}
