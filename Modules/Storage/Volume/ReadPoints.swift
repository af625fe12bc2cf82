import BorealisCore

/// Read points that are in use, counted, in order.
struct ReadPoints: Sendable {
  private struct Point: Sendable {
    var lsn: LSN
    var count: Int
  }
  private var points: [Point] = []
  /// Those that were given up and are still in use: their users read pages that have not changed since.
  private var lapsed: [Point] = []

  /// The lowest one that was given up and is still in use.
  var lowestLapsed: LSN? { lapsed.lazy.map(\.lsn).min() }
  /// The lowest one in use.
  var lowest: LSN? { points.first?.lsn }
  /// The highest one in use.
  var highest: LSN? { points.last?.lsn }
  /// Number of different ones.
  var count: Int { points.count }

  private func position(of lsn: LSN) -> Int {
    var (low, high) = (0, points.count)
    while low < high {
      let middle = (low + high) / 2
      if points[middle].lsn < lsn { low = middle + 1 } else { high = middle }
    }
    return low
  }
  func contains(_ lsn: LSN) -> Bool {
    let at = position(of: lsn)
    return at < points.count && points[at].lsn == lsn
  }
  func hasPoint(from lower: LSN, below upper: LSN) -> Bool {
    let at = position(of: lower)
    return at < points.count && points[at].lsn < upper
  }
  mutating func open(_ lsn: LSN) {
    let at = position(of: lsn)
    if at < points.count, points[at].lsn == lsn {
      points[at].count += 1
    } else {
      points.insert(Point(lsn: lsn, count: 1), at: at)
    }
  }
  /// Gives one use back; false where there was none, or it had lapsed.
  @discardableResult mutating func close(_ lsn: LSN) -> Bool {
    let at = position(of: lsn)
    guard at < points.count, points[at].lsn == lsn else {
      guard let i = lapsed.firstIndex(where: { $0.lsn == lsn }) else { return false }
      lapsed[i].count -= 1
      if lapsed[i].count == 0 { lapsed.remove(at: i) }
      return false
    }
    points[at].count -= 1
    if points[at].count == 0 { points.remove(at: at) }
    return true
  }
  mutating func removeAll() { points.removeAll() }
  /// Gives up those below an LSN, however often they are in use; whether there were any.
  mutating func removeAll(below lsn: LSN) -> Bool {
    let count = position(of: lsn)
    lapsed += points[..<count]
    points.removeFirst(count)
    return count > 0
  }
}

/// `tail(g, P)`: the last LSN issued to a group at or below a read point, for the current VDL and the read points in
/// use.
///
/// Older ones are kept only where a read point in use needs them, so the history is about as long as the list of those.
struct TailHistory: Sendable {
  /// A record that was the group's last one for the read points from its own LSN to below `end`.
  struct Former: Sendable {
    var tail: LSN
    var end: LSN
  }
  /// The tail at the current VDL (a reader: at the applied VDL).
  private(set) var current: LSN
  private(set) var older: [Former] = []

  init(_ tail: LSN) { current = tail }

  /// A record of the group has come to lie at or below VDL; `points` hold only LSNs below it.
  mutating func advance(to lsn: LSN, points: borrowing ReadPoints) {
    if let highest = points.highest {
      if highest >= current { older.append(Former(tail: current, end: lsn)) }
      // Points close in any order: those that nobody needs any more go when they are the greater part.
      if older.count > 2 * points.count + 8 { compact(points) }
    } else if !older.isEmpty {
      older.removeAll(keepingCapacity: true)
    }
    current = lsn
  }
  /// Keeps only the tails of read points in use.
  private mutating func compact(_ points: borrowing ReadPoints) {
    var kept = 0
    for former in older where points.hasPoint(from: former.tail, below: former.end) {
      older[kept] = former
      kept += 1
    }
    older.removeLast(older.count - kept)
  }
  /// An LSN that a segment must have reached to serve reads at `readPoint`: the tail where it is known, else a later
  /// one.
  func required(at readPoint: LSN) -> LSN {
    if readPoint >= current { return current }
    for former in older.reversed() where former.tail <= readPoint {
      if readPoint < former.end { return former.tail }
      break
    }
    return older.first { $0.tail > readPoint }?.tail ?? current
  }
}
