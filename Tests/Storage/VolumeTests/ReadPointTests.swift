import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Read points of the writer")
struct ReadPointTests {
  /// A volume that gives read points up after 16 KiB of records.
  private func small() -> TestVolume {
    var options = TestVolume.Options()
    options.writer.readPointBytesMax = 16 << 10
    return TestVolume(options)
  }
  /// Writes 32 KiB of records, durable, with ticks in between.
  private func fill(_ volume: TestVolume) throws {
    for i in 0..<64 {
      _ = try volume.commit(DurabilityTests.write(page(1, UInt64(i % 8)), UInt8(i + 1), count: 512))
      #expect(volume.quiesce())
      volume.tick()
    }
  }

  @Test("One that too much was written after is given up, so that the logs can be folded; reads there are refused")
  func expires() throws {
    let volume = small()
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
    let old = volume.writer.openReadPoint()
    try fill(volume)
    #expect(volume.writer.minReadPoint > old)
    #expect(volume.events.contains { if case .readPointsExpired = $0 { true } else { false } })
    volume.writer.read(page(1, 0), at: old, id: 1, now: volume.now, into: &volume.effects)
    volume.absorb()
    volume.settle()
    let error = #expect(throws: VolumeError.self) { try volume.completed[1]?.get() }
    #expect(error?.code == .readPointTooOld)
    // Closed by its owner all the same; a new one is as good as ever.
    volume.writer.closeReadPoint(old)
    let new = volume.writer.openReadPoint()
    volume.tick()
    #expect(volume.writer.minReadPoint == new)
    #expect(volume.complaints == [])
  }

  /// Each takes a sector and its place in the index: far more than its own bytes.
  @Test("Small commits fill the logs, too")
  func smallCommits() throws {
    let volume = small()
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
    let old = volume.writer.openReadPoint()
    for i in 0..<32 {
      _ = try volume.commit(DurabilityTests.write(page(1, 1), UInt8(i + 1), count: 1))
      #expect(volume.quiesce())
      volume.tick()
    }
    #expect(volume.writer.statistics.recordBytes < 8 << 10)
    #expect(volume.writer.minReadPoint > old)
  }

  @Test("A reader that keeps one for too long has to attach anew")
  func readersExpire() throws {
    let volume = small()
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
    let reader = TestReader(volume)
    reader.settle()
    let old = reader.reader.openReadPoint()
    for _ in 0..<2 {
      try fill(volume)
      reader.settle()
      reader.tick()
      reader.settle()
    }
    #expect(volume.writer.minReadPoint > old)
    #expect(volume.events.contains(.readerExpired(reader.peer)))
    #expect(reader.isAttached && reader.reader.statistics.attaches > 1)
    // It is forgotten, so that later ones do not expire with it.
    #expect(reader.reader.lowestReadPoint > old)
    #expect(volume.complaints == [])
  }

  @Test("A read at an LSN that nobody had opened asks for a copy that is complete beyond it")
  func tailOfAnUnopenedPoint() throws {
    let volume = TestVolume()
    let first = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
    #expect(volume.writer.openReadPoint() == first)
    let between = try volume.commit(DurabilityTests.write(page(1, 1), 2))
    #expect(volume.quiesce())
    _ = try volume.commit(DurabilityTests.write(page(1, 1), 3))
    #expect(volume.quiesce())
    volume.writer.read(page(1, 1), at: between, id: 1, now: volume.now, into: &volume.effects)
    let asked = volume.effects.sends.compactMap { send -> LSN? in
      guard case .readPage(_, _, _, let required)? = try? Message.decode(send.bytes).1 else { return nil }
      return required
    }
    #expect(!asked.isEmpty && asked.allSatisfy { $0 >= between })
    volume.absorb()
  }
}
