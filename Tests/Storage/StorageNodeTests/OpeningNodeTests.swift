import BorealisCore
import BorealisStorageNode
import BorealisWire
import Testing

/// An epoch that a node has promised belongs to one opening.
@Suite struct OpeningNodeTests {
  private static let first = OpeningID(0xA)
  private static let second = OpeningID(0xB)

  private func header(_ c: TestCluster, epoch: UInt32, _ opening: OpeningID) -> MessageHeader {
    var header = c.header(epoch: epoch)
    header.opening = opening
    return header
  }
  /// Whether a node lets an opening in.
  private func admits(_ c: TestCluster, _ node: Int, epoch: UInt32, _ opening: OpeningID) -> Bool {
    c.give(.prepare, header(c, epoch: epoch, opening), to: node)
    c.settle()
    let isRefused = c.rejects(node) == [.staleVolumeEpoch]
    let isPromised = !c.take(node) { if case .prepared = $0 { true } else { nil } }.isEmpty
    #expect(isRefused != isPromised)
    return isPromised
  }

  @Test func theSameEpochIsRefusedToAnotherOpeningAlsoAfterARestart() throws {
    let c = try TestCluster(1) { $0.gossipInterval = 1 << 60 }
    c.create()
    // As a node of before openings had numbers: its epoch is somebody else's.
    #expect(!admits(c, 0, epoch: 1, Self.first))
    #expect(admits(c, 0, epoch: 2, Self.first))
    #expect(!admits(c, 0, epoch: 2, Self.second))
    var g = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(!admits(c, 0, epoch: 2, Self.second))
    #expect(admits(c, 0, epoch: 2, Self.first))
    #expect(admits(c, 0, epoch: 3, Self.second))
  }

  @Test func whoPromisedToTheLoserGoesOverToTheWinnerWithItsList() throws {
    let c = try TestCluster(2) { $0.gossipInterval = 10_000_000 }
    c.create()
    #expect(admits(c, 0, epoch: 2, Self.first))
    #expect(admits(c, 1, epoch: 2, Self.second))
    // Without a list of that epoch nobody has won.
    c.pass(milliseconds: 50)
    #expect(!admits(c, 1, epoch: 2, Self.first) && !admits(c, 0, epoch: 2, Self.second))
    let list = TruncationList(epoch: VolumeEpoch(2), ranges: [LSNRange(after: .zero, through: LSN(100))])
    c.give(.truncate(list, vdl: .zero, tail: .zero), header(c, epoch: 2, Self.first), to: 0)
    c.settle()
    c.pass(milliseconds: 50)
    c.answers.removeAll()
    #expect(admits(c, 1, epoch: 2, Self.first))
    #expect(!admits(c, 1, epoch: 2, Self.second))
    #expect(c.status(1)?.truncationEpoch == VolumeEpoch(2))
  }
}
