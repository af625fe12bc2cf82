import BorealisCore
import BorealisWire

// Chooses the node for a request. Each *stripe* of consecutive pages has a *home* among the nodes that are about as
// near and as fast as the fastest one. These nodes therefore cache different pages, and all of their disks work.
extension SegmentReads {
  /// The number of pages in a stripe, which is large enough for a node's kernel to read ahead during a scan.
  static let stripePages: UInt64 = 512
  /// The number of reads by which the queue of a home must exceed that of another node before that node is asked.
  private static let readsQueued: Int = 8
  /// The same number for runs.
  private static let runsQueued: Int = 2
  /// The nanoseconds beyond its latency for which a run must have waited for a home before further ones go elsewhere.
  ///
  /// Another node has not read ahead, so it needs several times as many disk requests for the run.
  private static let runWait: UInt64 = 3_000_000

  /// Returns the node for the read of one page, or nil if no member is eligible.
  ///
  /// - Parameter turn: The member that is tried first, which breaks ties.
  func node(for page: PageID, among members: [SegmentMember], turn: Int, _ isEligible: (Int) -> Bool) -> NodeID? {
    guard let fastest = fastest(among: members, turn: turn, isEligible) else { return nil }
    let home: NodeID = home(of: page, among: members, fastest: fastest, isEligible)
    var (chosen, fewest): (NodeID, Int) = (home, readsInFlight(to: home) - Self.readsQueued + 1)
    for i in members.indices where fewest > 0 && isEligible(i) && latencies.shares(members[i].node, with: fastest) {
      let count: Int = readsInFlight(to: members[i].node)
      if count < fewest { (chosen, fewest) = (members[i].node, count) }
    }
    return chosen
  }

  /// Returns the node for a run, or nil if no member can serve it.
  func nodeForRun(from page: PageID, _ group: some ReadableGroup, _ requiredSCL: LSN, now: Instant) -> NodeID? {
    let members: [SegmentMember] = group.configuration.members
    func isEligible(_ i: Int) -> Bool { members[i].kind == .full && group.mayServe(member: i, upTo: requiredSCL) }
    guard let fastest = fastest(among: members, turn: 0, isEligible) else { return nil }
    let home: NodeID = home(of: page, among: members, fastest: fastest, isEligible)
    let waited: UInt64 = runs.first { $0.node == home }.map { now.nanoseconds(since: $0.begun) } ?? 0
    guard waited >= latency(of: home) + Self.runWait else { return home }
    var (chosen, fewest): (NodeID, Int) = (home, runs.count { $0.node == home } - Self.runsQueued + 1)
    // A scan that waits for its home depends on bandwidth, so any node with up to twice the lowest latency helps.
    let latencyMax: UInt64 = 2 * latency(of: fastest) + NodeLatencies.margin
    for i in members.indices where isEligible(i) {
      let node: NodeID = members[i].node
      guard latency(of: node) <= latencyMax || latencies.shares(node, with: fastest) else { continue }
      let count: Int = runs.count { $0.node == node }
      if count < fewest { (chosen, fewest) = (node, count) }
    }
    return chosen
  }

  private func fastest(among members: [SegmentMember], turn: Int, _ isEligible: (Int) -> Bool) -> NodeID? {
    var best: (node: NodeID, latency: UInt64)?
    for step in members.indices {
      let i: Int = (step + turn) % members.count
      guard isEligible(i) else { continue }
      let latency: UInt64 = latency(of: members[i].node)
      if latency < best?.latency ?? .max { best = (members[i].node, latency) }
    }
    return best?.node
  }

  /// Returns the home of a page's stripe, which is the sharing node with the highest hash (rendezvous hashing).
  ///
  /// If a node stops sharing, only its own stripes move. Writers and readers choose the same homes.
  private func home(of page: PageID, among members: [SegmentMember], fastest: NodeID, _ isEligible: (Int) -> Bool)
    -> NodeID
  {
    let stripe: UInt64 = page.object.value &* 0x9E37_79B9_7F4A_7C15 &+ page.index / Self.stripePages
    var best: (node: NodeID, hash: UInt64) = (fastest, 0)
    for i in members.indices where isEligible(i) && latencies.shares(members[i].node, with: fastest) {
      var generator = DeterministicGenerator(seed: stripe ^ UInt64(members[i].node.value) << 40)
      let hash: UInt64 = generator.next()
      if hash >= best.hash { best = (members[i].node, hash) }
    }
    return best.node
  }
}
