import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("How reads are spread over the nodes")
struct NodeChoiceTests {
  private static let group = ProtectionGroupID(0)
  private let groups: [ReaderGroup]
  private var reads = SegmentReads(
    envelope: MessageHeader(volume: VolumeID(1), sender: .instance(1), volumeEpoch: VolumeEpoch(1)),
    timeout: 5_000_000_000, hedgeAfter: 20_000_000, firstRequest: 1)
  private var random = DeterministicGenerator(seed: 1)
  private var now = Instant.zero
  /// The shortest latency of each node in microseconds, or nil if it never responds.
  private var microseconds: [UInt64?] = [100, 120, 150]
  /// The most microseconds that a disk or a busy machine adds to a response.
  private var noise: UInt64 = 50
  private var lagging: Int?

  init() {
    let members = (0..<3).map { SegmentMember(node: NodeID($0), zone: ZoneID(UInt8($0)), kind: .full) }
    let all = MemberSet.first(3)
    let configuration = GroupConfiguration(
      group: Self.group, epoch: MembershipEpoch(1), proposedBy: VolumeEpoch(1), members: members,
      rule: QuorumRule(write: [[Threshold(2, of: all)]], read: [[Threshold(2, of: all)]]), geometry: 1)
    groups = [ReaderGroup(configuration: configuration, tail: TailHistory(.zero))]
  }

  private func page(_ stripe: UInt64, _ offset: UInt64 = 0) -> PageID {
    PageID(object: ObjectID(5), index: stripe * SegmentReads.stripePages + offset)
  }
  private func nodes(_ sends: [Outgoing]) -> [Int] { sends.compactMap(\.to.node).map { Int($0.value) } }
  private mutating func begin(_ page: PageID) -> [Int] {
    var sends: [Outgoing] = []
    reads.begin(
      page, group: Self.group, at: LSN(9), requiredSCL: LSN(9), purpose: .head, now: now, groups: groups, into: &sends)
    return nodes(sends)
  }
  /// Performs a read, delivers every response, and returns the nodes that were asked, in order.
  private mutating func read(_ page: PageID) -> [Int] {
    let request: UInt64 = reads.nextRequest
    var asked: [Int] = []
    var responses: [(at: Instant, node: Int)] = []
    var new: [Int] = begin(page)
    while reads.count > 0 || !responses.isEmpty {
      asked += new
      for node in new {
        guard let least = microseconds[node] else { continue }
        responses.append((now.advanced(byNanoseconds: (least + random.next() % noise) * 1000), node))
      }
      responses.sort { $0.at > $1.at }
      var (sends, ended): ([Outgoing], [SegmentReads.Completion]) = ([], [])
      if let response = responses.popLast() {
        now = response.at
        let node = NodeID(UInt32(response.node))
        if response.node == lagging {
          _ = reads.receiveReject(
            request: request, from: node, reason: .notComplete, now: now, groups: groups, into: &sends)
        } else {
          _ = reads.receiveImage(request: request, from: node, lsn: LSN(1), image: [1], pageSize: 512, now: now)
        }
      } else {
        now = now.advanced(byMilliseconds: 20)
        reads.tick(now: now, groups: groups, into: &sends, completions: &ended)
      }
      new = nodes(sends)
    }
    return asked
  }
  /// Reads random pages, and returns how many of the reads went to each node first.
  @discardableResult
  private mutating func readRandomly(_ count: Int) -> [Int] {
    var counts: [Int] = [0, 0, 0]
    for _ in 0..<count {
      let (stripe, offset): (UInt64, UInt64) = (random.next() % 1000, random.next() % SegmentReads.stripePages)
      let first: Int = read(page(stripe, offset))[0]
      counts[first] += 1
    }
    return counts
  }
  private mutating func homes(offset: UInt64 = 0) -> [Int] { (0..<300).map { read(page($0, offset))[0] } }
  private mutating func beginRun(_ first: PageID) -> Int {
    var sends: [Outgoing] = []
    _ = reads.beginRun(
      first, count: 32, group: Self.group, at: LSN(9), requiredSCL: LSN(9), now: now, groups: groups, into: &sends)
    return nodes(sends)[0]
  }

  @Test(arguments: [50, 3000] as [UInt64]) mutating func similarNodesServeDifferentStripes(noise: UInt64) {
    self.noise = noise
    readRandomly(2000)
    let (first, second): ([Int], [Int]) = (homes(), homes(offset: SegmentReads.stripePages - 1))
    #expect(zip(first, second).count { $0 != $1 } <= 6)
    for node in 0..<3 { #expect(first.count { $0 == node } > 75) }
  }

  @Test(arguments: [50, 1500] as [UInt64]) mutating func farNodesGetOnlyProbes(noise: UInt64) {
    (microseconds, self.noise) = ([1100, 100, 2100], noise)
    readRandomly(2000)
    let before: UInt64 = reads.asks
    let counts: [Int] = readRandomly(6400)
    #expect(counts[1] > 6300 && reads.asks - before == 6500)
  }

  @Test mutating func twoNearNodesShareWithoutTheFarOne() {
    microseconds = [100, 2100, 120]
    readRandomly(100)
    let counts: [Int] = readRandomly(1000)
    #expect(counts[0] > 400 && counts[1] == 0 && counts[2] > 400)
  }

  @Test(arguments: [nil, 500, 10_000] as [UInt64?])
  mutating func aSlowOrFailedNodeLosesOnlyItsStripesAndRegainsThem(latency: UInt64?) {
    readRandomly(100)
    let before: [Int] = homes()
    microseconds[1] = latency
    let slowReads: Int = readRandomly(2000)[1]
    #expect(slowReads <= (latency == 500 ? 64 : 1))
    let during: [Int] = homes()
    #expect(zip(before, during).allSatisfy { $0 == 1 ? $1 != 1 : $1 == $0 })
    microseconds[1] = 120
    readRandomly(2000)
    let after: [Int] = homes()
    #expect(after == before)
  }

  @Test mutating func aLaggingNodeIsRarelyAskedFirst() {
    readRandomly(100)
    lagging = 2
    let during: [Int] = readRandomly(2000)
    lagging = nil
    let after: [Int] = readRandomly(2000)
    #expect(during[2] < 40 && after[2] > 500)
  }

  @Test mutating func readsMoveOnWhenTheirHomeHasAQueue() {
    readRandomly(128)
    let asked: [Int] = (0..<20).map { begin(page(7, $0))[0] }
    #expect(asked.prefix(8).allSatisfy { $0 == asked[0] })
    #expect((0..<3).map { node in asked.count { $0 == node } }.sorted() == [4, 4, 12])
  }

  @Test mutating func runsGoToTheHomeUntilTheyWaitThere() {
    readRandomly(100)
    for (stripe, home) in homes().prefix(20).enumerated() {
      let asked: [Int] = (0..<4).map { beginRun(page(UInt64(stripe), 32 * $0)) }
      now = now.advanced(byMilliseconds: 4)
      let later: [Int] = (4..<8).map { beginRun(page(UInt64(stripe), 32 * $0)) }
      #expect(asked == [home, home, home, home] && Set(later) == Set(0..<3).subtracting([home]))
      _ = reads.takeRuns()
    }
  }

  @Test mutating func runsDoNotMoveToFarNodes() {
    microseconds = [2100, 100, 2100]
    readRandomly(100)
    for stripe in UInt64(0)..<16 {
      now = now.advanced(byMilliseconds: 1)
      let node: Int = beginRun(page(stripe))
      #expect(node == 1)
    }
  }

  @Test func theResponseToARepeatedRequestDoesNotMakeANodeNear() {
    var latencies = NodeLatencies()
    let (near, far): (NodeID, NodeID) = (NodeID(0), NodeID(1))
    for _ in 0..<10 {
      latencies.record(1_500_000, of: near)
      latencies.record(2_000_000, of: far)
    }
    latencies.record(100_000, of: near)
    latencies.record(100_000, of: far, isRepeated: true)
    #expect(!latencies.shares(far, with: near))
  }
}
