import BorealisTestSupport
import Borealis
import Synchronization
import Testing

/// A scaler that says what the test has set.
private final class Dial: Sendable {
  private let value: Mutex<Double>
  init(_ number: Double) { value = Mutex(number) }
  var number: Double {
    get { value.withLock { $0 } }
    set { value.withLock { $0 = newValue } }
  }
}
private struct DialledSize: CapacityScaler {
  let dial: Dial
  let bounds = InstanceCapacity(acu: 0)...InstanceCapacity(acu: 8)
  let initial = InstanceCapacity(acu: 0.5)
  func capacity(for _: InstanceLoad, in _: ClusterLoad, now _: Instant) -> InstanceCapacity {
    InstanceCapacity(acu: dial.number)
  }
}
private struct DialledReaders: ReaderScaler {
  let dial: Dial
  let bounds = 0...4
  func readers(for _: ClusterLoad, now _: Instant) -> Int { Int(dial.number) }
}

/// Sizes, pauses and readers in clusters that run.
@Suite struct CapacityTests {
  private func start(@ClusterBuilder _ parts: () -> [any ClusterPart]) async throws -> Cluster {
    let cluster = try await Cluster.start(ClusterConfiguration("shop", parts))
    try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)")
    return cluster
  }
  private func count(_ endpoint: ClusterEndpoint) async throws -> Int {
    try await endpoint.rows("SELECT count(*) FROM t")[0].get(0, as: Int.self)
  }
  private func loads(_ cluster: Cluster) async -> [ClusterStatus.Load] {
    await cluster.status().instances.compactMap(\.load)
  }
  /// Lets the cluster ask its scalers for some seconds.
  private func pass(seconds: Int, _ cluster: Cluster) async { for await _ in cluster.loads.prefix(seconds) {} }

  @Test func aLoadIsMeasuredAndTheWriterGrowsWithinATransaction() async throws {
    let cluster = try await start { Writer(.serverless(0.5...1)) }
    let open = try await cluster.writer.connect()
    try await open.execute(
      "BEGIN; WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8000) INSERT INTO t SELECT i, zeroblob(1000) FROM n"
    )
    try await eventually("it grows") {
      _ = try await open.rows(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300000) SELECT count(*) FROM n")
      return await loads(cluster)[0].acu == 1
    }
    try await open.execute("COMMIT")
    #expect(try await count(cluster.writer) == 8000)
    try await eventually("its pages are counted") { await loads(cluster)[0].workingSetBytes > 6 << 20 }
    #expect(await loads(cluster)[0].memoryUsedBytes > 7 << 20)
    #expect(
      cluster.recentEvents.contains { $0.load?.processorsUsed ?? 0 > 0.1 && $0.description.contains("1 ACU after 0.5") }
    )
    await cluster.stop()
    // 8 MB of log, in pieces of 4 KiB at most.
    #expect((40...3000).contains(await cluster.usage.writeIOs))
  }

  @Test func resultsOutsideTheBoundsAreLimitedAndReportedOnce() async throws {
    let cluster = try await start {
      Writer(DialledSize(dial: Dial(40)))
      ReaderScaling(DialledReaders(dial: Dial(-3)))
    }
    try await eventually("both scalers are reported") {
      cluster.recentEvents.count { $0.name == "scalerOutOfBounds" } >= 2
    }
    await pass(seconds: 2, cluster)
    #expect(await loads(cluster)[0].acu == 8)
    #expect(cluster.recentEvents.filter { $0.name == "scalerOutOfBounds" }.count == 2)
    await cluster.stop()
  }

  @Test func eachSmallCommitIsOneWrite() async throws {
    let cluster = try await start { Backup.off }
    await pass(seconds: 2, cluster)
    let before = await cluster.usage.writeIOs
    for id in 0..<50 { try await cluster.writer.execute("INSERT INTO t VALUES ($1, 'x')", id) }
    await cluster.stop()
    #expect(await cluster.usage.writeIOs - before == 50)
  }

  @Test func theCacheShrinksWithTheClassAndNothingIsLost() async throws {
    let cluster = try await start { Writer(.provisioned(.localMedium)) }
    try await cluster.writer.execute(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 9000) INSERT INTO t SELECT i, printf('%.7000c', 'x') FROM n"
    )
    try await eventually("all is cached") {
      try await count(cluster.writer) == 9000 ? await loads(cluster)[0].memoryUsedBytes > 60 << 20 : false
    }
    let reading = await cluster.reading
    let unfreeable: UInt64 = reading.instances.first?.usage?.memoryBytes ?? .max
    #expect(unfreeable < 30 << 20, "the page cache counts as freeable memory")
    try await cluster.modify(
      "shop-1", capacity: .provisioned(InstanceClass("tiny", processors: 1, memory: .mebibytes(64))))
    try await eventually("it is given back") { await loads(cluster)[0].memoryUsedBytes < 54 << 20 }
    #expect(try await cluster.writer.rows("PRAGMA integrity_check")[0][0] == .text("ok"))
    await cluster.stop()
  }

  @Test func aPromotedReaderHasTheSizeOfTheWriter() async throws {
    let cluster = try await start {
      Writer(DialledSize(dial: Dial(6)))
      Reader(.serverless(0.5...16), tier: 2)
      Reader(.provisioned(.localSmall), tier: 2)
    }
    try await eventually { await loads(cluster)[0].acu == 6 }
    #expect(try await cluster.failover().newWriter == "shop-2")
    await pass(seconds: 2, cluster)
    #expect(await loads(cluster)[0].acu == 6)
    await cluster.stop()
  }

  @Test func aPausedClusterWakesForClientsAndChanges() async throws {
    let scaler = ServerlessScaler(0...4, pauseAfter: .seconds(1))
    let cluster = try await start {
      Writer(scaler); Reader(scaler)
    }
    try await cluster.writer.execute("INSERT INTO t VALUES (1, 'x')")
    try await eventually("connections that an endpoint keeps let it pause") { await cluster.isPaused }
    try await cluster.snapshot("asleep")
    let (status, used) = (await cluster.status(), await cluster.usage.acuSeconds)
    await pass(seconds: 2, cluster)
    #expect(status.instances.map(\.state) == ["paused", "paused"])
    #expect(await cluster.usage.acuSeconds == used)
    let connection = try await cluster.reader.with(connectTimeoutMilliseconds: 1).connect()
    #expect(connection.instance == "shop-2")
    connection.close()
    try await eventually { await cluster.isPaused }
    #expect(try await cluster.failover().newWriter == "shop-2")
    try await eventually { await cluster.isPaused }
    #expect(try await count(cluster.writer) == 1)
    try await eventually { await cluster.isPaused }
    await cluster.stop()
  }

  @Test("Whatever a scaler says, nobody is cut off by a pause")
  func clientsKeepItAwake() async throws {
    let dial = Dial(1)
    let cluster = try await start { Writer(DialledSize(dial: dial)) }
    let open = try await cluster.writer.connect()
    try await open.execute("BEGIN; INSERT INTO t VALUES (1, 'x')")
    dial.number = 0
    await pass(seconds: 2, cluster)
    try await open.execute("COMMIT")
    let vfs = try #require((cluster.writer.currentEngine as? SQLiteEngineInstance)?.vfs)
    let own = try await SQLiteConnection(vfs, "/main.db")
    try await own.execute("INSERT INTO t VALUES (2, 'x')")
    open.close()
    await pass(seconds: 2, cluster)
    try await own.execute("INSERT INTO t VALUES (3, 'x')")
    own.close()
    // Statements at all moments of pausing and waking.
    var random = DeterministicGenerator(seed: 1)
    for id in 4...40 {
      try await Task.sleep(for: .milliseconds(random.below(400)))
      try await cluster.writer.execute("INSERT INTO t VALUES ($1, 'x')", id)
    }
    try await eventually { await cluster.isPaused }
    #expect(try await count(cluster.writer) == 40)
    await cluster.stop()
  }

  @Test func aPauseDoesNotFailABaseBackup() async throws {
    let cluster = try await start { Writer(DialledSize(dial: Dial(0))) }
    for id in 1...5 {
      try await cluster.writer.execute("INSERT INTO t VALUES ($1, 'x')", id)
      repeat { try await cluster.writeBaseBackup(isFull: true) } while await !cluster.isPaused
    }
    #expect(try await count(cluster.writer) == 5)
    await cluster.stop()
  }

  @Test func aProvisionedInstanceKeepsTheClusterAwake() async throws {
    let cluster = try await start {
      Writer(DialledSize(dial: Dial(0))); Reader()
    }
    await pass(seconds: 2, cluster)
    #expect(await loads(cluster).map(\.acu) == [0.5, 0.125])
    await cluster.stop()
  }

  @Test func aWriterThatCannotBeWokenIsReplaced() async throws {
    let isBroken = Flag(false)
    let engine = HookedEngine(onStart: { name throws(EngineError) in
      if isBroken.isOn, name == "shop-1" { throw EngineError(.cannotStart, name, "on purpose") }
    })
    let scaler = ServerlessScaler(0...4, pauseAfter: .seconds(1))
    let cluster = try await start {
      Engine(engine); Writer(scaler); Reader(scaler)
    }
    try await eventually { await cluster.isPaused }
    isBroken.isOn = true
    try await cluster.writer.with(connectTimeout: .seconds(300)).execute("INSERT INTO t VALUES (1, 'x')")
    #expect(await cluster.status().instances[0].identifier == "shop-2")
    await cluster.stop()
  }

  @Test func onlyReadersThatWereAddedGoAndNobodyIsCutOff() async throws {
    let dial = Dial(1)
    var scaling = ReaderScaling(DialledReaders(dial: dial))
    scaling.processorsFree = 0
    let cluster = try await start {
      Reader(); scaling
    }
    dial.number = 3
    try await eventually { cluster.reader.members.count == 3 }
    #expect(await cluster.status().instances.map(\.tier) == [1, 1, 15, 15])
    let open = try await cluster.instance("shop-auto-2").connect()
    try await open.execute("BEGIN; SELECT * FROM t")
    dial.number = 0
    try await eventually { cluster.instances == ["shop-1", "shop-2", "shop-auto-2"] }
    await pass(seconds: 3, cluster)
    #expect(await cluster.status().instances.last?.state == "leaving" && cluster.reader.members.count == 1)
    #expect(try await open.rows("SELECT count(*) FROM t").count == 1)
    // It is taken back before another one is started.
    dial.number = 2
    try await eventually { cluster.reader.members.map(\.instance) == ["shop-2", "shop-auto-2"] }
    dial.number = 0
    open.close()
    try await eventually { cluster.instances == ["shop-1", "shop-2"] }
    await cluster.stop()
  }

  @Test func aMachineWithoutFreeProcessorsGetsNoReader() async throws {
    let dial = Dial(0)
    var scaling = ReaderScaling(DialledReaders(dial: dial))
    scaling.processorsFree = 100_000
    let cluster = try await start { scaling }
    await pass(seconds: 3, cluster)
    dial.number = 2
    try await eventually { await cluster.status().readerScaling?.contains("would not add any") == true }
    await pass(seconds: 2, cluster)
    #expect(cluster.instances.count == 1 && cluster.recentEvents.count { $0.description.hasPrefix("no reader") } == 1)
    await cluster.stop()
  }

  @Test func theLeastReadersAreThereFromTheStart() async throws {
    let cluster = try await start { Readers(scaling: 2...8, targetCPU: 0.6) }
    #expect(cluster.reader.members.map(\.instance) == ["shop-auto-1", "shop-auto-2"])
    await #expect(throws: ClusterError.self) { try await cluster.modify("shop-1", capacity: .serverless(0.75...2)) }
    await cluster.stop()
  }

  @Test func whatIsWrongWithScalersIsToldTogether() {
    let wrong = ClusterConfiguration("shop") {
      Writer(.serverless(0.75...16))
      Reader(.serverless(1...2, pauseAfter: .seconds(300)))
      Readers(scaling: 1...16, targetConnections: 5)
    }
    let problems = #expect(throws: ClusterConfigurationError.self) { try wrong.validate() }?.problems
    #expect(problems?.map(\.setting) == ["instances[shop-1].capacity", "instances[shop-2].capacity", "readerScaling"])
  }
}
