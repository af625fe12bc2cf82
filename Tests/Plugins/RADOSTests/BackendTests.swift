#if RADOS
  import Borealis
  import BorealisRADOS
  import BorealisSystem
  import Testing

  /// What the conformance suite cannot know of: the borders of objects, the cache, and a holder that is shut out.
  @Suite struct RADOSBackendTests {
    private static let objectBytes = 4 << 20

    /// A change near the borders of the first objects.
    private static func change(_ generator: inout DeterministicGenerator) -> StorageOperation {
      func position() -> UInt64 {
        let offset = [0, 1, -1, generator.index(200_000) - 100_000][generator.index(4)]
        return UInt64(max(0, generator.index(4) * objectBytes + offset))
      }
      switch generator.index(8) {
      case 0: return .truncate(.pages, to: position())
      case 1: return .reserve(.pages, upTo: position())
      case 2:
        let (one, other) = (position(), position())
        return .release(.pages, from: min(one, other), length: max(one, other) - min(one, other))
      default:
        let byte = UInt8(1 + generator.index(255))
        return .write(.pages, at: position(), [UInt8](repeating: byte, count: 1 + generator.index(150_000)))
      }
    }
    private static func contents(_ backend: any StorageBackend) throws -> [UInt8] {
      try backend.bytes(.pages, count: 4 * objectBytes)
    }
    private static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool { memcmp(one, other, one.count) == 0 }

    @Test(arguments: ["borealis", "coded"], [UInt64(128), 65_536])
    func changesAtTheBordersOfObjectsAgreeWithMemory(pool: String, cacheKibibytes: UInt64) async throws {
      try await blockingTest {
        var options = try TestCeph.options(pool: pool)
        options.cacheBytes = .kibibytes(cacheKibibytes)
        var (generator, backend) = (
          DeterministicGenerator(seed: cacheKibibytes), try RADOSStorageBackend.open(NodeID(0), in: options)
        )
        defer { backend.close() }
        let model = InMemoryStorageBackend()
        for step in 1...300 {
          let change = Self.change(&generator)
          try backend.perform(change)
          try model.perform(change)
          if step % 50 == 0 {
            backend.close()
            backend = try RADOSStorageBackend.open(NodeID(0), in: options)
          }
          try #require(try backend.size(of: .pages) == model.size(of: .pages), "step \(step)")
          guard step % 10 == 0 else { continue }
          try #require(Self.areEqual(try Self.contents(backend), try Self.contents(model)), "step \(step)")
        }
      }
    }

    /// A scan has blocks fetched before it asks for them, also at the end of an object and around an unsent write.
    @Test func aScanReadsAheadAndGivesWhatWasWritten() async throws {
      try await blockingTest {
        let options = try TestCeph.options()
        var expected = (0..<1200).flatMap { [UInt8](repeating: UInt8(1 + $0 % 251), count: 5000) }
        let first = try RADOSStorageBackend.open(NodeID(0), in: options)
        try first.perform(.write(.pages, at: 0, expected))
        first.close()
        let backend = try RADOSStorageBackend.open(NodeID(0), in: options)
        defer { backend.close() }
        try backend.perform(.write(.pages, at: 3_000_000, [0]))
        expected[3_000_000] = 0
        var fetches = 0
        for offset in stride(from: 0, to: expected.count, by: 8000) {
          var part = [UInt8](repeating: 0, count: 8000)
          if !part.withUnsafeMutableBytes({ backend.readIfReady(.pages, at: UInt64(offset), into: $0) }) {
            fetches += 1
            part = try backend.bytes(.pages, at: UInt64(offset), count: 8000)
          }
          try #require(Self.areEqual(part, Array(expected[offset..<offset + 8000])), "at \(offset)")
        }
        try #require((2...20).contains(fetches), "\(fetches) fetches for 92 blocks")
      }
    }

    /// A read that fetches a block must not bring back what a write beside it has replaced.
    @Test func readsBesideWritesNeverGoBack() async throws {
      try await blockingTest {
        var options = try TestCeph.options()
        options.cacheBytes = .kibibytes(128)
        let backend = try RADOSStorageBackend.open(NodeID(0), in: options)
        defer { backend.close() }
        try backend.reserve(.pages, upTo: .mebibytes(1))
        let (written, stale) = (Guarded([UInt8](repeating: 0, count: 8)), Guarded(0))
        let readers = (0..<3).map { reader in
          WorkerThread {
            var generator = DeterministicGenerator(seed: UInt64(reader))
            while case let floor = written.withLock({ $0 }), floor[7] < 100 {
              let block = generator.index(8)
              let found = try? backend.bytes(.pages, at: UInt64(block) << 16, count: 100)
              if found?[0] ?? 0 < floor[block] || found == nil { stale.withLock { $0 += 1 } }
            }
          }
        }
        defer {
          written.withLock { $0[7] = 100 }
          for reader in readers { reader.join() }
        }
        for value in UInt8(1)...100 {
          for block in 0..<8 {
            try backend.perform(.write(.pages, at: UInt64(block) << 16, [value]))
            written.withLock { $0[block] = value }
            if block % 3 == 0 { try backend.sync(.pages) }
          }
        }
        try #require(stale.withLock { $0 } == 0)
      }
    }

    /// Each round ends a holder between two of its calls of Ceph, wherever that happens to be.
    @Test(arguments: ["borealis", "coded"])
    func aHolderThatIsShutOutLeavesWhatItHadSynced(pool: String) async throws {
      try await blockingTest {
        var options = try TestCeph.options(pool: pool)
        options.patience = .seconds(1)
        for round in UInt64(0)..<4 {
          options.name += "x"
          let backend = try RADOSStorageBackend.open(NodeID(0), in: options)
          defer { backend.close() }
          let ending = WorkerThread { [options] in try? TestCeph.shutOutHolder(of: "node-0.header", options) }
          var generator = DeterministicGenerator(seed: round)
          let (before, after) = (InMemoryStorageBackend(), InMemoryStorageBackend())
          var error: StorageBackendError?
          let deadline = ContinuousClock.now + .seconds(120)
          while error == nil, ContinuousClock.now < deadline {
            let change = Self.change(&generator)
            try after.perform(change)
            error = backend.perform(StorageJob(id: 0, lane: .background, operations: [change, .sync(.pages)]))
            if error == nil { try before.perform(change) }
          }
          ending.join()
          try #require(error?.code == .inputOutput && error?.detail.contains("taken over the volume") == true)
          try #require(failure { try backend.bytes(.pages, count: 1) }?.code == .inputOutput)
          let next = try RADOSStorageBackend.open(NodeID(0), in: options)
          defer { next.close() }
          let sizes = try [before, after].map { try $0.size(of: .pages) }.sorted()
          try #require((sizes[0]...sizes[1]).contains(try next.size(of: .pages)))
          // Bytes behind the end would come to light now.
          try next.truncate(.pages, to: ByteCount(UInt64(4 * Self.objectBytes)))
          let (found, old, new) = (try Self.contents(next), try Self.contents(before), try Self.contents(after))
          for start in stride(from: 0, to: found.count, by: Self.objectBytes) {
            let (part, choices) = (start..<start + Self.objectBytes, [old, new])
            try #require(choices.contains { Self.areEqual(Array($0[part]), Array(found[part])) }, "round \(round)")
          }
        }
      }
    }

    @Test func aHeaderThatIsRemovedOrDamagedIsFoundOut() async throws {
      try await blockingTest {
        let options = try TestCeph.options()
        let backend = try RADOSStorageBackend.open(NodeID(0), in: options)
        try backend.perform(.write(.journalA, at: 0, [1]))
        try #require(backend.findLoss() == nil)
        try TestCeph.rados(options, "rm node-0.header")
        try #require(backend.findLoss()?.code == .lost)
        backend.close()
        try #require(
          failure { try RADOSStorageBackend.open(NodeID(0), in: options) }?.detail.contains("removed") == true)
        try TestCeph.put("version 1\nlog 0\ncrc32c 00000000\n", as: "node-0.header", options)
        let refusal = failure { try RADOSStorageBackend.open(NodeID(0), in: options) }
        try #require(refusal?.code == .cannotOpen && refusal?.detail.contains("checksum") == true)
      }
    }

    @Test func offsetsThatWouldOverflowAreRefused() async throws {
      try await blockingTest {
        let backend = try RADOSStorageBackend.open(NodeID(0), in: try TestCeph.options())
        defer { backend.close() }
        try #require(failure { try backend.perform(.write(.log, at: .max, [1, 2])) }?.code == .inputOutput)
        try #require(failure { try backend.truncate(.log, to: ByteCount(.max)) }?.code == .inputOutput)
        try backend.perform(.write(.log, at: 0, [1, 2]))
        try backend.release(.log, from: 1, length: ByteCount(.max))
        try #require(try backend.bytes(.log, count: 2) == [1, 0] && backend.bytes(.log, at: .max, count: 2) == [0, 0])
      }
    }
  }
#endif
