import Borealis
import BorealisTestSupport
import Foundation
import Synchronization
import Testing

/// Reads of a reader instance at a read point: from memory where that is right, and what was there then, always.
@Suite("Reads at a read point")
struct ReadPointTests {
  private static let pages: UInt64 = 4000

  private func write(_ volume: Volume, _ indices: some Sequence<UInt64>, _ byte: UInt8) throws {
    var last = LSN.zero
    for index in indices {
      var transaction = MiniTransaction(pageSize: volume.pageSize)
      transaction.write(page(index), at: 0, [UInt8](repeating: byte, count: volume.pageSize))
      last = try volume.commit(transaction)
    }
    try volume.waitUntilDurable(last)
  }
  private func discard(_ volume: Volume, _ indices: Range<UInt64>) throws {
    var transaction = MiniTransaction(pageSize: volume.pageSize)
    for index in indices { transaction.discard(page(index)) }
    try volume.waitUntilDurable(try volume.commit(transaction))
  }
  /// Reads pages at a read point; the first byte of each.
  private func scan(_ reader: VolumeReaderHost, _ point: LSN, _ indices: some Sequence<UInt64>) throws -> Set<UInt8> {
    var found: Set<UInt8> = []
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: reader.pageSize, alignment: 16)
    defer { buffer.deallocate() }
    for index in indices {
      try reader.read(page(index), at: point, into: buffer)
      guard buffer.allSatisfy({ $0 == buffer[0] }) else { throw VolumeError(.damaged, operation: "scan") }
      found.insert(buffer[0])
    }
    return found
  }

  /// Otherwise its read point would keep the nodes from folding for ten seconds, and then be reported as silent.
  @Test func aReaderThatIsClosedTellsItsWriter() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    let (leaving, staying) = (try VolumeReaderHost(of: volume), try VolumeReaderHost(of: volume))
    defer { staying.close() }
    let expired = Atomic(0)
    volume.onEvent { if case .readerExpired = $0 { expired.add(1, ordering: .relaxed) } }
    _ = leaving.openReadPoint()
    try write(volume, 0..<4, 1)
    #expect(volume.statistics.readers == 2)
    leaving.close()
    #expect(becomesTrue { volume.statistics.readers == 1 })
    #expect(expired.load(ordering: .relaxed) == 0)
  }

  @Test func whoShowsTheVolumeIsToldOfItsLossBeforeAReadFails() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try write(volume, 0..<4, 1)
    let reader = try VolumeReaderHost(of: volume)
    let told = Atomic(0)
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: reader.pageSize, alignment: 16)
    defer { buffer.deallocate() }
    reader.whenLost { told.add(1, ordering: .relaxed) }
    _ = try reader.read(page(1), into: buffer)
    #expect(told.load(ordering: .relaxed) == 0)
    let writerTold = Atomic(0)
    volume.whenLost { writerTold.add(1, ordering: .relaxed) }
    let next = try Volume.open(on: fleet)
    #expect(throws: VolumeError.self) { try write(volume, 0..<1, 2) }
    #expect(writerTold.load(ordering: .relaxed) > 0)
    reader.close()
    #expect(throws: VolumeError.self) { _ = try reader.read(page(3000), at: reader.appliedVDL, into: buffer) }
    #expect(told.load(ordering: .relaxed) > 0)
    next.close()
  }

  @Test func aScanIsReadAheadAndKept() async throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    try write(volume, 0..<Self.pages, 1)
    // As it was before: each page from storage, one after the other.
    let before = try VolumeReaderHost(of: volume)
    let clock = ContinuousClock()
    let old = before.openReadPoint()
    let single = try await clock.measure {
      for index in 0..<Self.pages { _ = try await before.read(page(index), at: old) }
    }
    before.close()

    let reader = try VolumeReaderHost(of: volume)
    defer { reader.close() }
    let point = reader.openReadPoint()
    var found: [Set<UInt8>] = []
    let first = try clock.measure { found.append(try scan(reader, point, 0..<Self.pages)) }
    let cold = reader.statistics
    let second = try clock.measure { found.append(try scan(reader, point, 0..<Self.pages)) }
    #expect(found == [[1], [1]])
    #expect(cold.pagesAhead > Self.pages / 2)
    #expect(reader.statistics.cacheMisses == cold.cacheMisses, "the second scan asked storage for nothing")
    print("\(Self.pages) pages at a read point: one by one \(single), first scan \(first), second \(second)")

    // What changes afterwards is as it was, and kept too; what does not change still comes from the head's cache.
    let changed = stride(from: UInt64(0), to: Self.pages, by: 20)
    try write(volume, changed, 2)
    #expect(reader.waitUntilApplied(volume.vdl))
    #expect(try scan(reader, point, 0..<Self.pages) == [1])
    let warm = reader.statistics
    #expect(warm.cacheMisses - cold.cacheMisses == UInt64(Array(changed).count))
    #expect(try scan(reader, point, 0..<Self.pages) == [1])
    #expect(reader.statistics.cacheMisses == warm.cacheMisses)
    // A newer one beside it.
    let newer = reader.openReadPoint()
    #expect(try scan(reader, newer, changed) == [2])
    #expect(try scan(reader, point, changed) == [1])
    // Discarded: absent at the head, and there at the read points.
    try discard(volume, 1..<10)
    #expect(reader.waitUntilApplied(volume.vdl))
    #expect(try scan(reader, newer, 1..<10) == [1])
    let last = reader.openReadPoint()
    #expect(try scan(reader, last, 1..<10) == [0])
    for point in [point, newer, last] { reader.closeReadPoint(point) }
    #expect(throws: VolumeError.self) { try scan(reader, LSN(volume.vdl.value + 1000), 0..<1) }
  }

  @Test func aViewFetchesOnlyTheOldVersionsOfChangedPagesInAnyOrder() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    for index in UInt8(0)..<96 { try write(volume, [UInt64(index)], index + 1) }
    let reader = try VolumeReaderHost(of: volume)
    defer { reader.close() }
    reader.trackChanges()
    let point = reader.openReadPoint()
    try write(volume, 0..<90, 200)
    #expect(reader.waitUntilApplied(volume.vdl))
    func fetched() -> UInt64 { reader.statistics.cacheMisses + reader.statistics.pagesAhead }
    let before = fetched()
    for index: UInt64 in [3, 0, 2, 1, 40, 70] { #expect(try scan(reader, point, [index]) == [UInt8(index + 1)]) }
    let afterSix = fetched()
    for index in UInt64(0)..<90 { #expect(try scan(reader, point, [index]) == [UInt8(index + 1)]) }
    // A reader that has lost its stream no longer knows which pages have changed.
    if reader.statistics.streamsLost == 0 { #expect([afterSix, fetched()] == [before + 90, before + 90]) }
    reader.closeReadPoint(point)
  }

  /// Pages of more than the cache holds: bounded, and right.
  @Test func aSmallCacheIsEnough() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    try write(volume, 0..<600, 1)
    let reader = try VolumeReaderHost(of: volume, cacheBytes: .mebibytes(1))
    defer { reader.close() }
    let point = reader.openReadPoint()
    try write(volume, 0..<600, 2)
    #expect(reader.waitUntilApplied(volume.vdl))
    for _ in 0..<3 { #expect(try scan(reader, point, 0..<600) == [1]) }
    #expect(try scan(reader, reader.appliedVDL, 0..<600) == [2])
    reader.closeReadPoint(point)
  }
}
