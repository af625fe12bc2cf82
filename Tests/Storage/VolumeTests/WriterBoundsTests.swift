import BorealisCore
import BorealisReplicationPolicy
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Bounds of the writer")
struct WriterBoundsTests {
  @Test("A mini-transaction with more records in a group than a node can name to the next writer is refused")
  func records() throws {
    let volume = TestVolume()
    var mtr = MiniTransaction(pageSize: 512)
    for i in 0...VolumeLimits().recordsPerGroup { mtr.write(page(1, 0), at: i % 512, [UInt8(truncatingIfNeeded: i)]) }
    let error = #expect(throws: VolumeError.self) { try volume.commit(mtr) }
    #expect(error?.code == .tooLarge)
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
  }

  @Test("A mirrored mini-transaction has the same limit on the records in one group")
  func mirroredRecords() throws {
    let volume = TestVolume()
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    #expect(volume.quiesce())
    let (next, target) = (volume.writer.nextLSN, page(1, 0))
    var transaction = MirroredTransaction()
    for i in 0...UInt64(VolumeLimits().recordsPerGroup) {
      transaction.records.append(.init(lsn: next.advanced(by: i), page: target, kind: .discard, payload: 0..<0))
    }
    let isLargeIssued = try volume.writer.mirror(transaction, now: volume.now, into: &volume.effects)
    #expect(!isLargeIssued)
    #expect(volume.writer.nextLSN == next)
    transaction.records = [transaction.records[0]]
    let isSmallIssued = try volume.writer.mirror(transaction, now: volume.now, into: &volume.effects)
    #expect(isSmallIssued)
  }

  @Test("The last page can be written and found again; beyond it nothing is accepted")
  func lastPage() throws {
    var options = TestVolume.Options()
    options.writer.firstExtentPages = 8
    let volume = TestVolume(options)
    let error = #expect(throws: VolumeError.self) { try volume.commit(DurabilityTests.write(page(1, UInt64.max), 1)) }
    #expect(error?.code == .invalidArgument)
    _ = try volume.commit(DurabilityTests.write(page(1, VolumeCatalog.lastPage), 7))
    #expect(volume.quiesce())
    // A reader reads the catalog as an opener does.
    let reader = TestReader(volume)
    reader.settle()
    #expect(reader.isAttached)
    reader.reader.read(page(1, VolumeCatalog.lastPage), at: nil, id: 1, now: volume.now, into: &reader.effects)
    reader.absorb()
    reader.settle()
    #expect(try reader.completed[1]?.get().bytes[0] == 7)
  }

  @Test("A discarded object may be written again, in a group whose last record is older than the discard")
  func anotherGroup() throws {
    // Room for one extent in group 0, for two in group 1.
    let volume = TestVolume(DurabilityTests.tiny(groups: 2))
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 1))
    _ = try volume.commit(DurabilityTests.write(page(2, 0), 1))
    #expect(volume.quiesce())
    #expect(volume.writer.catalog.group(of: page(1, 0)) == ProtectionGroupID(0))
    while try volume.writer.discardExtent(of: ObjectID(1), timestamp: 0, now: volume.now, into: &volume.effects) != nil
    {
      volume.absorb()
    }
    #expect(volume.quiesce())
    volume.tick()
    _ = try volume.commit(DurabilityTests.write(page(3, 0), 1))
    _ = try volume.commit(DurabilityTests.write(page(1, 0), 2))
    #expect(volume.writer.catalog.group(of: page(1, 0)) == ProtectionGroupID(1))
    #expect(volume.quiesce())
    #expect(volume.complaints == [])
  }

  @Test("Who attaches during a transaction that is larger than what it keeps shows what was there before")
  func attachingDuringALargeTransaction() throws {
    var options = TestVolume.Options()
    options.writer.bytesInFlightMax = 4096
    let volume = TestVolume(options)
    #expect(volume.quiesce())
    volume.down = Set(volume.nodes.map(\.id))
    var mtr = MiniTransaction(pageSize: 512)
    for i in 0..<32 { mtr.write(page(1, UInt64(i)), at: 0, [UInt8](repeating: 1, count: 512)) }
    _ = try volume.commit(mtr)
    volume.settle()
    // Its storage answers.
    volume.down = []
    volume.inFlight.removeAll()
    let reader = TestReader(volume)
    reader.settle()
    #expect(reader.isAttached && reader.reader.statistics.bufferedBytes == 0)
    #expect(reader.reader.appliedVDL == volume.writer.vdl)
    #expect(volume.quiesce())
    // What it has missed is a hole in its stream.
    for _ in 0..<3 {
      reader.settle()
      volume.tick(milliseconds: 150)
      reader.tick()
    }
    reader.settle()
    #expect(reader.isAttached && reader.reader.appliedVDL == volume.writer.vdl)
  }

  @Test("A new group is placed on nodes that are up")
  func growthAvoidsDeadNodes() throws {
    var options = DurabilityTests.tiny(groups: 1)
    options.spares = 3
    options.writer.groupPages = 128
    options.writer.topology = (1...9).map { NodePlacement(node: NodeID(UInt32($0)), zone: ZoneID(UInt8($0 % 3))) }
    var repair = RepairPlanner.Settings()
    repair.checkEvery = 1 << 50
    options.writer.repair = repair
    let volume = TestVolume(options)
    let dead: Set = [NodeID(1), NodeID(2)]
    volume.down = dead
    var written: UInt64 = 0
    for _ in 0..<400 where volume.writer.configurations.count == 1 {
      // Old enough for silence to count; the others answer, be it only that they are spares.
      volume.tick(milliseconds: 100)
      for node in volume.nodes.map(\.id) where !dead.contains(node) {
        volume.writer.repair?.nodes.noteMessage(node, now: volume.now)
      }
      volume.settle()
      guard volume.now.nanoseconds > 15_000_000_000 else { continue }
      if (try? volume.commit(DurabilityTests.write(page(1, written * 8), 1))) != nil { written += 1 }
      volume.settle()
    }
    let group = try #require(volume.writer.configurations.dropFirst().first)
    #expect(dead.allSatisfy { group.index(of: $0) == nil })
  }

  @Test(
    "A new group is not placed on nodes that were never heard of: right after an opening, or where a member is down",
    arguments: [false, true])
  func growthAvoidsUnknownNodes(isMemberDown: Bool) throws {
    var options = DurabilityTests.tiny(groups: 1)
    options.spares = 3
    options.writer.groupPages = 128
    options.writer.topology = (1...9).map { NodePlacement(node: NodeID(UInt32($0)), zone: ZoneID(UInt8($0 % 3))) }
    options.writer.repair = RepairPlanner.Settings()
    let volume = TestVolume(options)
    let members = Set(volume.writer.configurations[0].members.map(\.node))
    // They were replaced long ago, which this writer does not know.
    volume.down = Set(options.writer.topology.map(\.node)).subtracting(members)
    if isMemberDown {
      volume.down.insert(try #require(members.min()))
      for _ in 0..<150 {
        volume.tick(milliseconds: 100)
        for node in members.subtracting(volume.down) { volume.writer.repair?.nodes.noteMessage(node, now: volume.now) }
        volume.settle()
      }
    }
    for index in 0..<400 as Range<UInt64> where volume.writer.configurations.count == 1 {
      _ = try? volume.commit(DurabilityTests.write(page(1, index * 8), 1))
      volume.settle()
    }
    let group = try #require(volume.writer.configurations.dropFirst().first)
    #expect(Set(group.members.map(\.node)) == members)
  }
}
