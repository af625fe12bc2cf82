import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Testing

// Copies of pages that come in several parts.
extension RepairNodeTests {
  @Test("a late part of a copy that a restart broke off is not taken for the first of the next one")
  func aLatePartIsNotTakenForTheFirst() throws {
    let (c, log) = try folded(600, pages: 40, seed: 3, baselinePages: 4)
    c.nodes[1].isDown = true
    c.nodes[2].isDown = false
    var late: [Outgoing] = []
    c.pass(milliseconds: 100) { message in
      guard message.to == .node(NodeID(2)),
        case .baseline(_, _, _, let next)? = try? Message.decode(message.bytes).message, next == nil
      else { return false }
      late.append(message)
      return true
    }
    #expect(!late.isEmpty)
    #expect(c.nodes[2].machine.statistics.baselinePagesInstalled > 0)
    var g = DeterministicGenerator(seed: 3)
    try c.nodes[2].restart(now: c.now, using: &g)
    // It asks anew; what was held up arrives before the answer.
    c.now = c.now.advanced(byMilliseconds: 10)
    c.nodes[2].machine.tick(now: c.now, into: &c.wire)
    for message in late { c.nodes[2].machine.receive(message.bytes, now: c.now, into: &c.wire) }
    c.pass(milliseconds: 1000)
    #expect(c.scl(2) == log.last.value)
    try expectAll(c, log, 2, pages: 40)
  }

  @Test("pages that arrive while those of another group are being installed are not requested again")
  func groupsThatCopyAtOnce() throws {
    let c = try TestCluster(3)
    let groups = [pg0, ProtectionGroupID(1)]
    // Node 0 is played by hand.
    for k in 0..<2 { c.nodes[k].isDown = true }
    func say(_ message: Message, of group: Int) {
      var header = c.header(group: groups[group])
      header.sender = .node(NodeID(0))
      c.give(message, header, to: 2)
    }
    func part(_ number: UInt64) -> Message {
      .baseline(
        baseline: LSN(900), after: number == 0 ? nil : testPage(number - 1),
        pages: [PageVersion(page: testPage(number), lsn: LSN(number + 1), image: [1])], next: testPage(number))
    }
    let status = SegmentStatus(
      scl: LSN(900), gcPoint: LSN(900), knownVDL: LSN(900), minReadPoint: LSN(900), truncationEpoch: .zero)
    for (k, group) in groups.enumerated() {
      c.give(.configure(c.group(group)), c.header(group: group), to: 2)
      c.runJobs(2)
      say(.gossip(status, TruncationList(), configuration: c.group(group), retention: Retention()), of: k)
    }
    for round in UInt64(0)..<8 {
      c.wire.removeAll()
      for group in 0..<2 { say(part(round), of: group) }
      c.runJobs(2)
      let cursors = try c.wire.compactMap { message -> PageID? in
        guard case .pullBaseline(let cursor, _, _) = try Message.decodeWithList(message.bytes).message else {
          return nil
        }
        return cursor
      }
      #expect(cursors == [testPage(round), testPage(round)], "round \(round)")
    }
    #expect(c.nodes[2].machine.statistics.baselinePagesInstalled == 16)
  }
}
