import BorealisCore
import BorealisVolume
import BorealisWire

/// Appends the primary Region's records to a secondary's log, with the same LSNs and commit boundaries.
///
/// Each volume also has local data: its catalog, its backup state and its `RegionState`. A secondary logs changes to
/// that data in LSN gaps, which the primary leaves before the first record of an extent and when a secondary requests
/// one. The `MirrorMark` is a page of the secondary that states how many LSNs a recovery must void. A write that sets
/// this number above 0 *opens* a gap for local records, and a write that resets it to 0 *closes* the gap.
///
/// Invariant I24: outside an open gap, the records that are issued depend only on the primary's log and on the volume's
/// durable records. A record that is issued again after a crash is therefore identical to the one that some nodes may
/// already have stored under that LSN.
struct LogMirror {
  /// The primary's mini-transactions that have been received completely.
  private struct Received {
    struct Commit {
      let lsn: LSN
      let time: UInt64
      let records: Range<Int>
    }
    var records: [MirroredTransaction.Record] = []
    var commits: [Commit] = []
  }
  /// The limit on allocating extents in advance, as a number of mini-transactions in one gap.
  ///
  /// A gap that allocates extents for the next commit also allocates those that later received commits need, up to this
  /// limit.
  private static let mappingsAhead = 4

  private let limits: ReplicationLimits
  private var isInGap: Bool
  /// Whether the global database's configuration has changed since it was last written to the volume.
  var hasUnsavedRecord = false

  init(at mark: MirrorMark, _ limits: ReplicationLimits) { (self.limits, isInGap) = (limits, mark.ownRecords > 0) }

  /// Starts mirroring at `position`, the commit of the primary that the volume's pages match.
  ///
  /// - Parameter timestamp: The commit time, or 0 if the primary sent none, in which case the backup omits the commit.
  /// - Returns: Nil if the volume's own LSNs are already beyond `position` or too close to it.
  static func begin(
    at position: GlobalPosition, timestamp: UInt64, _ volume: some RegionVolume, _ limits: ReplicationLimits
  )
    throws(VolumeError) -> LogMirror?
  {
    guard position.lsn > volume.nextLSN.value + 2 * limits.gap else { return nil }
    // One commit can skip at most `stride` LSNs, so reaching `position` may take several filler commits, each of which
    // only writes zeros to the `MirrorMark` page. At least one is made, so that the extent of that page is allocated.
    let filler = MirrorMark.clearing(pageSize: volume.pageSize)
    var isFar = true
    while isFar {
      isFar = position.lsn > volume.nextLSN.value + volume.stride / 2 * 3
      try volume.commit(filler, afterGap: isFar ? volume.stride : 0, isWhole: false)
    }
    let mark = MirrorMark(ownRecords: 0, lsn: LSN(position.lsn), commit: LSN(position.lsn), time: position.time)
    var transaction = mark.transaction
    transaction.timestamp = timestamp
    guard try volume.mirror(transaction) else { return nil }
    try volume.flush()
    return LogMirror(at: mark, limits)
  }
  func needsGap(_ volume: some RegionVolume) -> Bool { hasUnsavedRecord || volume.waitingWrite != nil }

  /// Appends changes that end with a commit, and advances `state.position` to the last commit that it made durable.
  ///
  /// - Returns: False if the changes are malformed, or a mini-transaction cannot be written with its original LSNs.
  mutating func append(_ changes: [UInt8], _ state: inout RegionState, _ volume: some RegionVolume)
    throws(VolumeError) -> Bool
  {
    guard var position = state.position, let log = Self.read(changes, volume) else { return false }
    var transaction = MirroredTransaction(contents: changes)
    var isMirrored = true
    // The primary begins each replication session by sending the commit that the volume already has, which is skipped.
    for commit in log.commits where commit.lsn.value != position.lsn || !commit.records.isEmpty {
      isMirrored = try cross(to: commit, of: log, from: LSN(position.lsn), state, volume)
      if isMirrored { isMirrored = try append(commit, of: log, in: &transaction, volume) }
      guard isMirrored else { break }
      position = GlobalPosition(position.term, lsn: commit.lsn, time: commit.time > 0 ? commit.time : position.time)
    }
    try volume.flush()
    ensure(
      position == state.position || position.lsn <= volume.lastRecord.value,
      "a secondary Region would report a commit that is not in its log")
    state.position = position
    return isMirrored
  }
  private static func read(_ changes: [UInt8], _ volume: some RegionVolume) -> Received? {
    var (log, isNumbered) = (Received(), true)
    var (next, released): (LSN?, PageID?)
    let end = try? PageChanges.forEach(in: changes, pageSize: volume.pageSize) { entry, end in
      switch entry {
      case .next(let lsn): next = lsn
      case .change(let page, let kind, let payload):
        guard let lsn = next else { return isNumbered = false }
        log.records.append(.init(lsn: lsn, page: page, kind: kind, payload: end - payload.count..<end))
        next = lsn.advanced(by: 1)
      case .release(let page, let count):
        if volume.extent(of: page) == page.index..<page.index + count { released = page }
      case .commit(let lsn, let time):
        if let page = released.take() { log.records.append(.init(lsn: lsn, page: page, kind: nil, payload: 0..<0)) }
        let first = log.commits.last?.records.upperBound ?? 0
        log.commits.append(Received.Commit(lsn: lsn, time: time, records: first..<log.records.count))
        next = nil
      }
    }
    return isNumbered && end != nil ? log : nil
  }
  private func append(
    _ commit: Received.Commit, of log: Received, in transaction: inout MirroredTransaction, _ volume: some RegionVolume
  ) throws(VolumeError) -> Bool {
    transaction.records.removeAll(keepingCapacity: true)
    transaction.timestamp = commit.time
    // An unallocated extent has nothing to discard.
    for record in log.records[commit.records] where record.isWrite || volume.isMapped(record.page) {
      transaction.records.append(record)
    }
    if transaction.records.last?.lsn != commit.lsn {
      // The primary's consistency point was a record that is not replicated, but the commit must end at the same LSN
      // here. A record that only updates the time in the `MirrorMark` page therefore takes that LSN.
      transaction.records.append(MirrorMark.record(at: commit.lsn, time: commit.time, into: &transaction.contents))
    } else if let first = transaction.records.first?.lsn, first > volume.lastRecord.advanced(by: 1), commit.time > 0 {
      // The LSN before the commit is unused. The primary skips one LSN every second, so that the secondary can store
      // the commit time there.
      let record = MirrorMark.record(at: LSN(first.value - 1), time: commit.time, into: &transaction.contents)
      transaction.records.insert(record, at: 0)
    }
    return try volume.mirror(transaction)
  }

  // MARK: Gaps

  /// Advances through the LSN gap before a mini-transaction; returns false if it is too small for the local records.
  private mutating func cross(
    to commit: Received.Commit, of log: Received, from position: LSN, _ state: RegionState, _ volume: some RegionVolume
  ) throws(VolumeError) -> Bool {
    let end = commit.records.isEmpty ? commit.lsn : log.records[commit.records.lowerBound].lsn
    var extents = Self.unmappedExtents(of: log.records[commit.records], volume)
    // The primary answers a request for a gap with a mini-transaction that changes no replicated page. Its gap is
    // opened even if no local write is pending, as I24 requires.
    var isOffered = commit.records.isEmpty
    if limits.plantedBug == .openGapAtWill { isOffered = needsGap(volume) }
    if volume.lastRecord == position, !extents.isEmpty || isOffered && end > position.advanced(by: limits.gap) {
      guard hasFreeLSNs(before: end, volume) else { return false }
      let mark = MirrorMark(ownRecords: UInt32(limits.gapRecords), lsn: position.advanced(by: 1), commit: position)
      guard try volume.mirror(mark.transaction) else { return false }
      isInGap = true
    }
    if isInGap {
      let most = Self.mappingsAhead * extentsAtOnce
      if !extents.isEmpty, extents.count < most {
        extents = Self.unmappedExtents(of: log.records[commit.records.lowerBound...], volume, atMost: most)
      }
      guard try fillGap(before: end, mapping: extents, state, volume),
        try volume.mirror(MirrorMark(ownRecords: 0, lsn: volume.nextLSN, commit: position).transaction)
      else { return false }
      // Until the closing mark is durable, a recovery may void records of the gap. No record of the primary may be
      // issued before then, because after such a recovery the same record would be issued again with different
      // back-links, which violates I24.
      try volume.flush()
      isInGap = false
    }
    // The writer issues no LSN above VDL + LAL, but each recovery of the primary makes its LSNs jump by the LAL. The
    // secondary therefore crosses such a range in shorter steps, each of which writes a `MirrorMark` record.
    while end > volume.lastRecord.advanced(by: volume.stride) {
      let mark = MirrorMark(ownRecords: 0, lsn: volume.lastRecord.advanced(by: volume.stride), commit: position)
      guard try volume.mirror(mark.transaction) else { return false }
    }
    return true
  }
  /// Allocates `extents` and writes the pending local changes; returns false if the gap has too few LSNs.
  private mutating func fillGap(
    before end: LSN, mapping extents: [PageID], _ state: RegionState, _ volume: some RegionVolume
  )
    throws(VolumeError) -> Bool
  {
    func commit(mapsOnly: Bool = false, _ fill: (inout MiniTransaction) -> Void) throws(VolumeError) -> Bool {
      guard hasFreeLSNs(before: end, volume) else { return false }
      var transaction = MiniTransaction(pageSize: volume.pageSize)
      fill(&transaction)
      try volume.commitInGap(transaction, recordsMax: limits.gapRecords, mapsOnly: mapsOnly)
      return true
    }
    try volume.flush()
    for first in stride(from: 0, to: extents.count, by: extentsAtOnce) {
      let some = extents[first...].prefix(extentsAtOnce)
      guard try commit(mapsOnly: true, { for page in some { $0.write(page, at: 0, [0]) } }) else { return false }
    }
    if hasUnsavedRecord {
      guard try commit(state.write) else { return false }
      hasUnsavedRecord = false
    }
    if let write = volume.waitingWrite {
      guard try commit({ $0.write(write.page, at: 0, write.bytes) }) else { return false }
      volume.noteWritten(write)
    }
    return hasFreeLSNs(before: end, volume)
  }
  private func hasFreeLSNs(before end: LSN, _ volume: some RegionVolume) -> Bool {
    volume.nextLSN.advanced(by: UInt64(limits.gapRecords)) < end
  }
  /// The number of extents that one mini-transaction in a gap can allocate.
  ///
  /// The writer counts two records per extent, and one more per mini-transaction, against `limits.gapRecords`.
  private var extentsAtOnce: Int { (limits.gapRecords - 1) / 2 }
  /// Returns the first page of each unallocated extent to which `records` write, in the order of the records.
  private static func unmappedExtents(
    of records: ArraySlice<MirroredTransaction.Record>, _ volume: some RegionVolume, atMost most: Int = .max
  ) -> [PageID] {
    var (extents, seen): ([PageID], Set<PageID>) = ([], [])
    for record in records where record.isWrite && !volume.isMapped(record.page) {
      guard extents.count < most else { break }
      let first = PageID(object: record.page.object, index: volume.extent(of: record.page).lowerBound)
      if seen.insert(first).inserted { extents.append(first) }
    }
    return extents
  }
}

extension MirroredTransaction.Record {
  fileprivate var isWrite: Bool { kind == .delta || kind == .image }
}
