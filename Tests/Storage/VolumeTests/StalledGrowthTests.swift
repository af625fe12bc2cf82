import BorealisCore
import BorealisReplicationPolicy
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite struct StalledGrowthTests {
  @Test func growthResumesWhenNodesAreAdded() {
    let nodes = (UInt32(1)...6).map { NodePlacement(node: NodeID($0), zone: ZoneID(UInt8($0 % 3))) }
    var options = DurabilityTests.tiny(groups: 1)
    options.writer.groupPages = 128
    options.writer.topology = []
    let volume = TestVolume(options)
    func fill() {
      for extent in UInt64(0)..<20 {
        _ = try? volume.commit(DurabilityTests.write(page(1, extent * 8), 1))
        volume.tick(milliseconds: 50)
        volume.settle()
      }
    }
    fill()
    let isStalled = volume.writer.growth.isStalled
    #expect(isStalled)

    volume.writer.setTopology(nodes, now: volume.now)
    fill()
    #expect(volume.events.contains(.grown(ProtectionGroupID(1))))
  }
}
