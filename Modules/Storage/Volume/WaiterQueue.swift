import BorealisCore

/// The callers that wait for the VDL to reach an LSN, sorted by that LSN so that each can be woken in constant time.
struct WaiterQueue: Sendable {
  struct Waiter: Sendable {
    var lsn: LSN
    var id: WaiterID
  }
  private var queue = Ring(filler: Waiter(lsn: .zero, id: 0))

  var count: Int { queue.count }
  var isEmpty: Bool { queue.isEmpty }
  /// Inserts a waiter by searching from the end, because a new waiter almost always has the highest LSN.
  mutating func insert(_ lsn: LSN, id: WaiterID) {
    queue.append(Waiter(lsn: lsn, id: id))
    var at = queue.count - 1
    while at > 0, queue[at - 1].lsn > lsn {
      queue[at] = queue[at - 1]
      at -= 1
    }
    queue[at] = Waiter(lsn: lsn, id: id)
  }
  /// Removes and returns the first waiter if its LSN is at or below `lsn`.
  mutating func pop(upTo lsn: LSN) -> WaiterID? {
    guard let first = queue.first, first.lsn <= lsn else { return nil }
    queue.popFirst()
    return first.id
  }
  /// LSN of the first waiter.
  var lowest: LSN? { queue.first?.lsn }
  var isOrdered: Bool {
    for i in 0..<max(0, queue.count - 1) where queue[i].lsn > queue[i + 1].lsn { return false }
    return true
  }
}
