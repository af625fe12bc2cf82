import Borealis
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisVolumeHost

/// A page that no storage node can rebuild, in a volume without a backup.
@Suite struct RewrittenPageTests {
  private static let logLimit: Int = 4 << 20

  private static func page(_ index: Int) -> PageID { PageID(object: ObjectID(1), index: UInt64(index)) }
  private static func randomPage() -> [UInt8] {
    (0..<1024).flatMap { _ in withUnsafeBytes(of: UInt64.random(in: 0 ... .max)) { Array($0) } }
  }

  @Test func theWriterLogsItAgainSoThatTheLogsAreFreed() async throws {
    let notices = Guarded<Set<VolumeNotice>>([])
    let (fleet, access, volume) = try await onThread(throwing: { () throws -> (StorageFleet, VolumeAccess, Volume) in
      let fleet = try StorageFleet(
        volume: VolumeID(1), topology: StorageFleet.topology(for: AuroraPolicy(), spares: 0),
        metadataStore: InMemoryMetadataStore(),
        configuration: StorageNodeConfiguration(chunkSize: 256 << 10, logLimit: UInt64(Self.logLimit))
      ) { _ in InMemoryStorageBackend() }
      var access = fleet.access
      access.onNotice = { notice in notices.withLock { _ = $0.insert(notice) } }
      return (fleet, access, try Volume.create(on: access, options: VolumeOptions(policy: .aurora)))
    })
    let old: [UInt8] = Self.randomPage().dropLast(2) + [1, 2]
    let new: [UInt8] = [0] + old.dropLast()
    try await onThread(throwing: { () throws in
      _ = try volume.write { $0.write(Self.page(0), at: 0, old) }
      let isCached = volume.driver.withWriter { $0.flipCachedBit(8 * old.count - 1, of: Self.page(0), isHidden: true) }
      try #require(isCached)
      _ = try volume.write { $0.write(Self.page(0), at: 0, new) }
      // These commits complete only if the nodes coalesce the record that does not apply.
      for number in 0..<2 * Self.logLimit / old.count {
        try volume.waitUntilDurable(try volume.write { $0.write(Self.page(1 + number % 50), at: 0, Self.randomPage()) })
      }
      volume.close()
    })
    let reopened = try await onThread(throwing: { () throws in try Volume.open(on: access) })
    #expect(try await reopened.read(Self.page(0)).bytes == new)
    #expect(notices.withLock { $0 } == [.pageRewritten])
    #expect(fleet.topology.allSatisfy { fleet.host($0.node)?.statistics.damageFound == 0 })
    reopened.close()
    await onThread { fleet.stop() }
  }
}
