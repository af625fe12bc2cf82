#if MySQL
  import Borealis
  import BorealisDatabaseServer
  import BorealisMount
  import BorealisSystem
  import BorealisTestSupport
  import Foundation
  import Synchronization
  import Testing

  @testable import BorealisMySQL

  /// Runs blocking code on a thread of its own.
  func onOwnThread<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
    let result: Result<T, any Error> = await onThread { Result { try body() } }
    return try result.get()
  }

  /// Runs a test with an engine in a temporary directory, and fails if the flavor is not installed.
  ///
  /// `BOREALIS_MYSQL_SERIES` requires a release series of MySQL, so that a run cannot use another one by mistake.
  func withEngine(
    _ flavor: MySQLFlavor, overrides: [String: String] = [:], _ body: (MySQLEngine) async throws -> Void
  ) async throws {
    let series = flavor == .mysql ? ProcessInfo.processInfo.environment["BOREALIS_MYSQL_SERIES"] : nil
    let installation = try await onOwnThread { try MySQLInstallation.find(flavor, series: series) }
    var options = MySQLOptions(flavor: flavor)
    options.places = [URL(filePath: installation.program).deletingLastPathComponent().path]
    options.overrides = overrides
    options.progressTimeout = .seconds(300)
    let directory = try TemporaryDirectory()
    defer { withExtendedLifetime(directory) {} }
    let engine = try MySQLEngine(at: directory.path + "/engine", mounter: FUSEMounter(), options: options)
    var failure: (any Error)?
    do { try await body(engine) } catch { failure = error }
    // Terminated instances remove their mounts in the background.
    try? await waitUntil("the mounts are removed", seconds: 30) {
      try !String(contentsOfFile: "/proc/self/mounts", encoding: .utf8).contains(directory.path)
    }
    if let failure { throw failure }
  }

  /// Instances on six storage nodes in memory, without a control plane that would check or replace them.
  final class TestCluster: Sendable {
    static let bounds = InstanceClass.localSmall.capacity...InstanceClass.localMedium.capacity
    /// A timeout that only ends a test that hangs, in milliseconds.
    static let patience: UInt64 = 300_000

    let engine: MySQLEngine
    let fleet: StorageFleet
    private let instances = Mutex<[MySQLEngineInstance]>([])

    private init(_ engine: MySQLEngine) throws {
      self.engine = engine
      fleet = try StorageFleet.inMemory()
    }
    /// Runs a test with an empty cluster, and terminates all its instances afterwards.
    static func run(
      _ flavor: MySQLFlavor, overrides: [String: String] = [:], _ body: (TestCluster) async throws -> Void
    ) async throws {
      try await withEngine(flavor, overrides: overrides) { engine in
        let cluster = try TestCluster(engine)
        var failure: (any Error)?
        do { try await body(cluster) } catch { failure = error }
        for instance in cluster.instances.withLock({ $0 }) { instance.terminate() }
        try await onOwnThread { cluster.fleet.stop() }
        if let failure { throw failure }
      }
    }

    /// Starts a writer, which creates the volume or fences the previous writer.
    func startWriter(_ name: InstanceIdentifier = "writer") async throws -> MySQLEngineInstance {
      let volume = try await onOwnThread { [fleet] () throws -> Volume in
        if try fleet.metadataStore.load() == nil {
          return try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
        }
        return try Volume.open(on: fleet, timeoutMilliseconds: TestCluster.patience)
      }
      return try await start(name, on: .writer(volume), with: engine)
    }
    /// Starts a reader that follows `writer`.
    func startReader(
      _ name: InstanceIdentifier = "reader", of writer: MySQLEngineInstance, viewLimit: ByteCount? = nil
    ) async throws -> MySQLEngineInstance {
      guard case .writer(let volume)? = writer.database?.storage else { throw SQLError(.engine, "there is no writer") }
      let host = try await onOwnThread { () throws -> VolumeReaderHost in
        let host = try VolumeReaderHost(of: volume, timeoutMilliseconds: TestCluster.patience)
        guard host.waitUntilApplied(volume.vdl, timeoutMilliseconds: TestCluster.patience) else {
          throw SQLError(.engine, "the reader's storage did not catch up")
        }
        return host
      }
      var chosen = engine
      if let viewLimit {
        var options = engine.options
        options.viewLimit = viewLimit
        chosen = try MySQLEngine(at: engine.directory, mounter: FUSEMounter(), options: options)
      }
      return try await start(name, on: .reader(host, writer: writer.address), with: chosen)
    }
    private func start(
      _ name: InstanceIdentifier, on storage: EngineStorage, with engine: MySQLEngine
    ) async throws -> MySQLEngineInstance {
      var order = InstanceStart(
        cluster: "orders", instance: name, zone: ZoneID(0), capacity: Self.bounds.lowerBound, storage: storage)
      order.bounds = Self.bounds
      // Only this reader shares the memory budget, so that the others' buffer pools do not depend on the machine.
      if name == "limited" { order.resources = InstanceResources(cluster: "orders", instance: name) }
      order.resources?.begin(order.capacity, within: Self.bounds)
      let started = try await engine.start(order)
      let instance = try #require(started as? MySQLEngineInstance)
      instances.withLock { $0.append(instance) }
      return instance
    }
  }

  extension MySQLEngineInstance {
    /// Runs a statement on a new connection, and returns the values of its rows.
    @discardableResult
    func values(_ sql: String, _ parameters: [SQLValue] = []) async throws -> [[SQLValue]] {
      let connection = try await connect()
      defer { connection.close() }
      return try await connection.rows(sql, parameters: parameters).map(\.values)
    }
    /// Waits until this reader shows everything that `writer` has committed.
    func catchUp(with writer: MySQLEngineInstance) async throws {
      let position = try #require(writer.position)
      try await waitUntil("the reader catches up") { await waitUntilVisible(position, timeoutMilliseconds: 10_000) }
    }
  }
#endif
