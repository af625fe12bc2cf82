import BorealisCore
import BorealisWire

/// Tracks every record that any writer has sent, as the reference for checking nodes and readers.
final class RecordLedger {
  /// What is remembered of a record.
  struct Entry {
    /// Checksum of the encoded record; it covers every byte.
    var checksum: UInt32
    var epoch: VolumeEpoch
    var group: ProtectionGroupID
    var isConsistencyPoint: Bool
    var isIssued: Bool
    var page: PageID
    /// Whether the record is an image or a discard.
    var replacesPage: Bool = false
    static let none = Entry(
      checksum: 0, epoch: .zero, group: ProtectionGroupID(0), isConsistencyPoint: false, isIssued: false,
      page: PageID(object: .catalog, index: 0))
  }
  /// The entries, indexed by LSN; a simulation skips few LSNs, so little space is wasted.
  private var entries: [Entry] = [.none]
  /// LSNs of each group, ascending.
  private var chains: [[LSN]] = []
  /// Void ranges as decided by completed recoveries.
  private(set) var void = TruncationList()
  /// The group of each written page according to its newest record.
  ///
  /// An older record can name another group if a recovery has voided that record, and the page was then assigned to a
  /// group again.
  private var groups: [(page: PageID, group: ProtectionGroupID, lsn: LSN)] = []
  /// Highest LSN that was seen.
  private(set) var highest = LSN.zero

  /// Returns the entry for `lsn`, or nil if no writer has sent it.
  func entry(_ lsn: LSN) -> Entry? {
    guard lsn.value < UInt64(entries.count) else { return nil }
    let entry = entries[Int(lsn.value)]
    return entry.isIssued ? entry : nil
  }
  /// The group that holds a page; nil when it was never written.
  func group(of page: PageID) -> ProtectionGroupID? { groups.first { $0.page == page }?.group }
  /// Whether a completed recovery voided `lsn`.
  func isVoid(_ lsn: LSN) -> Bool { void.isVoid(lsn) }

  /// Adds a record, or returns the existing entry if its LSN is already known.
  func insert(_ header: RecordHeader, checksum: UInt32) -> Entry? {
    let index = Int(header.lsn.value)
    if index >= entries.count {
      entries.append(contentsOf: repeatElement(.none, count: index + 1 - entries.count))
    }
    if entries[index].isIssued { return entries[index] }
    entries[index] = Entry(
      checksum: checksum, epoch: header.epoch, group: header.group, isConsistencyPoint: header.isConsistencyPoint,
      isIssued: true, page: header.page, replacesPage: header.kind != .delta || header.isCompressed)
    highest = max(highest, header.lsn)
    if let i = groups.firstIndex(where: { $0.page == header.page }) {
      if groups[i].lsn < header.lsn { groups[i] = (header.page, header.group, header.lsn) }
    } else {
      groups.append((header.page, header.group, header.lsn))
    }
    let g = Int(header.group.value)
    while chains.count <= g { chains.append([]) }
    if let last = chains[g].last, header.lsn < last {
      let at = chains[g].firstIndex { $0 > header.lsn } ?? chains[g].count
      chains[g].insert(header.lsn, at: at)
    } else {
      chains[g].append(header.lsn)
    }
    return nil
  }

  /// Adopts the truncation list of a completed recovery if it is newer.
  func decide(_ list: TruncationList) {
    if list.epoch > void.epoch { void = list }
  }

  /// Returns the last record of `group` at or below `point` that is not void.
  func tail(_ group: ProtectionGroupID, at point: LSN) -> LSN {
    let g = Int(group.value)
    guard g < chains.count else { return .zero }
    var low = 0
    var high = chains[g].count
    while low < high {
      let middle = (low + high) / 2
      if chains[g][middle] <= point { low = middle + 1 } else { high = middle }
    }
    while low > 0 {
      low -= 1
      if !isVoid(chains[g][low]) { return chains[g][low] }
    }
    return .zero
  }
}
