import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

struct NodeTroubleTests {
  private func troubles(_ volume: TestVolume) -> [VolumeEvent] {
    volume.events.filter { event in
      switch event {
      case .nodeTrouble, .nodeTroubleEnded: true
      default: false
      }
    }
  }

  @Test("a full disk is one event, whatever it refuses, and its end is another")
  func toldOnce() throws {
    let volume = WriterRepairTests.volume()
    WriterRepairTests.pass(volume, seconds: 1)
    let configuration = volume.writer.configurations[0]
    let node = configuration.members[2].node
    let envelope = MessageHeader(
      volume: TestVolume.volume, sender: .node(node), volumeEpoch: volume.writer.epoch, group: configuration.group,
      membershipEpoch: configuration.epoch)
    for _ in 0..<50 {
      volume.receive(Message.reject(request: 0, reason: .diskFull, configuration: nil).encoded(envelope))
      WriterRepairTests.pass(volume, seconds: 0.1)
    }
    #expect(troubles(volume) == [.nodeTrouble(node, .diskFull)])
    // Being silent is no sign of health; taking records is.
    WriterRepairTests.pass(volume, seconds: 8)
    #expect(troubles(volume).count == 1)
    _ = try WriterRepairTests.write(volume)
    WriterRepairTests.pass(volume, seconds: 8)
    #expect(troubles(volume) == [.nodeTrouble(node, .diskFull), .nodeTroubleEnded(node)])
  }
}
