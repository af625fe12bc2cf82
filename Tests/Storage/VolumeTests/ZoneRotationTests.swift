import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Zones that take turns in receiving a batch late") struct ZoneRotationTests {
  private let volume: TestVolume

  init() {
    var options = TestVolume.Options()
    (options.writer.rotatesZones, options.writer.holdsForWoken) = (true, false)
    volume = TestVolume(options)
  }

  /// Delivers the messages of zone 2 after `far` microseconds, and those of the other zones after `near`.
  private func answer(near: UInt64 = 500, far: UInt64 = 500) {
    let distant = volume.inFlight.filter { zone(of: $0) == 2 }
    volume.inFlight = volume.inFlight.filter { zone(of: $0) != 2 }
    volume.now = volume.now.advanced(byNanoseconds: near * 1000)
    volume.settle()
    volume.inFlight = distant
    volume.now = volume.now.advanced(byNanoseconds: (far - near) * 1000)
    volume.settle()
  }
  private func zone(of message: Outgoing) -> UInt8? { message.to.node.map { volume.zone(of: $0).value } }
  /// Commits a change, and returns the zones that get messages.
  private func commit() throws -> Set<UInt8> {
    var transaction = MiniTransaction(pageSize: 512)
    transaction.write(page(1, 0), at: 0, [UInt8(truncatingIfNeeded: volume.writer.nextLSN.value)])
    _ = try volume.commit(transaction)
    return Set(volume.inFlight.compactMap(zone))
  }
  private var isDurable: Bool { volume.writer.vdl == volume.writer.lastRecord }

  @Test func eachZoneIsContactedTwiceForThreeBatches() throws {
    answer()
    var contacts = [0, 0, 0]
    for _ in 0..<30 {
      for zone in try commit() { contacts[Int(zone)] += 1 }
      answer()
      #expect(isDurable)
    }
    #expect(contacts == [20, 20, 20])
    volume.tick(milliseconds: 10)
    volume.settle()
    #expect(volume.heardSCL[0] == Array(repeating: volume.writer.vdl, count: 6))
    #expect(volume.complaints.isEmpty)
  }

  @Test func aBatchAfterAPauseGoesToAllZones() throws {
    answer()
    volume.tick(milliseconds: 10)
    volume.settle()
    #expect(try commit().count == 3)
  }

  @Test func aFailedZoneDelaysOnlyOneCommitUntilTheNextTick() throws {
    answer()
    let failed = try #require(try commit().min())
    volume.down = Set(volume.nodes.map(\.id).filter { volume.zone(of: $0).value == failed })
    answer()
    #expect(!isDurable)
    volume.tick()
    answer()
    #expect(isDurable)
    for _ in 0..<9 {
      _ = try commit()
      answer()
      #expect(isDurable)
    }
  }

  @Test func commitsNeverDependOnADistantZone() throws {
    for _ in 0..<12 {
      answer(far: 2000)
      #expect(try commit().isSuperset(of: [0, 1]))
    }
  }

  @Test func stallsThatTheThirdZoneWouldHideStopTheRotation() throws {
    answer()
    var late = 0
    for _ in 0..<1000 {
      let isWithheld = try commit().count < 3
      if isWithheld { late += 1 }
      answer(near: isWithheld ? 5000 : 500, far: isWithheld ? 5000 : 500)
    }
    #expect((3..<10).contains(late))
  }
}
