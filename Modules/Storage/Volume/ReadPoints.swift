import BorealisCore

/// The open read points in LSN order, with a reference count for each.
///
/// A read point that falls too far behind the end of the log *expires*, so that it cannot fill the storage nodes' logs.
/// Storage then stops keeping old page versions for it, although its user has not closed it.
struct ReadPoints: Sendable {
  private struct Point: Sendable {
    var lsn: LSN
    var count: Int
  }
  private var points: [Point] = []
  /// The read points that have expired but are still open, whose users can read pages that have not changed since.
  private var expired: [Point] = []

  /// The lowest expired read point that is still open.
  var lowestExpired: LSN? { expired.lazy.map(\.lsn).min() }
  var lowest: LSN? { points.first?.lsn }
  var highest: LSN? { points.last?.lsn }
  /// The number of distinct read points that have not expired.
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
  /// Releases one reference, and returns false if the read point was not open or had expired.
  @discardableResult mutating func close(_ lsn: LSN) -> Bool {
    let at = position(of: lsn)
    guard at < points.count, points[at].lsn == lsn else {
      guard let i = expired.firstIndex(where: { $0.lsn == lsn }) else { return false }
      expired[i].count -= 1
      if expired[i].count == 0 { expired.remove(at: i) }
      return false
    }
    points[at].count -= 1
    if points[at].count == 0 { points.remove(at: at) }
    return true
  }
  mutating func removeAll() { points.removeAll() }
  /// Expires the read points below `lsn` regardless of their reference counts, and returns whether there were any.
  mutating func removeAll(below lsn: LSN) -> Bool {
    let count = position(of: lsn)
    expired += points[..<count]
    points.removeFirst(count)
    return count > 0
  }
}

/// Tracks `tail(g, P)`, the last LSN issued to a group at or below P, for the VDL and all open read points.
///
/// An older tail is kept only if an open read point needs it, so the size is proportional to the number of read points.
struct TailHistory: Sendable {
  /// A record that is the group's tail for the read points in `tail..<end`.
  struct Former: Sendable {
    var tail: LSN
    var end: LSN
  }
  /// The tail at the writer's VDL or at the reader's applied VDL.
  private(set) var current: LSN
  private(set) var older: [Former] = []

  init(_ tail: LSN) { current = tail }

  /// Records that the VDL has reached the group's record at `lsn`, which must be above all `points`.
  mutating func advance(to lsn: LSN, points: borrowing ReadPoints) {
    if let highest = points.highest {
      if highest >= current { older.append(Former(tail: current, end: lsn)) }
      // Read points close in any order, so unneeded tails are removed in bulk, once they clearly outnumber the read
      // points.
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
  /// Returns the SCL that a segment needs to serve `readPoint`: the exact tail if it is known, or else a later one.
  ///
  /// A later tail is safe, because a segment that is complete up to it is also complete up to the exact tail.
  func required(at readPoint: LSN) -> LSN {
    if readPoint >= current { return current }
    for former in older.reversed() where former.tail <= readPoint {
      if readPoint < former.end { return former.tail }
      break
    }
    return older.first { $0.tail > readPoint }?.tail ?? current
  }
}
