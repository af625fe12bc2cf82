import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Whom a page read asks, and for how long")
struct SegmentReadsTests {
  private static let second: UInt64 = 1_000_000_000
  private let groups: [ReaderGroup]
  private var reads = SegmentReads(
    envelope: MessageHeader(volume: VolumeID(1), sender: .instance(1), volumeEpoch: VolumeEpoch(1)),
    timeout: 5 * Self.second, hedgeAfter: 20_000_000, firstRequest: 1)
  private var sends: [Outgoing] = []
  private var ended: [SegmentReads.Completion] = []

  init() {
    let members = (0..<6).map { SegmentMember(node: NodeID($0), zone: ZoneID(UInt8($0 % 3)), kind: .full) }
    let all = MemberSet.first(6)
    let configuration = GroupConfiguration(
      group: ProtectionGroupID(0), epoch: MembershipEpoch(1), proposedBy: VolumeEpoch(1), members: members,
      rule: QuorumRule(write: [[Threshold(4, of: all)]], read: [[Threshold(3, of: all)]]), geometry: 1)
    groups = [ReaderGroup(configuration: configuration, tail: TailHistory(.zero))]
    reads.begin(
      PageID(object: ObjectID(1), index: 0), group: ProtectionGroupID(0), at: LSN(9), requiredSCL: LSN(9),
      purpose: .head, now: .zero, groups: groups, into: &sends)
  }
  /// Ticks every 10 ms up to a time; `answer` is told of every question, and whether it says `busy`.
  private mutating func pass(to end: UInt64, from start: UInt64 = 0, isAtWork: (NodeID) -> Bool) {
    var time = start
    while time < end {
      time += 10_000_000
      let now = Instant(nanoseconds: time)
      let before = sends.count
      reads.tick(now: now, groups: groups, into: &sends, completions: &ended)
      for question in sends[before...] {
        guard let node = question.to.node, isAtWork(node) else { continue }
        let completion = reads.receiveReject(
          request: 1, from: node, reason: .busy, now: now, groups: groups, into: &sends)
        #expect(completion == nil)
      }
    }
  }

  @Test("nodes that are at work are waited for, and asked ever more seldom")
  mutating func atWork() throws {
    pass(to: 60 * Self.second) { _ in true }
    #expect(ended.isEmpty)
    // Six nodes in a minute: before, every 20 ms one of them had to begin anew.
    #expect(sends.count < 1000)
    let done = reads.receiveImage(
      request: 1, from: NodeID(3), lsn: LSN(7), image: [1], pageSize: 512, now: Instant(nanoseconds: 61 * Self.second))
    let image = try #require(done).result.get()
    #expect(image.lsn == LSN(7))
  }

  @Test("nodes that are silent are given up after the time limit, and all were asked more than once")
  mutating func silent() {
    pass(to: 5 * Self.second - 10_000_000) { _ in false }
    #expect(ended.isEmpty)
    for node in 0..<6 { #expect(sends.count { $0.to == .node(NodeID(UInt32(node))) } > 1) }
    #expect(sends.count < 80)
    pass(to: 5 * Self.second, from: 5 * Self.second - 10_000_000) { _ in false }
    #expect(ended.count == 1)
  }
}
