import BorealisCore
import Testing

@testable import BorealisVolume

@Suite struct AnnouncedReadTests {
  @Test func announcedPagesShareOneRoundTripAndAreCountedOnce() throws {
    var options = TestVolume.Options()
    options.writer.cacheBytes = 8 * 512
    let volume = TestVolume(options)
    #expect(volume.quiesce())
    for index in 0..<32 {
      var transaction = MiniTransaction(pageSize: 512)
      transaction.write(page(1, index), at: 0, [UInt8(index + 1)])
      _ = try volume.commit(transaction)
      #expect(volume.quiesce())
    }
    _ = volume.writer.expect(page(1, 4)..<page(1, 6), now: volume.now, into: &volume.effects)
    let announced = volume.effects.sends.count
    for index in 4..<6 {
      volume.writer.read(page(1, index), at: nil, id: ReadID(index), now: volume.now, into: &volume.effects)
    }
    #expect(announced == 2 && volume.effects.sends.count == 2)
    volume.absorb()
    volume.settle()
    #expect(try [4, 5].map { try volume.completed[$0]?.get().bytes.first } == [5, 6])
    let reads = volume.writer.cacheUse(now: volume.now).readIOs
    #expect(reads == 2)
  }
}
