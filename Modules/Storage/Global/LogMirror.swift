import BorealisCore
import BorealisVolume
import BorealisWire

/// Appends the primary's records to a secondary's log, under the same LSNs and with the same commits.
///
/// Each volume has a catalog, a backup and a state of its own. Their records go into gaps, which the primary leaves
/// before the first record of an extent, and where it is asked to. A `MirrorMark` opens the gap and another closes it.
///
/// Invariant I24: outside an open gap, what is issued follows from the primary's log and from the volume's durable
/// records alone. So it is the same after a crash, when some nodes have it already.
struct LogMirror {
  /// The primary's mini-transactions that have come whole.
  private struct Received {
    struct Commit {
      let lsn: LSN
      let time: UInt64
      let records: Range<Int>
    }
    var records: [MirroredTransaction.Record] = []
    var commits: [Commit] = []
  }
  /// Mini-transactions with which one gap gives room to extents, where later commits need some, too.
  private static let mappingsAhead = 4

  private let limits: ReplicationLimits
  private var isInGap: Bool
  /// Whether the Region's record has changed since it was written.
  var hasUnsavedRecord = false

  init(at mark: MirrorMark, _ limits: ReplicationLimits) { (self.limits, isInGap) = (limits, mark.ownRecords > 0) }

  /// Has a volume whose pages show a commit of the primary go on from the LSN of that; nil where its own are too high.
  ///
  /// - Parameter timestamp: when that commit was made; 0 where the primary has not said so, and no backup names it.
  static func begin(
    at position: GlobalPosition, timestamp: UInt64, _ volume: some RegionVolume, _ limits: ReplicationLimits
  )
    throws(VolumeError) -> LogMirror?
  {
    guard position.lsn > volume.nextLSN.value + 2 * limits.gap else { return nil }
    // This gives the mark's page room, too.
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

  /// Appends changes that end with a commit; they are durable on return, as far as the position says.
  ///
  /// - Returns: false where one of the mini-transactions cannot have its LSNs here.
  mutating func append(_ changes: [UInt8], _ state: inout RegionState, _ volume: some RegionVolume)
    throws(VolumeError) -> Bool
  {
    guard var position = state.position, let log = Self.read(changes, volume) else { return false }
    var transaction = MirroredTransaction(contents: changes)
    var isMirrored = true
    // A session begins by naming the commit that the pages show.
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
    // Where an extent has no room, there is nothing to discard.
    for record in log.records[commit.records] where record.isWrite || volume.isMapped(record.page) {
      transaction.records.append(record)
    }
    if transaction.records.last?.lsn != commit.lsn {
      // The primary's consistency point is a record of its own affairs.
      transaction.records.append(MirrorMark.record(at: commit.lsn, time: commit.time, into: &transaction.contents))
    } else if let first = transaction.records.first?.lsn, first > volume.lastRecord.advanced(by: 1), commit.time > 0 {
      let record = MirrorMark.record(at: LSN(first.value - 1), time: commit.time, into: &transaction.contents)
      transaction.records.insert(record, at: 0)
    }
    return try volume.mirror(transaction)
  }

  // MARK: Gaps

  /// Goes through the LSNs that the primary has left out before a mini-transaction; false where they do not suffice.
  private mutating func cross(
    to commit: Received.Commit, of log: Received, from position: LSN, _ state: RegionState, _ volume: some RegionVolume
  ) throws(VolumeError) -> Bool {
    let end = commit.records.isEmpty ? commit.lsn : log.records[commit.records.lowerBound].lsn
    var extents = Self.unmappedExtents(of: log.records[commit.records], volume)
    // A mini-transaction that changes no shared page is the primary's answer to a wish.
    var isOffered = commit.records.isEmpty
    if limits.plantedBug == .openGapAtWill { isOffered = needsGap(volume) }
    if volume.lastRecord == position, !extents.isEmpty || isOffered && end > position.advanced(by: limits.gap) {
      guard hasRoom(before: end, volume) else { return false }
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
      // Until that is durable an opening voids records of the gap, and those after them would lose their links.
      try volume.flush()
      isInGap = false
    }
    // No record may be further than LAL beyond a durable one, and each opening of the primary leaves that much out.
    while end > volume.lastRecord.advanced(by: volume.stride) {
      let mark = MirrorMark(ownRecords: 0, lsn: volume.lastRecord.advanced(by: volume.stride), commit: position)
      guard try volume.mirror(mark.transaction) else { return false }
    }
    return true
  }
  /// Writes what the volume has to write of its own.
  private mutating func fillGap(
    before end: LSN, mapping extents: [PageID], _ state: RegionState, _ volume: some RegionVolume
  )
    throws(VolumeError) -> Bool
  {
    func commit(mapsOnly: Bool = false, _ fill: (inout MiniTransaction) -> Void) throws(VolumeError) -> Bool {
      guard hasRoom(before: end, volume) else { return false }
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
    return hasRoom(before: end, volume)
  }
  private func hasRoom(before end: LSN, _ volume: some RegionVolume) -> Bool {
    volume.nextLSN.advanced(by: UInt64(limits.gapRecords)) < end
  }
  /// The writer reckons with two records for each extent, and one for all.
  private var extentsAtOnce: Int { (limits.gapRecords - 1) / 2 }
  /// The first pages of the extents that these records write to and that have no room, in the order of the records.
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
