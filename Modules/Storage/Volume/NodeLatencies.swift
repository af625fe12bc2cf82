import BorealisCore

/// The measured latencies of storage nodes, which show the fastest node and those that can share its reads.
///
/// A node that has not been measured has a latency of zero, so that it is chosen and measured. All times are in
/// nanoseconds.
struct NodeLatencies: Sendable {
  private struct Entry: Sendable {
    let node: NodeID
    /// The moving average of about 8 samples, which shows a stall or a failure at once.
    var recent: UInt64
    /// The moving average of about 64 samples, which shows a slow disk despite the noise of a busy machine.
    var usual: UInt64
    /// The shortest sample, which contains no wait for a queue or a disk, and so shows the distance of the node.
    var shortest: UInt64
    /// The value of `samples` at the node's last sample.
    var measuredAt: UInt64
    /// The value of `samples` from which the node shares reads again after a rejection.
    var sharesFrom: UInt64 = 0
  }
  /// The difference that counts as timing noise, even between nodes whose latencies are close to zero.
  static let margin: UInt64 = 100_000
  /// The number of samples of other nodes after which the averages of a node are outdated.
  private static let outdatedAfter: UInt64 = 32
  /// The number of samples for which a node that has rejected a read shares none.
  private static let rejectionPause: UInt64 = 64

  private var entries: [Entry] = []
  private var samples: UInt64 = 0

  /// The recent latency of the fastest node that has been measured, or 0 if none has.
  var lowest: UInt64 { entries.lazy.map(\.recent).min() ?? 0 }
  func recent(of node: NodeID) -> UInt64 { index(of: node).map { entries[$0].recent } ?? 0 }
  private func index(of node: NodeID) -> Int? { entries.firstIndex { $0.node == node } }

  /// Adds a sample.
  ///
  /// - Parameter isRepeated: Whether the node was asked several times, so that the sample may be too short.
  mutating func record(_ nanoseconds: UInt64, of node: NodeID, isRepeated: Bool = false) {
    samples += 1
    let sample: UInt64 = max(1, nanoseconds)
    let shortest: UInt64 = isRepeated ? .max : sample
    guard let i = index(of: node) else {
      return entries.append(Entry(node: node, recent: sample, usual: sample, shortest: shortest, measuredAt: samples))
    }
    // A node that is avoided gets only probes, of which a few must suffice to show that it has recovered.
    let isOutdated: Bool = samples - entries[i].measuredAt > Self.outdatedAfter
    func moved(_ average: UInt64, over count: UInt64) -> UInt64 { average - average / count + sample / count }
    entries[i].recent = moved(entries[i].recent, over: isOutdated ? 2 : 8)
    entries[i].usual = moved(entries[i].usual, over: isOutdated ? 2 : 64)
    entries[i].shortest = min(entries[i].shortest, shortest)
    entries[i].measuredAt = samples
  }
  /// Notes that a node could not serve a read, for example because it lags.
  mutating func noteRejection(by node: NodeID) {
    if let i = index(of: node) { entries[i].sharesFrom = samples + Self.rejectionPause }
  }

  /// Returns whether a node is about as near and as fast as the fastest one, and has not rejected a read lately.
  func shares(_ node: NodeID, with fastest: NodeID) -> Bool {
    guard let i = index(of: node) else { return true }
    guard let best = index(of: fastest).map({ entries[$0] }), samples >= entries[i].sharesFrom else { return false }
    let entry: Entry = entries[i]
    let distance: UInt64 = max(entry.shortest, best.shortest) - min(entry.shortest, best.shortest)
    return distance <= best.recent / 4 + Self.margin && entry.usual <= 2 * best.usual + Self.margin
      && entry.recent <= 4 * best.recent + Self.margin
  }
}
