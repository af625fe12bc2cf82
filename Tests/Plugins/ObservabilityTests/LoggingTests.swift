#if Observability
  import BorealisTestSupport
  import Borealis
  import BorealisObservability
  import Logging
  import Synchronization
  import Testing

  /// Keeps what is logged.
  struct MemoryLogHandler: LogHandler {
    struct Entry: Sendable {
      let level: Logger.Level
      let message: String
      let metadata: Logger.Metadata
    }
    final class Entries: Sendable {
      private let entries = Mutex<[Entry]>([])
      var all: [Entry] { entries.withLock { $0 } }
      func add(_ entry: Entry) { entries.withLock { $0.append(entry) } }
      func all(_ event: String) -> [Entry] { all.filter { $0.metadata["event"] == "\(event)" } }
    }
    let entries: Entries
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.trace
    init(_ entries: Entries) { self.entries = entries }
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }
    func log(event: LogEvent) {
      entries.add(
        Entry(
          level: event.level, message: "\(event.message)", metadata: metadata.merging(event.metadata ?? [:]) { $1 }))
    }
  }

  /// SQLite that says something as it starts, like a server.
  struct TalkingEngine: ComputeEngine {
    let name = "talking"
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      start.onLog(.warning, "could not find a better line")
      return try await SQLiteEngine().start(start)
    }
  }

  @Suite("Observability: events in a log", .serialized)
  struct LoggingTests {
    @Test("every event is written once, with level and metadata, those before the call too; it ends with the cluster")
    func events() async throws {
      let (cluster, entries) = (try await Cluster.inMemory("orders"), MemoryLogHandler.Entries())
      let logging = Task { await cluster.log(to: Logger(label: "test") { _ in MemoryLogHandler(entries) }) }
      try await waitUntil("the past is written") { entries.all("clusterStarted").count == 1 }
      try await cluster.addReader(identifier: "extra")
      try await cluster.remove("extra")
      try await cluster.chaos.stopNode(NodeID(5))
      try await cluster.chaos.startNode(NodeID(5))
      try await cluster.chaos.killWriter()
      try await waitUntil("a failover is written") { entries.all("failoverCompleted").count == 1 }
      await cluster.stop()
      await logging.value

      let all = entries.all
      #expect(all.count == cluster.recentEvents.count)
      #expect(all.map { $0.metadata["time"] } == cluster.recentEvents.map { "\($0.time)" })
      #expect(all.allSatisfy { $0.metadata["cluster"] == "orders" && $0.metadata["event"] != nil })
      let added = try #require(entries.all("instanceAdded").first)
      #expect(added.level == .info && added.metadata["instance"] == "extra" && added.metadata["bytesCopied"] != nil)
      #expect(entries.all("instanceRemoved").map { $0.metadata["instance"] } == ["extra"])
      #expect(entries.all("storageNode").map(\.level) == [.warning, .info])
      let failed = try #require(entries.all("instanceFailed").first)
      #expect(failed.level == .warning && failed.metadata["instance"] == "orders-1")
      #expect(failed.metadata["role"] == "writer")
      let moved = try #require(entries.all("failoverCompleted").first)
      #expect(moved.metadata["oldWriter"] == "orders-1" && moved.metadata["instance"] == "orders-2")
      #expect(moved.metadata["cause"] == "writerEnded" && moved.metadata["epoch"] == "2")
      #expect(moved.message == "failover from orders-1 to orders-2 has completed: writerEnded")
      #expect(all.last?.metadata["event"] == "clusterStopped")
    }

    @Test("a posted event is written with its own name, level and fields")
    func posted() async throws {
      let (cluster, entries) = (try await Cluster.inMemory("orders", readers: 0), MemoryLogHandler.Entries())
      cluster.post("keyRotated", "key k1 was rotated", level: .warning, fields: ["key": "k1", "cluster": "other"])
      await cluster.stop()
      await cluster.log(to: Logger(label: "test") { _ in MemoryLogHandler(entries) })
      let entry = try #require(entries.all("keyRotated").first)
      #expect(entry.message == "key k1 was rotated" && entry.level == .warning)
      #expect(entry.metadata["key"] == "k1" && entry.metadata["cluster"] == "orders")
    }

    @Test("the lines of servers' own logs are written, too, those before the call as well")
    func servers() async throws {
      let entries = MemoryLogHandler.Entries()
      let cluster = try await Cluster.start(
        ClusterConfiguration("orders") {
          Storage(.inMemory)
          Engine(TalkingEngine())
          Writer()
        })
      let logging = Task { await cluster.log(to: Logger(label: "test") { _ in MemoryLogHandler(entries) }) }
      try await waitUntil("the writer's line") { entries.all("serverLog").count == 1 }
      try await cluster.addReader()
      try await waitUntil("the reader's line") { entries.all("serverLog").count == 2 }
      await cluster.stop()
      await logging.value
      let lines = entries.all("serverLog")
      #expect(lines.map { $0.metadata["instance"] } == ["orders-1", "orders-2"])
      #expect(lines.allSatisfy { $0.message == "could not find a better line" && $0.level == .warning })
      #expect(lines.allSatisfy { $0.metadata["cluster"] == "orders" && $0.metadata["time"] != nil })
      #expect(entries.all("clusterStopped").count == 1)
    }

    @Test("cancelling the task ends it while the cluster goes on")
    func cancellation() async throws {
      let (cluster, entries) = (try await Cluster.inMemory("orders", readers: 0), MemoryLogHandler.Entries())
      let logging = Task { await cluster.log(to: Logger(label: "test") { _ in MemoryLogHandler(entries) }) }
      try await waitUntil("the past is written") { entries.all("clusterStarted").count == 1 }
      logging.cancel()
      await logging.value
      try await cluster.addReader()
      #expect(entries.all("instanceAdded").isEmpty)
      await cluster.stop()
    }
  }
#endif
