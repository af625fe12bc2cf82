#if RADOS
  import BorealisTestSupport
  import Borealis
  import BorealisConformance
  import BorealisRADOS
  import BorealisSystem
  import Testing

  /// The backend against every check; what Ceph cannot be made to do is expected by name.
  @Suite struct RADOSConformanceTests {
    private static let pools = ["borealis", "coded"]
    private static let checks = StorageBackendConformance.checks

    @Test(arguments: pools, checks.filter(\.needs.isEmpty))
    func directly(pool: String, check: StorageBackendConformance.Check) async throws {
      try await blockingTest { try #require(try check.run { try CephPlace(pool) } == .passed) }
    }

    /// The checks that need more than a place run here, where faults are put in front of Ceph.
    @Test(arguments: pools, checks)
    func withinFaults(pool: String, check: StorageBackendConformance.Check) async throws {
      try await blockingTest { try #require(try check.run { try FaultyCephPlace(pool) } == .passed) }
    }
  }

  /// These fill the whole of Ceph, so nothing runs beside them.
  @Suite(.serialized) struct RADOSFullPoolTests {
    @Test(arguments: StorageBackendConformance.checks.filter { $0.needs == [.fillUp] })
    func conforms(check: StorageBackendConformance.Check) async throws {
      try await blockingTest { try #require(try check.run { try CephPlace("borealis") } == .passed) }
    }

    @Test func commitsWaitForRoomWhileReadsGoOnAndSpaceIsFreed() async throws {
      try await blockingTest {
        let backend = try RADOSStorageBackend.open(NodeID(0), in: try TestCeph.options(pool: "coded"))
        defer { backend.close() }
        try backend.perform(.write(.pages, at: 0, [UInt8](repeating: 1, count: 9 << 20)))
        try withVolume(try TestCeph.options()) { volume in
          try volume.put(7)
          try TestCeph.setFull(true)
          // It is more than the log has reserved.
          let loaded = Guarded<Result<Void, any Error>?>(nil)
          let loader = WorkerThread {
            let result = Result { try volume.load(mebibytes: 40) }
            loaded.withLock { $0 = result }
          }
          let whileFull = Result {
            try blockUntil("a write is rejected") { volume.statistics.rejects > 0 || loaded.withLock { $0 != nil } }
            try #require(try volume.get() == 7 && loaded.withLock { $0 == nil })
            let refusal = failure { try StorageFleet.rados(try TestCeph.options()) }
            try #require(refusal?.code == .noSpace, "\(String(describing: refusal))")
            try #require(failure { try backend.perform(.write(.pages, at: 9 << 20, [1])) }?.code == .noSpace)
            try backend.release(.pages, from: 0, length: .mebibytes(5))
            try backend.truncate(.pages, to: .mebibytes(6))
            try #require(try backend.bytes(.pages, at: (5 << 20) - 1, count: 2) == [0, 1])
          }
          try TestCeph.setFull(false)
          loader.join()
          try whileFull.get()
          try #require(loaded.withLock { $0 }).get()
        }
      }
    }
  }

  private final class CephPlace: StorageBackendPlace {
    let abilities: [StorageBackendConformance.Ability] = [.fillUp]
    private let options: RADOSOptions
    private let opened = Guarded<[RADOSStorageBackend]>([])
    private let isFull = Guarded(false)

    init(_ pool: String) throws {
      var options = try TestCeph.options(pool: pool)
      // So small that most of what the checks read comes from Ceph.
      options.cacheBytes = .kibibytes(256)
      self.options = options
    }
    func openBackend() throws(StorageBackendError) -> RADOSStorageBackend {
      let backend = try RADOSStorageBackend.open(NodeID(0), in: options)
      opened.withLock { $0.append(backend) }
      return backend
    }
    func open() throws(StorageBackendError) -> any StorageBackend { try openBackend() }
    func setFull(_ full: Bool) throws {
      isFull.withLock { $0 = full }
      try TestCeph.setFull(full)
    }
    func destroy() {
      if isFull.withLock({ $0 }) { try? setFull(false) }
      for backend in opened.withLock({ $0 }) { backend.close() }
      try? options.removeVolume()
    }
  }

  /// After each loss of power the backend below is opened anew, so that what is checked has been in Ceph.
  private final class FaultyCephPlace: StorageBackendPlace {
    let abilities = StorageBackendConformance.Ability.allCases
    private let ceph: CephPlace
    private let current = Guarded<FaultyStorageBackend<RADOSStorageBackend>?>(nil)
    private var faulty: FaultyStorageBackend<RADOSStorageBackend>? { current.withLock { $0 } }

    init(_ pool: String) throws { ceph = try CephPlace(pool) }

    func open() throws(StorageBackendError) -> any StorageBackend {
      try faulty?.reopen()
      if let faulty { return faulty }
      let made = FaultyStorageBackend(try ceph.openBackend(), seed: 1)
      current.withLock { $0 = made }
      return made
    }
    func losePower(seed: UInt64) throws -> any StorageBackend {
      var generator = DeterministicGenerator(seed: seed)
      let lost = current.withLock { $0.take() }
      lost?.crash(using: &generator, seed % 4 == 3 ? .dropAll : .random)
      lost?.close()
      lost?.base.close()
      return try open()
    }
    func setFull(_ isFull: Bool) { faulty?.setFull(isFull) }
    func setSyncsFail(_ fail: Bool, of file: StorageFile) {
      faulty?.removeFaults(labelled: "sync")
      guard fail else { return }
      faulty?.inject(StorageFault("sync", file: file, operation: .sync, times: nil, effect: .fail(.inputOutput)))
    }
    func destroy() { ceph.destroy() }
  }
#endif
