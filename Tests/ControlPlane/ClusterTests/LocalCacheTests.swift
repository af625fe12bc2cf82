import Borealis
import BorealisDiskSpace
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisCluster

/// The place and the space of the local caches; Tests/EndToEnd/Damage/local_cache.py covers the servers.
@Suite struct LocalCacheTests {
  private func caches(of cluster: Cluster) async -> Int {
    await cluster.readMeters()
    return await cluster.status().instances.count { $0.load?.localCache != nil }
  }

  @Test(arguments: [
    ("/srv/a", true), ("/tmp/a", false), ("/tmp/disk/a", true), ("/tmp2", true), ("/a b/c", false), ("/s3", false),
  ])
  func onlyALocalDiskHoldsACache(path: String, isLocal: Bool) {
    let types: [(point: String, type: String)] = [
      ("/", "ext4"), ("/tmp/disk", "xfs"), ("/tmp", "tmpfs"), (#"/a\040b"#, "nfs4"), ("/s3", "xfs"),
      ("/s3", "fuse.s3fs"),
    ]
    let mounts: String = types.map { "1 1 8:1 / \($0.point) rw shared:1 - \($0.type) source rw\n" }.joined()
    #expect(LocalDisk.holds(path, mounts: mounts) == isLocal)
  }

  @Test func aSmallCacheGrowsAtTheExpenseOfTheLargest() {
    let others: [[UInt64]] = [[], [10], [110], [10, 100], [200, 200]]
    #expect(others.map { LocalCacheSpace.share(of: 120, beside: $0) } == [120, 110, 60, 55, 40])
  }

  #if os(Linux)
    @Test func claimsAreSeenUntilTheyEnd() throws {
      try withTemporaryDirectory { directory in
        let claims: SpaceClaims = SpaceClaims(file: directory + "/claims")
        var held: [SpaceClaims.Claim] = (0..<3).map { _ in SpaceClaims.Claim(in: claims) }
        #expect(claims.amounts == [])
        for (claim, bytes) in zip(held, [5 << 20, 7 << 20, 1 << 40] as [UInt64]) { claim.set(bytes) }
        #expect(claims.amounts.sorted() == [5 << 20, 7 << 20, 1 << 40])
        held[0].set(2 << 20)
        held[1].set(0)
        held.removeLast()
        withExtendedLifetime(held) { #expect(claims.amounts == [2 << 20]) }
      }
    }
    @Test func theClaimsOfADiskAreSeenFromAllItsDirectories() throws {
      let directory: TemporaryDirectory = try TemporaryDirectory()
      let claim: SpaceClaims.Claim = SpaceClaims.Claim(in: SpaceClaims(ofDiskWith: try directory.make("a/b")))
      claim.set(13 << 20)
      let amounts: [UInt64] = SpaceClaims(ofDiskWith: try directory.make("c")).amounts
      withExtendedLifetime(claim) { #expect(amounts.contains(13 << 20)) }
    }
  #endif

  @Test(arguments: [false, true])
  func sqliteHasCachesOnlyOnRequest(isRequested: Bool) async throws {
    let directory: TemporaryDirectory = try TemporaryDirectory()
    var configuration: ClusterConfiguration = ClusterConfiguration("shop") { Readers(1) }
    configuration.localCache.directory = isRequested ? directory.path : nil
    let cluster: Cluster = try await Cluster.start(configuration)
    #expect(await caches(of: cluster) == (isRequested ? 2 : 0))
    try await cluster.failover()
    try await eventually("both have their caches again") { await caches(of: cluster) == (isRequested ? 2 : 0) }
    #expect(Files.names(in: directory.path) == [])
    await cluster.stop()
  }

  @Test(arguments: [(nil, 64), ("/nonexistent", 64), ("/tmp", 1)] as [(String?, UInt64)])
  func optionsThatCannotWorkAreRefused(directory: String?, mebibytes: UInt64) async {
    var configuration: ClusterConfiguration = ClusterConfiguration("shop")
    (configuration.localCache.directory, configuration.localCache.size) = (directory, .mebibytes(mebibytes))
    let error: ClusterError? = await #expect(throws: ClusterError.self) { try await Cluster.start(configuration) }
    #expect(error.map { "\($0)" }?.contains("local cache") == true)
  }
}
