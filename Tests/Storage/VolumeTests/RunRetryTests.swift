import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite struct RunRetryTests {
  @Test func aRunThatASegmentCannotServeYetIsRepeatedOnceInAnotherZone() {
    let volume = TestVolume()
    let (groups, request) = (volume.writer.groups, volume.writer.pages.segments.nextRequest)
    var effects = VolumeEffects()
    _ = volume.writer.pages.segments.beginRun(
      page(1, 0), count: 4, group: ProtectionGroupID(0), at: .zero, requiredSCL: .zero, now: volume.now, groups: groups,
      into: &effects.sends)
    let rejection = Message.reject(request: request, reason: .notComplete, configuration: nil)
    let hasEnded = (0..<2).map { _ in
      volume.writer.pages.receive(rejection, from: NodeID(1), groups: groups, now: volume.now, into: &effects) != nil
    }
    #expect(hasEnded == [false, true])
    #expect(effects.sends.count == 2)
    #expect(Set(effects.sends.compactMap(\.to.node).map(volume.zone)).count == 2)
  }
}
