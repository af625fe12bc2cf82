import Borealis
import BorealisTestSupport
import Testing

@Suite("Compression of page images") struct CompressionTests {
  private static let pages = UInt64(0)..<500

  private static func image(_ index: UInt64, _ volume: Volume) -> [UInt8] {
    (0..<volume.pageSize).map { UInt8(truncatingIfNeeded: $0 % 100 + Int(index)) }
  }
  /// Writes the pages, and returns the bytes of their records.
  private func load(_ volume: Volume) throws -> UInt64 {
    let before = volume.statistics.recordBytes
    let lsn = try volume.write { for index in Self.pages { $0.write(page(index), at: 0, Self.image(index, volume)) } }
    try volume.waitUntilDurable(lsn)
    return volume.statistics.recordBytes - before
  }

  @Test func compressedPagesAreReadAfterARestartAndKeepTheirSpaceReserved() async throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    let size = UInt64(Self.pages.count * volume.pageSize)
    #expect(try load(volume) < size / 10)
    volume.close()
    fleet.stop()

    let again = try StorageFleet.files(at: directory.path)
    defer { again.stop() }
    let reopened = try Volume.open(on: again)
    defer { reopened.close() }
    for index in Self.pages { try #require(try reopened.bytes(page(index)) == Self.image(index, reopened)) }
    try await eventually("the nodes reserve the space") { again.access.reservedBytes() > size * 9 / 10 }
  }

  @Test(arguments: FormatLevel.first...FormatLevel.supported) func aVolumeWritesOnlyTheRecordsOfItsLevel(level: Int)
    throws
  {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    var access = fleet.access
    // A volume over a network gets its level from the machines, for which this transport stands.
    access = VolumeAccess(
      volume: access.volume, topology: access.topology, transport: FixedLevel(level, base: access.transport),
      metadataStore: access.metadataStore, limits: access.limits)
    let volume = try Volume.create(on: access, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    let isPlain = try load(volume) > UInt64(Self.pages.count * volume.pageSize)
    #expect(isPlain == (level == 1))

    var chance = DeterministicGenerator(seed: 1)
    let bytes = (0...volume.pageSize).map { _ in UInt8(chance.below(256)) }
    try volume.waitUntilDurable(volume.write { $0.write(page(0), at: 0, Array(bytes.dropLast())) })
    let before = volume.statistics.recordBytes
    try volume.waitUntilDurable(volume.write { $0.write(page(0), at: 0, Array(bytes.dropFirst())) })
    let isCopyDelta = volume.statistics.recordBytes - before < 200
    #expect(isCopyDelta == (level >= 4))
  }

  private final class FixedLevel: Transport {
    let base: any Transport
    let activeFormatLevel: Int?

    init(_ level: Int, base: any Transport) { (activeFormatLevel, self.base) = (level, base) }
    var statistics: TransportStatistics { base.statistics }
    func register(_ peer: PeerID, _ receiver: any MessageReceiver) { base.register(peer, receiver) }
    func unregister(_ peer: PeerID) { base.unregister(peer) }
    func send(_ bytes: [UInt8], to peer: PeerID) { base.send(bytes, to: peer) }
  }
}
