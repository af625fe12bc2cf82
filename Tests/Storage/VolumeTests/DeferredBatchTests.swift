import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Batches that no caller waits for") struct DeferredBatchTests {
  private func commitLater(_ number: UInt8, on volume: TestVolume) throws -> LSN {
    var transaction = MiniTransaction(pageSize: 512)
    transaction.write(PageID(object: ObjectID(1), index: 0), at: 0, [number])
    defer { volume.absorb() }
    return try volume.writer.commit(transaction, isAwaited: false, timestamp: 1, now: volume.now, into: &volume.effects)
  }

  @Test func aStreamOfChangesIsSentEveryTwentyMilliseconds() throws {
    let volume = TestVolume()
    try #require(volume.quiesce())
    let before = volume.writer.statistics.batches
    var last = LSN.zero
    for number in UInt8(1)...200 {
      last = try commitLater(number, on: volume)
      volume.tick(milliseconds: 1)
      volume.settle()
    }
    #expect((9...11).contains(volume.writer.statistics.batches - before))
    volume.tick(milliseconds: 20)
    volume.settle()
    #expect(volume.writer.vdl == last)
  }

  @Test func aWaitSendsTheBatchAtOnce() throws {
    var options = TestVolume.Options()
    options.writer.holdsForWoken = false
    let volume = TestVolume(options)
    try #require(volume.quiesce())
    for number in UInt8(1)...5 {
      let earlier = try commitLater(2 * number, on: volume)
      _ = try volume.wait(for: earlier, waiter: WaiterID(UInt64(2 * number)))
      // This one is behind a batch in flight, and a second wait for that batch does not ask for it.
      let later = try commitLater(2 * number + 1, on: volume)
      _ = try volume.wait(for: earlier, waiter: WaiterID(UInt64(100 + number)))
      volume.settle()
      #expect(volume.writer.vdl == earlier)
      _ = try volume.wait(for: later, waiter: WaiterID(UInt64(2 * number + 1)))
      volume.settle()
      #expect(volume.writer.vdl == later)
    }
  }
}
