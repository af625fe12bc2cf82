import BorealisCore

/// The durations of the latest reads of single pages from each storage node, with which the local disk is compared.
struct FetchTimes: Sendable {
  private var nodes: [(node: NodeID, samples: LocalBalance.Samples)] = []

  mutating func note(_ nanoseconds: UInt64, from node: NodeID) {
    let sample: LocalBalance.Samples = LocalBalance.Samples(count: 1, nanoseconds: nanoseconds)
    guard let i = nodes.firstIndex(where: { $0.node == node }) else { return nodes.append((node, sample)) }
    nodes[i].samples.add(sample)
  }
  /// Removes the reads, and returns them as if each had taken the mean time of the fastest node that has served many.
  ///
  /// The mean of all nodes would hide that the local disk is slow, because one node usually shares that disk.
  mutating func take() -> LocalBalance.Samples {
    let all: [LocalBalance.Samples] = exchange(&nodes, with: []).map(\.samples)
    let count: UInt64 = all.reduce(0) { $0 + $1.count }
    let means: [UInt64] = all.filter { 2 * $0.count * UInt64(all.count) >= count }.map { $0.nanoseconds / $0.count }
    return LocalBalance.Samples(count: count, nanoseconds: count &* (means.min() ?? 0))
  }
}
