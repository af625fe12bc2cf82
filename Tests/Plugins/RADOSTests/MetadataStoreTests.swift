#if RADOS
  import Borealis
  import BorealisConformance
  import BorealisRADOS
  import BorealisSystem
  import Testing

  @Suite struct RADOSMetadataStoreTests {
    private static let metadata = VolumeMetadata(
      volume: VolumeID(7), epoch: .zero, pageSize: 8192, extentPages: 1024, groupPages: 4096, policy: "single",
      allocationLimit: 1000)

    private static func code<T>(_ body: () throws -> T) -> MetadataStoreError.Code? {
      do { _ = try body() } catch { return (error as? MetadataStoreError)?.code }
      return nil
    }

    @Test(arguments: ["borealis", "coded"])
    func eachEpochGoesToOneOfThoseWhoWantIt(pool: String) async throws {
      try await blockingTest {
        let options = try TestCeph.options(pool: pool)
        let stores = try (0..<4).map { _ in try RADOSMetadataStore(options) }
        try stores[0].create(Self.metadata)
        let (given, failures) = (Guarded<[UInt32]>([]), Guarded<[MetadataStoreError.Code?]>([]))
        let threads = stores.map { store in
          WorkerThread {
            for epoch in UInt32(0)..<30 {
              let code = Self.code {
                let next = try store.advanceEpoch(from: VolumeEpoch(epoch))
                given.withLock { $0.append(next.value) }
              }
              if code != nil { failures.withLock { $0.append(code) } }
            }
          }
        }
        for thread in threads { thread.join() }
        try #require(given.withLock { $0.sorted() } == Array(1...30))
        try #require(failures.withLock { $0 } == Array(repeating: .conflict, count: 90))
      }
    }

    @Test(arguments: ["borealis", "coded"], MetadataStoreConformance.checks)
    func conforms(pool: String, check: MetadataStoreConformance.Check) async throws {
      try await blockingTest {
        let options = try TestCeph.options(pool: pool)
        try check.run { try RADOSMetadataStore(options) }
      }
    }

    @Test func aDamagedRecordIsNeitherReadNorReplaced() async throws {
      try await blockingTest {
        let options = try TestCeph.options()
        let store = try RADOSMetadataStore(options)
        try TestCeph.put("version 1\nepoch 3\ncrc32c 00000000\n", as: "volume.meta", options)
        try #require(
          Self.code { try store.load() } == .corrupt && Self.code { try store.create(Self.metadata) } == .corrupt)
      }
    }
  }
#endif
