#if RADOS
  import BorealisTestSupport
  import Borealis
  import BorealisRADOS
  import BorealisSystem
  import Testing

  /// Opens or creates the volume in a place, and closes it after `body`.
  func withVolume(
    _ options: RADOSOptions, policy: any ReplicationPolicy = .single, _ body: (Volume) throws -> Void
  ) throws {
    let fleet = try StorageFleet.rados(options, policy: policy)
    defer { fleet.stop() }
    var shape = VolumeOptions()
    shape.policy = policy
    let isNew = try fleet.metadataStore.load() == nil
    let volume = try isNew ? Volume.create(on: fleet, options: shape) : Volume.open(on: fleet, options: shape)
    defer { volume.close() }
    try body(volume)
  }

  extension Volume {
    private static let page = PageID(object: ObjectID(1), index: 0)

    func put(_ byte: UInt8) throws { try waitUntilDurable(try write { $0.write(Self.page, at: 0, [byte]) }) }
    /// Writes other pages, and waits until they are durable.
    func load(mebibytes: UInt64) throws {
      // The log compresses pages, so only random ones take their full size.
      var generator = DeterministicGenerator(seed: 1)
      let image = (0..<metadata.pageSize).map { _ in UInt8.random(in: 0...255, using: &generator) }
      for index in 1...mebibytes << 20 / UInt64(image.count) {
        let last = try write { $0.write(PageID(object: ObjectID(2), index: index), at: 0, image) }
        if index % 128 == 0 { try waitUntilDurable(last) }
      }
    }
    func get() throws -> UInt8 {
      var image = [UInt8](repeating: 0, count: metadata.pageSize)
      try image.withUnsafeMutableBytes { _ = try read(Self.page, into: $0) }
      return image[0]
    }
  }

  @Suite struct RADOSVolumeTests {
    private static let zones = ["zone-a", "zone-b", "zone-c"]

    @Test func aSecondUserIsRefusedUntilTheFirstHasStopped() async throws {
      try await blockingTest {
        let options = try TestCeph.options(pool: "coded")
        try withVolume(options) { volume in
          try volume.put(1)
          let refusal = failure { try StorageFleet.rados(options) }
          try #require(refusal?.code == .locked && refusal?.detail.contains("process \(getpid()) on") == true)
          try #require(failure { try options.removeVolume() }?.code == .locked)
          try volume.put(2)
        }
        try withVolume(options) { try #require(try $0.get() == 2) }
        try options.removeVolume()
        try #require(try !TestCeph.run("rados -p coded --all ls").contains(options.name))
      }
    }

    @Test(arguments: [false, true]) func aPoolThatAcknowledgesWithoutRedundancyIsRefused(isCoded: Bool) async throws {
      try await blockingTest {
        let (pool, needed) = isCoded ? ("thin-coded", 2) : ("thin", 1)
        let options = try TestCeph.options(pool: pool)
        let refusal = try #require(failure { try StorageFleet.rados(options) })
        try #require(refusal.hint.contains("ceph osd pool set \(pool) min_size \(needed + 1)"))
      }
    }

    @Test func ofThoseWhoStartAtOnceOneGetsTheVolume() async throws {
      try await blockingTest {
        let options = try TestCeph.options(zonePools: Self.zones)
        let results = Guarded<[Result<StorageFleet, any Error>]>([])
        let threads = (0..<4).map { _ in
          WorkerThread {
            let result = Result { try StorageFleet.rados(options, policy: .majority) }
            results.withLock { $0.append(result) }
          }
        }
        for thread in threads { thread.join() }
        let all = results.withLock { $0 }
        for result in all { try? result.get().stop() }
        try #require(all.count { result in failure { try result.get() }?.code == .locked } == 3)
        try #require(all.count { (try? $0.get()) != nil } == 1)
      }
    }

    @Test func aClusterThatIsShutOutIsFencedAndDoesNotWait() async throws {
      var options = try TestCeph.options()
      options.patience = .seconds(1)
      let configuration = ClusterConfiguration("orders") { Storage(.rados(options), replication: .single) }
      let first = try await Cluster.start(configuration)
      try await first.writer.execute("create table t (id integer primary key)")
      try await first.writer.execute("insert into t values (1)")
      try await blockingTest { [options] in try TestCeph.shutOutHolder(of: "volume.lock", options) }
      try await Cluster.with(configuration) { second in
        await #expect(throws: (any Error).self) { try await first.writer.execute("insert into t values (2)") }
        try await second.writer.execute("insert into t values (3)")
        var rows = 0
        for try await _ in second.writer.query("select id from t where id in (1, 3)") { rows += 1 }
        for try await _ in second.writer.query("select id from t where id = 2") { rows += 10 }
        #expect(rows == 2)
      }
      try await blockingTest {
        try blockUntil("the first cluster knows") {
          first.recentEvents.contains { if case .volumeTaken = $0.kind { true } else { false } }
        }
      }
      await first.stop()
    }

    @Test func eachZoneHasItsNodeInItsPoolAndTheVolumeRemembersThem() async throws {
      try await blockingTest {
        var options = try TestCeph.options(zonePools: Self.zones)
        try withVolume(options, policy: .majority) { try $0.put(5) }
        for (node, pool) in Self.zones.enumerated() {
          let names = try TestCeph.run("rados -p \(pool) -N \(options.name) ls").matches(of: /node-(\d)/).map(\.1)
          try #require(Set(names) == ["\(node)"])
        }
        options.zonePools.reverse()
        try #require(failure { try StorageFleet.rados(options, policy: .majority) }?.detail.contains("not in") == true)
        options.zonePools = []
        try #require(failure { try StorageFleet.rados(options) }?.detail.contains("'majority', not 'single'") == true)
        try withVolume(options, policy: .majority) { try #require(try $0.get() == 5) }
      }
    }

    @Test func whatCannotWorkIsRefusedWithTheReasonAndLeavesNothing() async throws {
      try await blockingTest {
        let cases: [(String, [String], any ReplicationPolicy, String)] = [
          ("borealis", [], .aurora, "18 copies"), ("borealis", [], .majority, "9 copies"),
          ("coded", [], .aurora, "18 chunks"), ("zone-a", [], .majority, "the same disks"),
          ("borealis", ["zone-a", "zone-b", "borealis"], .majority, "9 copies"),
          ("borealis", ["zone-a", "zone-b"], .majority, "has 3 zones"),
          ("borealis", ["zone-a", "zone-b", "zone-a"], .majority, "has 3 zones"),
          ("borealis", ["zone-a", "zone-b", "none"], .majority, "pool 'none' does not exist"),
          ("none", [], .single, "pool 'none' does not exist"), ("two words", [], .single, "is not a valid pool"),
        ]
        for (pool, zones, policy, reason) in cases {
          var options = try TestCeph.options(pool: pool, zonePools: zones)
          options.name = "refused"
          let refusal = failure { try StorageFleet.rados(options, policy: policy) }
          try #require(refusal?.code == .cannotOpen && "\(refusal!)".contains(reason), "\(String(describing: refusal))")
        }
        try #require(try !TestCeph.run("rados -p borealis --all ls").contains("refused"))
        var options = try TestCeph.options()
        options.user = "stranger"
        try #require(failure { try StorageFleet.rados(options) }?.detail.contains("client.stranger") == true)
        options.configurationFile = try TestCeph.directory() + "/missing.conf"
        try #require(failure { try StorageFleet.rados(options) }?.detail.contains("missing.conf") == true)
      }
    }

    @Test func addressesAreReadAndWritten() throws {
      #expect(try RADOSOptions(address: "rados:fast") == RADOSOptions(pool: "fast"))
      #expect(try RADOSOptions(address: "rados:fast/orders").address == "rados:fast/orders")
      for wrong in ["fast", "rados:", "rados://fast", "rados:fast/", "rados:a/b/c", "rados:fa st", "s3:fast"] {
        #expect(failure { try RADOSOptions(address: wrong) }?.code == .cannotOpen, "\(wrong)")
      }
    }
  }
#endif
