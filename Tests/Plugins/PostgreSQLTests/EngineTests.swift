import Borealis
import BorealisClusterModel
import BorealisComputeEngine
import BorealisConformance
import BorealisCore
import BorealisFileSystem
import BorealisMount
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// The engine on mounts of real volumes of six nodes.
  @Suite(.serialized) struct EngineTests {
    private static func withEngine(
      _ options: PostgreSQLOptions = PostgreSQLOptions(), _ body: (PostgreSQLEngine) async throws -> Void
    ) async throws {
      let directory = "/tmp/bpg-engine-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
      do { try await body(engine) } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }

    @Test(arguments: ComputeEngineConformance.checks)
    func conforms(check: ComputeEngineConformance.Check) async throws {
      var options = PostgreSQLOptions()
      options.encryption = .none
      try await Self.withEngine(options) { try await check.run($0, patienceMilliseconds: 60_000) }
    }

    /// It would be on this machine's disk, and readers would write there, too.
    @Test func aTablespaceElsewhereIsRefused() async throws {
      try await Self.withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let place = engine.directory + "/elsewhere"
        let owner = writer.instance.attachment()?.database.server.configuration.account?.user
        try SystemFiles.makeDirectory(place, mode: 0o700, owner: owner)
        let error = await #expect(throws: SQLError.self) {
          try await writer.execute("CREATE TABLESPACE fast LOCATION '\(place)'")
        }
        #expect(error?.message.contains("Operation not permitted") == true, "\(String(describing: error))")
        try await writer.execute("CREATE TABLE t (id int)")
        await writer.stop()
      }
    }

    /// A volume that comes to a machine where nothing of the cluster is known, and a first start there that fails.
    @Test func aDatabaseFromElsewhereGetsThePasswordOfThisMachine() async throws {
      try await Self.withEngine { engine in
        let fleet = try StorageFleet.inMemory()
        func start(_ options: PostgreSQLOptions, in directory: String) async throws -> PostgreSQLEngineInstance {
          let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
          let volume = try await blocking {
            try fleet.metadataStore.load() == nil ? try Volume.create(on: fleet) : try Volume.open(on: fleet)
          }
          let started = try await engine.start(
            InstanceStart(
              cluster: "orders", instance: "orders-1", zone: ZoneID(0), capacity: InstanceClass.localSmall.capacity,
              storage: .writer(volume)))
          return try #require(started as? PostgreSQLEngineInstance)
        }
        await (try await start(PostgreSQLOptions(), in: engine.directory + "/here")).stop()
        var broken = PostgreSQLOptions()
        broken.places = ["/nowhere"]
        let there = engine.directory + "/there"
        await #expect(throws: EngineError.self) { _ = try await start(broken, in: there) }
        let instance = try await start(PostgreSQLOptions(), in: there)
        let address = try #require(instance.address)
        let password = try #require(SystemFiles.text(of: instance.engine.passwordFile(of: "orders"))).filter {
          $0 != "\n"
        }
        let target = ConnectionTarget(host: address.host, port: address.port, user: "postgres", password: password)
        let thread = try await SessionThread.connect(target, instance: nil)
        #expect(try await thread.perform { try $0.query("SELECT 1", parameters: []).count } == 1)
        thread.close()
        await instance.stop()
        await onThread { fleet.stop() }
      }
    }

    @Test func aParameterThatBreaksPromisesIsRefusedWhenTheEngineIsMade() {
      var options = PostgreSQLOptions()
      options.parameters = ["fsync": "off"]
      let chosen = options
      let error = #expect(throws: ServerError.self) {
        try PostgreSQLEngine(at: "/tmp/unused", mounter: FUSEMounter(), options: chosen)
      }
      #expect(error?.description.contains("fsync") == true)
    }
  }
}
