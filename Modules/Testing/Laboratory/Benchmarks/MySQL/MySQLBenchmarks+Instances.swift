#if MySQL
  import Borealis
  import BorealisMySQL
  import BorealisService
  import BorealisSystem
  import Foundation

  // The benchmarks of failovers and readers.
  extension MySQLBenchmarks {
    /// An acknowledged commit, and the process that was the writer's server at that time.
    private struct Commit: Sendable {
      let number: Int
      let time: Instant
      let server: Int32?
    }
    /// The approximate number of sysbench rows in a GiB, including their secondary index.
    private static let rowsPerGibibyte = 4_500_000

    private func probe(_ endpoint: ClusterEndpoint) -> (any MySQLInstanceProbe)? {
      endpoint.currentEngine as? any MySQLInstanceProbe
    }

    /// Measures the time from killing the writer, or requesting a planned failover, to the next writer's first commit.
    func failover(_ cluster: Cluster, isPlanned: Bool) async throws -> [Measurement] {
      try await cluster.writer.execute("CREATE TABLE ledger (number bigint PRIMARY KEY)")
      let commits = Guarded<[Commit]>([])
      let client = Task {
        for number in 1..<Int.max {
          if (try? await cluster.writer.execute("INSERT INTO ledger VALUES ($1)", number)) != nil {
            let commit = Commit(number: number, time: SystemClock.now, server: probe(cluster.writer)?.serverProcess)
            commits.withLock { $0.append(commit) }
          }
          try await Task.sleep(for: .milliseconds(10))
        }
      }
      defer { client.cancel() }
      var (outages, pauses) = ([UInt64](), [UInt64]())
      for run in 1...runs {
        try await Task.sleep(for: .seconds(effort(3)))
        try await interruption.until("all instances are available", everyMilliseconds: 100) {
          await cluster.status().instances.allSatisfy(\.isAvailable)
        }
        guard let old = probe(cluster.writer)?.serverProcess, old > 0 else {
          throw BenchError("the cluster has no writer")
        }
        let (begin, first) = (SystemClock.now, commits.withLock { $0.count })
        if isPlanned { try await cluster.failover() } else { kill(old, SIGKILL) }
        try await interruption.until("the next writer commits", everyMilliseconds: 20) {
          let recent = commits.withLock { Array($0[first...]) }
          guard let index = recent.firstIndex(where: { ($0.server ?? old) != old }) else { return false }
          let ends = recent[...index].map(\.time)
          outages.append(recent[index].time.nanoseconds(since: begin))
          pauses.append(zip(ends, [begin] + ends).map { $0.nanoseconds(since: $1) }.max() ?? 0)
          return true
        }
        printToStderr("failover \(run) of \(runs): \(outages[run - 1] / 1_000_000) ms")
      }
      let acknowledged = commits.withLock { $0.map(\.number) }
      let stored = try await cluster.writer.rows("SELECT number FROM ledger").map { try $0.get(0, as: Int.self) }
      guard Set(stored).isSuperset(of: acknowledged) else { throw BenchError("an acknowledged commit was lost") }
      let found = Latencies(outages)
      return [
        Measurement(
          name: isPlanned ? "failover-planned" : "failover-crash", value: found.microseconds(0.95) / 1000, unit: "ms",
          target: "< \(isPlanned ? 3000 : 4000) ms (p95)",
          note: note(
            "p50 %.0f ms; %d runs with one client; longest pause %.0f ms; %d commits acknowledged, 0 lost",
            found.microseconds(0.5) / 1000, runs, Latencies(pauses).microseconds(1) / 1000, acknowledged.count))
      ]
    }

    /// Measures how soon a new reader of a large database answers after a write load, and the size of its overlay.
    func addReaders(_ cluster: Cluster, _ client: Sysbench) async throws -> [Measurement] {
      var sysbench = client
      sysbench.rows = gibibytes * Self.rowsPerGibibyte
      try await prepare(cluster, sysbench)
      _ = try await sysbench.run("oltp_write_only", seconds: seconds)
      let files = installation.flavor == .mysql ? "innodb_tablespaces" : "innodb_sys_tablespaces"
      let query = "SELECT CAST(SUM(file_size) AS SIGNED) FROM information_schema.\(files) WHERE name LIKE 'main/%'"
      let size = Double(try await cluster.writer.rows(query)[0].get(0, as: Int.self)) / 1_048_576
      var (times, mostBytes) = ([UInt64](), UInt64(0))
      for _ in 0..<runs {
        try interruption.check()
        let begin = SystemClock.now
        let name = try await cluster.addReader(.provisioned(.localMedium))
        let rows = try await cluster.instance(name).rows("SELECT id FROM sbtest1 LIMIT 1")
        times.append(SystemClock.now.nanoseconds(since: begin))
        guard rows.count == 1, let bytes = probe(cluster.instance(name))?.privateBytes else {
          throw BenchError("the new reader returned no row, or has ended")
        }
        mostBytes = max(mostBytes, bytes)
        try await cluster.remove(name)
      }
      let found = Latencies(times)
      return [
        Measurement(
          name: "reader-add", value: found.microseconds(0.5) / 1e6, unit: "s", target: "< 4 s",
          note: note(
            "median of %d, slowest %.2f s, until its first query result; database of %.0f MiB", runs,
            found.microseconds(1) / 1e6, size)),
        Measurement(
          name: "reader-add-private", value: Double(mostBytes) / 1_048_576, unit: "MiB", target: "< 64 MiB",
          note: "private pages at the first query result, the largest of \(runs)"),
      ]
    }

    /// Measures the time from a commit's acknowledgment until a reader shows it, at half of the maximum write load.
    func readerLag(_ cluster: Cluster, _ sysbench: Sysbench) async throws -> [Measurement] {
      try await cluster.writer.execute("CREATE TABLE marker (id int PRIMARY KEY, n bigint)")
      try await cluster.writer.execute("INSERT INTO marker VALUES (1, 0)")
      try await prepare(cluster, sysbench)
      let greatest = try await sysbench.run("oltp_write_only", seconds: seconds)
      let name = try await cluster.addReader(.provisioned(.localMedium))
      try await settle(cluster)
      let (reader, lags) = (cluster.instance(name).with(consistency: .eventual), Guarded(CommitLags()))
      let polling = Task {
        while !Task.isCancelled {
          // A failed query is ignored, so the time until the next successful query counts as lag.
          if let number = try? await reader.rows("SELECT n FROM marker").first?.get(0, as: Int.self) {
            lags.withLock { $0.show(number, at: SystemClock.now) }
          }
          try await Task.sleep(for: .milliseconds(1))
        }
      }
      defer { polling.cancel() }
      // The load begins one second before the measured commits, and ends one second after them.
      async let load = sysbench.run("oltp_write_only", seconds: seconds + 2, rate: max(1, Int(greatest / 2)))
      try await Task.sleep(for: .seconds(1))
      let end = ContinuousClock.now + .seconds(seconds)
      var count = 0
      while ContinuousClock.now < end {
        try interruption.check()
        count += 1
        try await cluster.writer.execute("UPDATE marker SET n = $1 WHERE id = 1", count)
        lags.withLock { $0.begin(at: SystemClock.now) }
        try await Task.sleep(for: .milliseconds(10))
      }
      let rate = try await load
      try await interruption.until("the reader shows the last commit") { lags.withLock { $0.lags.count } == count }
      let found = Latencies(lags.withLock { $0.lags })
      return [
        Measurement(
          name: "reader-lag", value: found.microseconds(0.99) / 1000, unit: "ms", target: "p99 < 100 ms, p50 < 10 ms",
          note: note(
            "p50 %.2f ms; %d commits, polled every millisecond; oltp_write_only at %.0f tps of at most %.0f",
            found.microseconds(0.5) / 1000, count, rate, greatest))
      ]
    }
  }
#endif
