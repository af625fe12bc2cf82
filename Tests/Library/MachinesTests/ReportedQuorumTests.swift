import Foundation
import Testing

@testable import BorealisMachines

struct ReportedQuorumTests {
  @Test func threeNodesAreAQuorumOnlyUnderTheRuleForALostZone() throws {
    let policy = AuroraPolicy()
    let topology = (0..<6).map { NodePlacement(node: NodeID(UInt32($0)), zone: ZoneID(UInt8($0 % 3))) }
    let whole = try policy.firstConfiguration(group: ProtectionGroupID(0), over: topology, proposedBy: .zero)
    var (reduced, restored) = (whole, whole)
    reduced.members.removeAll { $0.zone == ZoneID(0) }
    reduced.rule = try #require(policy.zoneLostRule(for: .first(4), of: reduced.members))
    (reduced.epoch, restored.epoch) = (MembershipEpoch(3), MembershipEpoch(5))
    func isReached(_ groups: [UInt32: GroupConfiguration?], upTo epoch: UInt32 = 2) throws -> Bool {
      var reports: [NodeID: MachineState.Running] = [:]
      for (node, group) in groups {
        reports[NodeID(node)] = MachineState.Running(
          promisedEpoch: 2, isFull: false, pageBytes: 0, damageFound: 0, damageRepaired: 0, segments: [],
          firstGroup: group.map { Data($0.encoded()) })
      }
      return ReportedQuorum(reports: reports, topology: topology, policy: policy).isReached(upTo: epoch)
    }
    #expect(try isReached([2: reduced, 4: reduced, 5: reduced]))
    #expect(try isReached([2: reduced, 4: whole, 5: nil]))
    #expect(try isReached([1: nil, 2: nil, 4: nil, 5: nil]))
    #expect(try !isReached([2: reduced, 4: reduced, 5: reduced], upTo: 1))
    #expect(try !isReached([2: reduced, 4: restored, 5: reduced]))
    #expect(try !isReached([0: whole, 2: reduced, 5: reduced]))
    #expect(try !isReached([2: whole, 4: whole, 5: whole]))
    #expect(try !isReached([2: nil, 4: nil, 5: nil]))
  }
}
