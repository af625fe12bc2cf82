import BorealisCore

/// Computes a segment's SCL from the `previousInGroup` back-links of its records, which may arrive in any order.
///
/// It also tracks the runs of records above the SCL whose predecessors are missing. It considers only LSNs, not epochs
/// or contents. The caller must not insert records known to be void, and must rebuild the chain after a truncation.
struct SegmentChain: Sendable, Equatable {
  /// A run of linked records that a gap separates from the SCL.
  struct Island: Sendable, Equatable {
    /// The back-link of the first record, which refers to a missing record or to one in another island.
    var after: LSN
    var first: LSN
    var last: LSN
  }

  /// The highest LSN up to which all records are present and linked without a gap.
  private(set) var scl: LSN
  /// The islands, ordered by `first`.
  private(set) var islands: [Island] = []

  init(base: LSN = .zero) { scl = base }

  /// The highest LSN of any record, whether or not it is linked to the SCL.
  var highest: LSN { islands.reduce(scl) { max($0, $1.last) } }

  /// Adds a record.
  ///
  /// Records at or below SCL, and those within an island, change nothing.
  mutating func insert(_ lsn: LSN, previous: LSN) {
    if previous == scl {
      guard lsn > scl else { return }
      scl = lsn
      if !islands.isEmpty { connect() }
      return
    }
    guard lsn > scl else { return }
    let at = firstIsland(above: lsn)  // islands[at - 1].first <= lsn < islands[at].first
    if at > 0 {
      // A record between the ends of an island is ignored. Either it is already part of the island, or the island's
      // back-links skip it, which means that a truncation has voided it. If it became an island of its own,
      // `firstIsland(above:)` would lead to it instead of the enclosing island, which later records could then no
      // longer extend.
      if lsn <= islands[at - 1].last { return }
      if islands[at - 1].last == previous {
        islands[at - 1].last = lsn
        if let next = branch(off: lsn, from: at) { islands[at - 1].last = islands.remove(at: next).last }
        return
      }
    }
    var island = Island(after: previous, first: lsn, last: lsn)
    if let next = branch(off: lsn, from: at) { island.last = islands.remove(at: next).last }
    islands.insert(island, at: at)
  }

  /// Returns the index, at or after `start`, of the highest island that links back to `lsn`.
  private func branch(off lsn: LSN, from start: Int) -> Int? {
    for i in (start..<islands.count).reversed() where islands[i].after == lsn { return i }
    return nil
  }

  /// Restarts the chain at `base` without islands, after a truncation or a page copy.
  ///
  /// The caller must insert the records that it still holds above `base`.
  mutating func reset(to base: LSN) {
    scl = base
    islands.removeAll(keepingCapacity: true)
  }

  /// Returns the index of the first island that starts above `lsn`.
  private func firstIsland(above lsn: LSN) -> Int {
    var low = 0
    var high = islands.count
    while low < high {
      let middle = (low + high) / 2
      if islands[middle].first <= lsn { low = middle + 1 } else { high = middle }
    }
    return low
  }

  /// Advances the SCL over the islands that now link to it, and removes those that it has passed.
  ///
  /// If two islands link back to the same record, one is void under a truncation that this node does not know yet. The
  /// higher one comes from the later writer and is therefore the valid one.
  private mutating func connect() {
    var found = true
    while found {
      found = false
      for i in islands.indices.reversed() where islands[i].after == scl && islands[i].last > scl {
        scl = islands[i].last
        islands.remove(at: i)
        found = true
        break
      }
    }
    islands.removeAll { $0.last <= scl }
  }
}
