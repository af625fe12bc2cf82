import Borealis
import BorealisPostgreSQL
import BorealisRouter
import BorealisService
import BorealisSystem
import Foundation

/// Measures how quickly serverless instances scale up and resume, and how stable their capacity is.
enum CapacityBenchmarks {
  /// Counts the capacity changes in ten simulated minutes, for each of many loads that are constant within 10 %.
  static func steady(traces: Int) -> Measurement {
    let changes = (0..<traces).map { seed in
      var random = DeterministicGenerator(seed: UInt64(seed))
      func level(_ most: Double) -> Double {
        most * Double(1 << random.index(10)) / 512 * Double(random.within(500...1000)) / 1000
      }
      let (processors, memory) = (level(40), level(3e11))
      let moments = (0..<600).map { time in
        let noise = Double(random.within(900...1100)) / 1000
        let load = LoadTrace.Sample(processors: processors * noise, memoryWanted: ByteCount(UInt64(memory * noise)))
        return LoadTrace.Moment(time: UInt64(time), [load])
      }
      return Forecast(LoadTrace(moments), capacity: .serverless(0.5...256)).changes
    }
    return Measurement(
      name: "steady", value: Double(changes.max() ?? 0), unit: "changes", target: "<= 2",
      note: "maximum in ten minutes, including the initial scale-up; \(traces) loads, each steady within 10 %")
  }

  static func sqlite(runs: Int, in directory: String) async throws -> [Measurement] {
    let cluster = try await Cluster.start(ClusterConfiguration("bench") { Storage(.files(at: directory)) })
    let found = await Task { [try await scaleUp(cluster, "", runs: runs), try await measuring(cluster, "")] }.result
    await cluster.stop()
    return try found.get()
  }

  static func postgreSQL(runs: Int, in directory: String) async throws -> [Measurement] {
    try await BenchCluster.with(Interruption(), in: directory) { bench in
      let found = [try await scaleUp(bench.cluster, "pg-", runs: runs), try await measuring(bench.cluster, "pg-")]
      return found + (try await wake(bench, runs: runs))
    }
  }

  /// Measures the time from the start of a CPU-bound query until the writer reaches its maximum capacity.
  ///
  /// A transaction stays open meanwhile, to check that scaling does not abort it.
  private static func scaleUp(_ cluster: Cluster, _ prefix: String, runs: Int) async throws -> Measurement {
    let (writer, most) = (cluster.instances[0], 4.0)
    try await cluster.writer.execute("CREATE TABLE steps (id integer)")
    var (took, lost) = ([UInt64](), 0)
    for run in 0..<runs {
      try await cluster.modify(writer, capacity: .serverless(0.5...0.5))
      // The scaler decides from recent samples of the load. The delay lets those of the previous run expire, and its
      // length varies so that the query starts at different times between two samples.
      try await Task.sleep(for: .milliseconds(800 + run * 37 % 250))
      try await cluster.modify(writer, capacity: .serverless(0.5...most))
      let open = try await cluster.writer.connect()
      defer { open.close() }
      try await open.execute("BEGIN")
      try await open.execute("INSERT INTO steps VALUES (\(run))")
      let begin = SystemClock.now
      let load = Task {
        while !Task.isCancelled {
          _ = try? await cluster.writer.rows(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT count(*) FROM n")
        }
      }
      // The wait is limited, because on a busy machine the query may never get enough CPU time to reach the maximum.
      while await cluster.status().instances[0].load?.acu ?? 0 < most,
        SystemClock.now < begin.advanced(byMilliseconds: 5000)
      {
        try await Task.sleep(for: .milliseconds(10))
      }
      took.append(SystemClock.now.nanoseconds(since: begin))
      load.cancel()
      await load.value
      if (try? await open.execute("COMMIT")) == nil { lost += 1 }
      if run % 10 == 9 { printToStderr("\(run + 1) of \(runs) steps") }
    }
    let kept = try await cluster.writer.rows("SELECT count(*) FROM steps")[0].get(0, as: Int.self)
    guard lost == 0, kept == runs else { throw BenchError("scaling lost \(lost) connections and \(runs - kept) rows") }
    let times = Latencies(took)
    return Measurement(
      name: prefix + "scale-up", value: times.microseconds(0.95) / 1e6, unit: "s", target: "p95 under 1",
      note: note("0.5 to 4 ACU; p50 %.2f s; none of %d open transactions lost", times.microseconds(0.5) / 1e6, runs))
  }

  /// Measures the CPU cost of sampling an instance's load four times per second, while eight clients are connected.
  private static func measuring(_ cluster: Cluster, _ prefix: String) async throws -> Measurement {
    var clients: [any SQLConnection] = []
    defer { for client in clients { client.close() } }
    for _ in 0..<8 { clients.append(try await cluster.writer.connect()) }
    let (rounds, begin) = (1000, clock())
    for _ in 0..<rounds { await cluster.readMeters() }
    let each = Double(clock() - begin) / Double(rounds)
    return Measurement(
      name: prefix + "measuring", value: each * 4 / 1e4, unit: "%", target: "under 1",
      note: note("of one CPU per instance; %.0f us per sample", each))
  }

  /// Measures the time from connecting to a paused cluster until the first result, for twenty concurrent clients.
  private static func wake(_ bench: BenchCluster, runs: Int) async throws -> [Measurement] {
    #if Router
      let cluster = bench.cluster
      let router = try await EndpointRouter.start(cluster, [Route(cluster.writer)])
      let address = router.routes[0].address
      let target = ConnectionTarget(
        host: address.host, port: address.port, user: "postgres", password: bench.clients.password, application: "wake")
      let found = await Task {
        try await cluster.modify(cluster.instances[0], capacity: .serverless(0...16, pauseAfter: .seconds(1)))
        var took: [UInt64] = []
        for run in 0..<runs {
          let deadline = SystemClock.now.advanced(byMilliseconds: 120_000)
          while await !cluster.isPaused {
            guard SystemClock.now < deadline else { throw BenchError("the cluster did not pause within two minutes") }
            try await Task.sleep(for: .milliseconds(20))
          }
          try await Task.sleep(for: .milliseconds(500))
          took += try await firstAnswers(of: 20, target)
          if run % 10 == 9 { printToStderr("\(run + 1) of \(runs) resumes") }
        }
        return Latencies(took)
      }.result
      await router.stop()
      let times = try found.get()
      return [
        Measurement(
          name: "pg-wake", value: times.microseconds(0.95) / 1e6, unit: "s", target: "p95 under 2",
          note: note("p50 %.2f s; none of %d clients refused, 20 at a time", times.microseconds(0.5) / 1e6, 20 * runs))
      ]
    #else
      printToStderr("note: skipping pg-wake, which requires an endpoint address; build with `--traits Router`")
      return []
    #endif
  }
  #if Router
    private static func firstAnswers(of clients: Int, _ target: ConnectionTarget) async throws -> [UInt64] {
      try await withThrowingTaskGroup(of: UInt64.self) { group in
        for _ in 0..<clients {
          group.addTask {
            let (client, begin) = (AddressClient(target), SystemClock.now)
            defer { client.close() }
            _ = try await client.transaction { try $0.query("SELECT count(*) FROM steps", parameters: []) }
            return SystemClock.now.nanoseconds(since: begin)
          }
        }
        return try await group.reduce(into: []) { $0.append($1) }
      }
    }
  #endif
}
