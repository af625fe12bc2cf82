import BorealisTestSupport
import Borealis
import Foundation
import Testing

@Suite("Cluster: instances that cannot start, are removed, or are to be promoted")
struct MemberTests {
  private func makeCluster(
    _ engine: HookedEngine, readers: Int, _ storage: Storage = Storage(.inMemory)
  ) async throws -> Cluster {
    var checks = HealthChecks()
    checks.intervalMilliseconds = 10
    // On a busy machine a late answer is no failure; an instance that has ended is seen at once all the same.
    checks.timeoutMilliseconds = 20_000
    let quick = checks
    return try await Cluster.start(
      ClusterConfiguration("orders") {
        storage
        Engine(engine)
        Writer()
        Readers(readers)
        quick
      })
  }

  @Test("a reader that cannot be started holds up nobody: it has failed, can be removed, and is started when it can be")
  func unstartedReaders() async throws {
    let isBroken = Flag(true)
    var engine = HookedEngine()
    engine.onStart = { name throws(EngineError) in
      if isBroken.isOn, name != "orders-1" { throw EngineError(.cannotStart, name, "not yet") }
    }
    let cluster = try await makeCluster(engine, readers: 2)
    #expect(await cluster.status().instances.map(\.state) == ["available", "failed", "failed"])
    #expect(cluster.reader.members.map(\.instance) == ["orders-1"])
    let failures = cluster.recentEvents.filter { if case .instanceFailed = $0.kind { true } else { false } }
    #expect(failures.count == 2 && failures.allSatisfy { $0.description.contains("not yet") })
    try await cluster.remove("orders-3")
    isBroken.isOn = false
    try await eventually("the other one is started") { cluster.reader.members.map(\.instance) == ["orders-2"] }
    #expect(await cluster.status().instances.map(\.state) == ["available", "available"])
    await cluster.stop()
  }

  @Test("an instance that is removed gets nobody any more, and whoever follows the events knows it, before it ends")
  func removal() async throws {
    let isHeld = Flag(true)
    var engine = HookedEngine()
    engine.onStop = { name in
      while isHeld.isOn, name == "orders-2" { try? await Task.sleep(for: .milliseconds(1)) }
    }
    let cluster = try await makeCluster(engine, readers: 1)
    let target = try #require(cluster.reader.target())
    let removal = Task { try await cluster.remove("orders-2") }
    try await eventually("it is told") {
      cluster.recentEvents.contains { if case .instanceRemovalBegan("orders-2") = $0.kind { true } else { false } }
    }
    #expect(cluster.reader.members.map(\.instance) == ["orders-1"])
    // What was begun there may end.
    #expect(cluster.reader.isCurrent(target))
    isHeld.isOn = false
    try await removal.value
    #expect(!cluster.reader.isCurrent(target))
    await cluster.stop()
  }

  @Test("who asks for a failover while a writer that has failed is being replaced gets that one, and no second")
  func failoverDuringReplacement() async throws {
    let isHeld = Flag(true)
    var engine = HookedEngine()
    engine.onAttach = { _, role in
      while isHeld.isOn, role == .writer { try? await Task.sleep(for: .milliseconds(1)) }
    }
    let cluster = try await makeCluster(engine, readers: 2)
    try await cluster.chaos.killWriter()
    try await eventually("it is being replaced") {
      cluster.recentEvents.contains { if case .failoverBegan = $0.kind { true } else { false } }
    }
    let asked = Task { try await cluster.failover() }
    let removal = Task { try await cluster.remove("orders-1") }
    try await eventually("the request waits for the replacement") {
      cluster.recentEvents.contains { if case .waiting("a planned failover", _) = $0.kind { true } else { false } }
    }
    isHeld.isOn = false
    #expect(try await asked.value.newWriter == "orders-2")
    try await removal.value
    #expect(await cluster.failoverReports.count == 1)
    #expect(cluster.instances == ["orders-2", "orders-3"])
    await cluster.stop()
  }

  @Test("what a reader fails at while the volume is opened for it does not keep it from being promoted the next time")
  func candidate() async throws {
    let metadataStore = HeldMetadataStore()
    let place = StorageLocation("held") { storage throws(StorageBackendError) in
      try StorageFleet(
        volume: VolumeID(1), topology: StorageFleet.topology(for: storage.replication), metadataStore: metadataStore
      ) { _ in InMemoryStorageBackend() }
    }
    let isCut = Flag(false)
    let checks = Counter()
    var engine = HookedEngine()
    engine.onCheck = { name, _ throws(EngineError) in
      if name == "orders-3" { checks.add() }
      if name == "orders-2", isCut.isOn { throw EngineError(.terminated, name, "its storage was fenced") }
    }
    let cluster = try await makeCluster(engine, readers: 2, Storage(place))
    metadataStore.isHeld.isOn = true
    try await cluster.chaos.killWriter()
    try await eventually("the volume is being opened") { metadataStore.wasAsked.isOn }
    isCut.isOn = true
    let before = checks.value
    try await eventually("there were some checks") { checks.value > before + 3 }
    isCut.isOn = false
    // This opening fails, and the next one does not.
    metadataStore.isHeld.isOn = false
    try await eventually("a failover") { await cluster.failoverReports.count == 1 }
    #expect(await cluster.failoverReports.first?.newWriter == "orders-2")
    await cluster.stop()
  }
}

/// Metadata in memory; while it is held, whoever wants to write waits, and then fails.
private final class HeldMetadataStore: MetadataStore {
  let isHeld = Flag(false)
  let wasAsked = Flag(false)
  private let inner = InMemoryMetadataStore()

  func load() throws(MetadataStoreError) -> VolumeMetadata? { try inner.load() }
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { try inner.create(metadata) }
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { try inner.finishCreation(at: epoch) }
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    guard isHeld.isOn else { return try inner.advanceEpoch(from: from) }
    wasAsked.isOn = true
    while isHeld.isOn { usleep(1000) }
    throw MetadataStoreError(.unavailable, "it was held")
  }
}
