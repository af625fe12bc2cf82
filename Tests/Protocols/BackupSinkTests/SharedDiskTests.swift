import Testing

@testable import BorealisDirectoryBackupSink

@Suite struct SharedDiskTests {
  @Test(arguments: [1, 3, 8, 12, 16, 100, 4000] as [UInt64])
  func oldBackupsGiveWayAfterTheCachesAndBeforeTablesStopGrowing(gibibytes: UInt64) {
    let total: UInt64 = gibibytes << 30
    let reserve: UInt64 = SharedDisk.reserve(total: total, least: min(2 << 30, total / 4), claimed: 0)
    // These are the default reserves of `GrowthLimit` and of `LocalCacheBudget`.
    let server: UInt64 = min(1 << 30, total / 16) + total / 16 + (48 << 20)
    let caches: UInt64 = total / 5 + (512 << 20)
    #expect(server < reserve && reserve < caches)
  }
  @Test func theClaimsOfStorageNodesCountUpToHalfOfTheDisk() {
    #expect([0, 100, 9000].map { SharedDisk.reserve(total: 1600, least: 400, claimed: $0) } == [400, 500, 1200])
  }
}
