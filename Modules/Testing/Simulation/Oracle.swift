import BorealisCore

/// Computes the expected contents of the volume by replaying all mini-transactions from the beginning.
///
/// Pages are identified by consecutive numbers. A writer's *head* is its latest state, including changes that are not
/// durable yet.
package final class Oracle {
  /// One write of a mini-transaction; for a discard, `isDiscard` is true and `bytes` is empty.
  package struct Write: Sendable {
    package var page: Int
    package var offset: Int
    package var bytes: [UInt8]
    package var isDiscard: Bool
    package init(page: Int, offset: Int, bytes: [UInt8], isDiscard: Bool = false) {
      self.page = page
      self.offset = offset
      self.bytes = bytes
      self.isDiscard = isDiscard
    }
  }
  /// A mini-transaction that a writer accepted, at the LSN of its consistency point.
  package struct Transaction: Sendable {
    package var lsn: LSN
    var first: LSN
    var epoch: VolumeEpoch
    var writes: [Write]
    /// Whether a recovery voided the mini-transaction.
    var isRemoved: Bool
    /// Whether some client was told that it is durable.
    var isAcknowledged: Bool
  }
  private struct Reference {
    var transaction: Int
    var write: Int
  }
  let pagesPerObject: Int
  /// The number of objects, whose IDs start at 1.
  let objects: Int
  let pageSize: Int
  /// The metadata pages of backups and clones, in ascending order; they are numbered after the clients' pages.
  let reserved: [PageID]
  /// All mini-transactions in the order in which they were committed.
  private(set) var transactions: [Transaction] = []
  private var references: [[Reference]]
  /// The completed recoveries.
  ///
  /// Each one voids the mini-transactions of older epochs above its VDL, including those that a fenced writer issues
  /// after the recovery.
  private var openings: [(epoch: VolumeEpoch, vdl: LSN)] = []
  private var scratch: [UInt8]

  package init(objects: Int, pagesPerObject: Int, pageSize: Int, reserved: [PageID] = []) {
    self.reserved = reserved
    self.objects = objects
    self.pagesPerObject = pagesPerObject
    self.pageSize = pageSize
    references = Array(repeating: [], count: objects * pagesPerObject + reserved.count)
    scratch = [UInt8](repeating: 0, count: pageSize)
  }

  /// Number of pages that clients use.
  var pageCount: Int { objects * pagesPerObject }
  /// The numbers of all pages, reserved ones too.
  var indices: Range<Int> { references.indices }
  /// Returns the address of page number `index`.
  func page(_ index: Int) -> PageID {
    guard index < pageCount else { return reserved[index - pageCount] }
    return PageID(object: ObjectID(UInt64(1 + index / pagesPerObject)), index: UInt64(index % pagesPerObject))
  }
  /// Returns the number of a page, or nil if the oracle does not track it.
  func index(of page: PageID) -> Int? {
    guard page.object.value >= 1, page.object.value <= UInt64(objects), page.index < UInt64(pagesPerObject) else {
      return reserved.firstIndex(of: page).map { pageCount + $0 }
    }
    return Int(page.object.value - 1) * pagesPerObject + Int(page.index)
  }

  /// Records a mini-transaction that a writer accepted, and returns its number.
  package func commit(first: LSN, lsn: LSN, epoch: VolumeEpoch, writes: [Write]) -> Int {
    var removed = false
    for opening in openings where opening.epoch > epoch && lsn > opening.vdl { removed = true }
    let number = transactions.count
    transactions.append(
      Transaction(
        lsn: lsn, first: first, epoch: epoch, writes: writes, isRemoved: removed, isAcknowledged: false))
    for i in writes.indices { refer(to: number, write: i) }
    return number
  }
  /// Adds a write that was not yet known when the writer accepted mini-transaction `number`.
  ///
  /// When the writer discards pages of an object, the simulator learns which pages only from the records that are sent.
  package func add(_ write: Write, to number: Int) {
    transactions[number].writes.append(write)
    refer(to: number, write: transactions[number].writes.count - 1)
  }
  private func refer(to number: Int, write: Int) {
    let page = transactions[number].writes[write].page
    // A page's references are in LSN order. The write usually belongs at the end, but a writer that has not detected
    // its fencing issues lower LSNs than its successor.
    var at = references[page].count
    while at > 0, transactions[references[page][at - 1].transaction].lsn > transactions[number].lsn { at -= 1 }
    references[page].insert(Reference(transaction: number, write: write), at: at)
  }

  func acknowledge(_ number: Int) { transactions[number].isAcknowledged = true }

  /// Records a completed recovery, which voids the mini-transactions of older writers above `vdl`.
  ///
  /// Returns the newly voided mini-transactions that had been acknowledged, each of which is a lost commit.
  package func open(epoch: VolumeEpoch, vdl: LSN, acknowledged: (Transaction) -> Bool) -> [Transaction] {
    openings.append((epoch, vdl))
    var lost: [Transaction] = []
    for i in transactions.indices
    where transactions[i].epoch < epoch && transactions[i].lsn > vdl && !transactions[i].isRemoved {
      transactions[i].isRemoved = true
      if transactions[i].isAcknowledged || acknowledged(transactions[i]) { lost.append(transactions[i]) }
    }
    return lost
  }
  /// Whether the volume has been opened at a later epoch.
  func isReplaced(_ epoch: VolumeEpoch) -> Bool { openings.contains { $0.epoch > epoch } }

  /// Whether page `index` holds `bytes` at `point`, ignoring void mini-transactions.
  package func matches(_ index: Int, at point: LSN, _ bytes: UnsafeRawBufferPointer) -> Bool {
    replay(index) { $0.lsn <= point && !$0.isRemoved }
    return equal(bytes)
  }
  /// What page `index` holds at `point`.
  func contents(_ index: Int, at point: LSN) -> [UInt8] {
    replay(index) { $0.lsn <= point && !$0.isRemoved }
    return scratch
  }
  /// The state of the volume in which a page is read.
  enum View {
    case at(LSN)
    /// The head of the writer of `epoch`, which opened the volume at `base`.
    case head(base: LSN, epoch: VolumeEpoch)
  }
  /// What page `index` holds, and the LSN of the mini-transaction that changed it last.
  func version(_ index: Int, _ view: View) -> (bytes: [UInt8], lsn: LSN) {
    func isSeen(_ t: Transaction) -> Bool {
      switch view {
      case .at(let point): t.lsn <= point && !t.isRemoved
      case .head(let base, let epoch): t.epoch == epoch || (t.lsn <= base && !t.isRemoved)
      }
    }
    replay(index, isSeen)
    let last = references[index].last { isSeen(transactions[$0.transaction]) }
    return (scratch, last.map { transactions[$0.transaction].lsn } ?? .zero)
  }
  /// Whether page `index` holds `bytes` at the head of the writer of `epoch`, which opened the volume at `base`.
  func matchesHead(_ index: Int, base: LSN, epoch: VolumeEpoch, _ bytes: UnsafeRawBufferPointer) -> Bool {
    replay(index) { $0.epoch == epoch || ($0.lsn <= base && !$0.isRemoved) }
    return equal(bytes)
  }
  /// Whether page `index` held `bytes` at the head of the writer of `epoch` at any moment during a read.
  ///
  /// `taken` is the number of mini-transactions that the oracle had when the read began.
  func matchesHead(
    _ index: Int, base: LSN, epoch: VolumeEpoch, taken: Int, _ bytes: UnsafeRawBufferPointer
  ) -> Bool {
    func isSeen(_ i: Int) -> Bool {
      transactions[i].epoch == epoch || (transactions[i].lsn <= base && !transactions[i].isRemoved)
    }
    var last = taken
    for r in references[index] where r.transaction >= taken && isSeen(r.transaction) {
      replay(index, numbered: { isSeen($0) && $0 < last })
      if equal(bytes) { return true }
      last = r.transaction + 1
    }
    return matchesHead(index, base: base, epoch: epoch, bytes)
  }
  /// Whether page `index` held `bytes` at some LSN in `low...high`.
  func matches(_ index: Int, from low: LSN, through high: LSN, _ bytes: UnsafeRawBufferPointer) -> Bool {
    if matches(index, at: low, bytes) { return true }
    var last = low
    for r in references[index] {
      let t = transactions[r.transaction]
      guard !t.isRemoved, t.lsn > last, t.lsn <= high else { continue }
      last = t.lsn
      if matches(index, at: last, bytes) { return true }
    }
    return false
  }
  /// Describes a mismatch, including the LSNs at which the page did contain `bytes`.
  func explain(_ index: Int, _ bytes: UnsafeRawBufferPointer, expected point: LSN) -> String {
    var points: [LSN] = [.zero]
    var last = LSN.zero
    for r in references[index] {
      let t = transactions[r.transaction]
      if !t.isRemoved, t.lsn != last { points.append(t.lsn) }
      last = t.lsn
    }
    var same: [LSN] = []
    for p in points {
      replay(index) { $0.lsn <= p && !$0.isRemoved }
      if equal(bytes) { same.append(p) }
    }
    replay(index) { $0.lsn <= point && !$0.isRemoved }
    let at = (0..<min(bytes.count, pageSize)).first { bytes[$0] != scratch[$0] }
    let versions = points.suffix(8).map(\.description).joined(separator: ",")
    let found = same.isEmpty ? "no version" : "the version of \(same.map(\.description).joined(separator: ","))"
    return "expected the version at \(point), found \(found); it changed at ...\(versions); first difference at byte "
      + "\(at.map(String.init) ?? "none")"
  }

  private func equal(_ bytes: UnsafeRawBufferPointer) -> Bool {
    // An image may leave trailing zeros out.
    guard bytes.count <= pageSize else { return false }
    return scratch.withUnsafeBytes { $0.starts(with: bytes) && $0[bytes.count...].allSatisfy { $0 == 0 } }
  }
  private func clearScratch() {
    scratch.withUnsafeMutableBufferPointer { $0.update(repeating: 0) }
  }
  private func replay(_ index: Int, _ visible: (Transaction) -> Bool) {
    replay(index, numbered: { visible(transactions[$0]) })
  }
  private func replay(_ index: Int, numbered visible: (Int) -> Bool) {
    clearScratch()
    for r in references[index] where visible(r.transaction) {
      let write = transactions[r.transaction].writes[r.write]
      if write.isDiscard {
        clearScratch()
      } else {
        scratch.replaceSubrange(write.offset..<(write.offset + write.bytes.count), with: write.bytes)
      }
    }
  }
}
