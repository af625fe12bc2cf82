import BorealisTestSupport
import Borealis
import Testing

/// Readers that take their time to come to their writer, and all that does not wait for them.
@Suite("Cluster: readers come to follow their writer side by side")
struct FollowingTests {
  /// Holds readers on their way to a writer, until it is opened or nobody wants them any more.
  private final class Gate: Sendable {
    let isClosed = Flag(false)
    /// Readers that have come to it and not gone on, and all that ever came.
    let held = Counter()
    let arrivals = Counter()

    func pass(_ start: InstanceStart, _ storage: EngineStorage) async throws(EngineError) {
      guard storage.role == .reader, isClosed.isOn else { return }
      arrivals.add()
      held.add()
      defer { held.add(-1) }
      while isClosed.isOn {
        if storage.hasEnded { throw EngineError(.cannotStart, start.instance, "nobody needs it any more") }
        try? await Task.sleep(for: .milliseconds(1))
      }
    }
  }
  private func engine(_ gate: Gate) -> HookedEngine {
    var engine = HookedEngine()
    engine.onStorage = { start, storage throws(EngineError) in try await gate.pass(start, storage) }
    return engine
  }
  private func makeCluster(_ engine: HookedEngine, readers: Int) async throws -> Cluster {
    var checks = HealthChecks()
    checks.intervalMilliseconds = 10
    checks.timeoutMilliseconds = 20_000
    let quick = checks
    return try await Cluster.start(
      ClusterConfiguration("orders") {
        Engine(engine)
        Writer()
        Readers(readers)
        CustomEndpoint("analytics", .reader, .allExcept([]))
        quick
      })
  }
  private func states(_ cluster: Cluster) async -> Set<String> {
    Set(await cluster.status().instances.map(\.state.rawValue))
  }

  @Test("fifteen readers follow several at a time, a second failover waits for none, and endpoints lead to none before")
  func afterFailover() async throws {
    let gate = Gate()
    let cluster = try await makeCluster(engine(gate), readers: 15)
    try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    let before = try #require(cluster.reader.target())
    gate.isClosed.isOn = true
    let first = try await cluster.failover()
    // One after the other there would be one.
    try await eventually("several are on their way") { gate.held.value >= 4 }
    #expect(cluster.reader.members.map(\.instance.name) == [first.newWriter])
    #expect(try cluster.endpoint("analytics").members.isEmpty)
    #expect(!cluster.reader.isCurrent(before), "connections to a reader that does not follow stay")
    #expect(await cluster.status().instances.count { $0.state == "changing" } == 15)
    try await cluster.writer.execute("INSERT INTO t VALUES (1)")
    #expect(try await cluster.reader.rows("SELECT count(*) FROM t")[0][0] == 1)

    let second = try await cluster.failover()
    #expect(second.oldWriter == first.newWriter && gate.isClosed.isOn)
    try await cluster.writer.execute("INSERT INTO t VALUES (2)")
    // One that fails is replaced just so.
    try await cluster.chaos.killWriter()
    try await eventually("a third failover") { await cluster.failoverReports.count == 3 }
    try await cluster.writer.execute("INSERT INTO t VALUES (3)")
    #expect(cluster.reader.members.map(\.role) == [.writer])

    gate.isClosed.isOn = false
    try await eventually("all follow") { await states(cluster) == ["available"] }
    #expect(cluster.reader.members.count == 15)
    for instance in cluster.instances {
      #expect(try await cluster.instance(instance).rows("SELECT count(*) FROM t")[0][0] == 3)
    }
    let failures = cluster.recentEvents.filter { event in
      if case .instanceFailed(_, .reader, _) = event.kind { true } else { false }
    }
    #expect(failures.map(\.description) == [], "to begin again is no failure")
    await cluster.stop()
  }

  @Test("a warming reader gets connections only if it is the only one, and no operation waits for it")
  func whileOneIsWarming() async throws {
    let (isWarming, requests) = (Flag(true), Counter())
    var engine = HookedEngine()
    engine.onWarm = { requests.add() }
    engine.warmingBytes = { $0 == "extra" && isWarming.isOn ? 1 << 30 : nil }
    let cluster = try await makeCluster(engine, readers: 1)
    try await cluster.addReader(identifier: "extra")
    try await eventually("warming is reported") { cluster.recentEvents.contains { $0.name == "readerWarming" } }
    #expect(cluster.reader.members.map(\.instance) == ["orders-2"] && cluster.underWay.isEmpty)
    isWarming.isOn = false
    try await eventually("its end is reported") { cluster.recentEvents.contains { $0.name == "readerWarmed" } }
    #expect(cluster.reader.members.count == 2)
    isWarming.isOn = true
    try await eventually("it is avoided again") { cluster.reader.members.count == 1 }
    try await cluster.remove("orders-2")
    #expect(cluster.reader.members.map(\.instance) == ["extra"])
    try await cluster.failover(to: "extra")
    try await eventually("the former writer follows") { await states(cluster) == ["available"] }
    #expect(requests.value == 2)
    await cluster.stop()
  }

  @Test("a cluster starts its readers several at a time, and ends while they are on their way")
  func atTheStart() async throws {
    let gate = Gate()
    gate.isClosed.isOn = true
    let starting = Task { try await makeCluster(engine(gate), readers: 6) }
    try await eventually("several are on their way") { gate.held.value >= 4 }
    gate.isClosed.isOn = false
    let cluster = try await starting.value
    #expect(cluster.reader.members.count == 6)
    gate.isClosed.isOn = true
    try await cluster.failover()
    try await eventually("some are on their way") { gate.held.value > 0 }
    await cluster.stop()
    #expect(gate.held.value == 0)
  }

  @Test("a reader that waits to be started holds up no other change, and says what it waits for")
  func whileOneIsAdded() async throws {
    let gate = Gate()
    var engine = engine(gate)
    engine.onStorage = { start, storage throws(EngineError) in
      if gate.isClosed.isOn, storage.role == .reader { start.onWait("a test to go on") }
      try await gate.pass(start, storage)
    }
    let cluster = try await makeCluster(engine, readers: 1)
    gate.isClosed.isOn = true
    let adding = Task { try await cluster.addReader(identifier: "extra") }
    let adding2 = Task { try await cluster.addReader(identifier: "unwanted") }
    try await eventually("both are on their way") { gate.held.value == 2 }
    try await cluster.modify("orders-2", tier: 3)
    try await cluster.modify("extra", tier: 9)
    #expect(await cluster.status().underWay?.contains { $0.hasPrefix("extra waits for a test to go on") } == true)
    #expect(cluster.recentEvents.contains { $0.description == "extra: waiting for a test to go on" })
    try await cluster.remove("unwanted")
    await #expect(throws: ClusterError.self) { try await adding2.value }
    try await cluster.failover(to: "orders-2")
    #expect(cluster.reader.members.map(\.instance) == ["orders-2"])
    gate.isClosed.isOn = false
    #expect(try await adding.value == "extra")
    #expect(cluster.reader.members.contains { $0.instance == "extra" })
    #expect(await cluster.status().instances.first { $0.identifier == "extra" }?.tier == 9)
    try await eventually("nothing is under way") { cluster.underWay.isEmpty }
    await cluster.stop()
  }

  @Test("a reader that cannot be added is no member, and others are started again side by side")
  func failures() async throws {
    let (gate, isBroken) = (Gate(), Flag(false))
    var engine = engine(gate)
    engine.onStart = { name throws(EngineError) in
      if isBroken.isOn, name == "extra" { throw EngineError(.cannotStart, name, "not here") }
    }
    let cluster = try await makeCluster(engine, readers: 5)
    isBroken.isOn = true
    await #expect(throws: ClusterError.self) { try await cluster.addReader(identifier: "extra") }
    #expect(!cluster.instances.contains("extra"))
    gate.isClosed.isOn = true
    for instance in cluster.reader.members { try await cluster.chaos.kill(instance.instance) }
    try await eventually("several are started again") { gate.held.value >= 4 }
    gate.isClosed.isOn = false
    try await eventually("all are there") { cluster.reader.members.count == 5 }
    await cluster.stop()
  }
}
