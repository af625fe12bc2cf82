import BorealisCore

/// The durations of the latest reads of single pages from each storage node, with which the local disk is compared.
struct FetchTimes: Sendable {
  private var nodes: [(node: NodeID, samples: LocalBalance.Samples)] = []

  mutating func note(_ nanoseconds: UInt64, from node: NodeID) {
    let sample: LocalBalance.Samples = LocalBalance.Samples(count: 1, nanoseconds: nanoseconds)
    guard let i = nodes.firstIndex(where: { $0.node == node }) else { return nodes.append((node, sample)) }
    nodes[i].samples.add(sample)
  }
  /// Removes the reads and returns the mean time of the fastest node that has served many, or nil if they are too few.
  ///
  /// The mean of all nodes would hide that the local disk is slow, because one node usually shares that disk.
  mutating func take() -> UInt64? {
    let sum: LocalBalance.Samples = nodes.reduce(into: LocalBalance.Samples()) { $0.add($1.samples) }
    guard sum.mean != nil else { return nil }
    let all: [LocalBalance.Samples] = exchange(&nodes, with: []).map(\.samples)
    return all.filter { 4 * $0.count * UInt64(all.count) >= sum.count }.map { $0.nanoseconds / $0.count }.min()
  }
}
