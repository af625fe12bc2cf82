import BorealisCore
import BorealisGlobal
import BorealisVolume
import BorealisWire

// Models the log: the LSNs that recoveries void, the records that may remain on nodes, and mirroring.
extension SimulatedRegionVolume {
  /// Appends a mini-transaction, and checks that no LSN can come to name two different records (I3, I5, I24).
  ///
  /// Records that a recovery has neither kept nor voided (`leftovers`) may remain on some nodes, so new records with
  /// their LSNs must be identical to them.
  func append(_ changes: [(lsn: LSN, change: Change)], at time: UInt64, showing shown: Point) -> LSN {
    var (point, previous) = (shown, head.lsn)
    let new = changes.enumerated().map { i, one in
      defer { previous = one.lsn }
      return Record(lsn: one.lsn, previous: previous, change: one.change, time: i == changes.count - 1 ? time : nil)
    }
    // The real writer waits for the VDL to advance before it assigns an LSN above VDL + LAL.
    if previous > allocationBound, isMirroring { makeDurable() }
    if previous > allocationBound { durablePlace = points.count - 1 }
    if previous > allocationBound {
      onViolation("conflicting logs: LSN \(previous) is beyond the range that recovery voids")
    }
    if !leftovers.isEmpty {
      counts.repeats += 1
      if leftovers.removeFirst().records != new {
        onViolation("conflicting logs: nodes have different records after \(head.lsn)")
      }
    }
    records += new
    (point.lsn, point.records, nextLSN) = (previous, records.count, previous.advanced(by: 1))
    point.isMirrored = isMirroring
    points.append(point)
    return previous
  }
  private var allocationBound: LSN { max(vdl, voidThrough).advanced(by: allocationLimit) }
  /// Makes up to `count` mini-transactions durable one at a time, so that `onCommit` can check the state after each.
  private func makeDurable(_ count: Int = .max) {
    for _ in 0..<min(count, points.count - 1 - durablePlace) {
      durablePlace += 1
      onCommit(nil, false)
    }
  }

  // MARK: Opening the volume

  /// Closes the volume and reopens it as `Volume.open` does.
  ///
  /// The `MirrorMark` is a page that says how many LSNs a recovery must void, but it can be read only after a recovery.
  /// The first recovery therefore voids nothing, and another follows if the mark requires more. Without a mark, the
  /// volume is not mirroring, and the last recovery voids the full LAL.
  func recover() {
    callsLeft = nil
    var voided: UInt64? = 0
    while let count = voided {
      open(voiding: count)
      // Loading fails only for a `MirrorMark` in the format of a later release, which a simulation never writes.
      voided = (try? MirrorMark.load(durablePage))?.lsnsToVoid(
        vdl: vdl, next: nextLSN, allocationLimit: allocationLimit)
      if count == 0, voided ?? 0 > 0 { counts.openingsInGaps += 1 }
      if limits.plantedBug == .voidNothingInGap, voided != nil { voided = 0 }
      if limits.plantedBug == .followerVoidsAboveVDL { voided = nil }
      if let voided, voided <= count { return beginBackup() }
    }
    open(voiding: nil)
    endMirroring()
  }
  /// Performs one recovery, which keeps a random prefix of the records that are not durable.
  ///
  /// It voids the next `count` LSNs, or LAL of them if `count` is nil.
  private func open(voiding count: UInt64?) {
    holdLog(after: [])
    resetGaps()
    (hasReaders, waitingWrite, isMirroring) = (false, nil, count != nil)
    (hasOtherReaders, needsOpening) = (false, false)
    for (point, issued) in leftovers {
      points.append(point)
      records += issued
    }
    if chance.chance(1, in: 2) { makeDurable(chance.index(points.count - durablePlace)) }
    leftovers = (durablePlace + 1..<points.count).map {
      (points[$0], Array(records[points[$0 - 1].records..<points[$0].records]))
    }
    points.removeLast(leftovers.count)
    records.removeLast(records.count - head.records)
    nextLSN = max(vdl, voidThrough).advanced(by: 1)
    guard count != 0 else { return }
    let through: LSN = max(vdl, voidThrough).advanced(by: count ?? allocationLimit)
    let after: LSN = vdl <= voidThrough ? voided.popLast()?.after ?? vdl : vdl
    voided.append(LSNRange(after: after, through: through))
    if let last = leftovers.last?.point.lsn, last > voidThrough {
      onViolation("conflicting logs: LSN \(last) survives a recovery")
    }
    (leftovers, nextLSN) = ([], voidThrough.advanced(by: 1))
  }
  private func endMirroring() {
    // This fails only if the Region's stored state is unreadable, which `RegionWorld` checks after each commit.
    if let ending = try? MirrorMark.ending(at: vdl, pageSize: pageSize, durablePage) {
      issue(Self.changes(of: ending))
      makeDurable()
    }
    beginBackup()
  }
  /// Sometimes writes a Region-local page, as the backup does after each recovery.
  ///
  /// While the volume is mirroring, the write waits for an LSN gap.
  private func beginBackup() {
    guard stored != nil, chance.chance(1, in: 2) else { return }
    let bytes = [UInt8(chance.below(256))]
    guard !isMirroring else { return waitingWrite = PageWrite(Self.lineage, bytes) }
    issue([Change(page: Self.lineage, kind: .image, payload: bytes)])
    makeDurable()
  }

  // MARK: RegionVolume

  var lastRecord: LSN { head.lsn }
  func isMapped(_ page: PageID) -> Bool { Self.place(of: page).map { head.isMapped[$0 / Self.extentPages] } ?? true }
  func noteWritten(_ write: PageWrite) { if waitingWrite == write { waitingWrite = nil } }

  func mirror(_ transaction: borrowing MirroredTransaction) throws(VolumeError) -> Bool {
    try countCall()
    var (point, next, changes) = (head, nextLSN, [(lsn: LSN, change: Change)]())
    for record in transaction.records {
      guard record.lsn >= next, isMapped(record.page) else { return false }
      next = record.lsn.advanced(by: 1)
      if let kind = record.kind {
        let change = Change(page: record.page, kind: kind, payload: Array(transaction.contents[record.payload]))
        apply(change, to: &point)
        changes.append((record.lsn, change))
      } else if let place = Self.place(of: record.page) {
        point.isMapped[place / Self.extentPages] = false
        changes.append((record.lsn, Change(page: Self.catalogEntry, kind: .image)))
        counts.releases += 1
      }
    }
    guard next.value - nextLSN.value <= allocationLimit else { return false }
    isMirroring = true
    _ = append(changes, at: transaction.timestamp, showing: point)
    if chance.chance(1, in: 8) { makeDurable(1) }
    return true
  }
  func flush() throws(VolumeError) {
    try countCall()
    makeDurable()
    try countCall()
  }
  func commitInGap(_ transaction: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool) throws(VolumeError) {
    makeDurable()
    let first = nextLSN
    let last = issue(Self.changes(of: transaction), afterGap: nil, mapsOnly: mapsOnly)
    if last >= first.advanced(by: UInt64(recordsMax)) { onViolation("too large: a mini-transaction in a gap") }
    try flush()
  }
  func reopenVolume() throws(VolumeError) {
    try countCall()
    open(voiding: limits.plantedBug == .promoteWithoutJump ? 0 : nil)
    isMirroring = false
    try countCall()
    endMirroring()
  }
}
