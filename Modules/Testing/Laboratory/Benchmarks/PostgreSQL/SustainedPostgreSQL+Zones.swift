import BorealisControl
import BorealisService
import BorealisSystem
import CBorealisBench
import Foundation

// Measures commits and cold reads when the storage nodes or the standbys are in other zones than the writer.
extension SustainedPostgreSQL {
  private static let committerCounts = [1, 2, 8, 64]
  private static let (readerCount, pageSize) = (32, 8192)
  private static let (readsName, besideName) = ("zones-cold-reads", "zones-latency-beside-reads")
  private static func commitNames(_ clients: Int) -> [String] {
    (["tps", "p50"] + Roles.names).map { "zones-commits-\(clients)-" + $0 }
  }

  var zones: [Benchmark] {
    [
      Benchmark(names: Self.committerCounts.flatMap(Self.commitNames)) { work, _ in
        try wait { try await compare { try await acrossZones($0, in: work, commits) } }
      },
      Benchmark(names: [Self.readsName, Self.besideName]) { work, _ in
        // The shared cache would grow until it has the whole file, and it even survives a reboot of the writer.
        try wait { try await acrossZones(.cluster, in: work, environment: ["BOREALIS_SHARED_IO=off"], coldReads) }
      },
    ]
  }

  private func acrossZones<T: Sendable>(
    _ side: Side, in work: String, environment: [String] = [], _ body: (Server, ZoneLinks) async throws -> T
  ) async throws -> T {
    try await ZoneLinks.with { links in
      let setup = DeploymentSetup(links: links, parameters: ["max_connections": "100"], environment: environment)
      return try await deploy(side, setup, in: work) { server in
        try await server.clients.sql("CREATE TABLE commits (key uuid)")
        let (script, path) = ("INSERT INTO commits VALUES (md5(random()::text)::uuid)\n", server.directory + "/insert")
        try await onThread(throwing: { try Files.write(script, to: path, mode: 0o644) })
        return try await body(server, links)
      }
    }
  }
  private func insert(_ server: Server, _ links: ZoneLinks, clients: Int, seconds: Int) async throws
    -> SustainedComparison.Run
  {
    try await links.verifying {
      try await server.run(.script(server.directory + "/insert"), count: clients, seconds: seconds, interval: seconds)
    }
  }

  private func commits(_ server: Server, _ links: ZoneLinks) async throws -> Figures {
    try await comparison.settle(server)
    var figures: Figures = []
    for clients in Self.committerCounts where Self.commitNames(clients).contains(where: options.wants) {
      let prefix = "zones-commits-\(clients)-"
      // The duration includes the time to connect, which is more than a second for 64 clients.
      let (run, cpu) = try await server.roles.measure(prefix) {
        try await insert(server, links, clients: clients, seconds: max(1 + clients / 16, options.seconds / 3))
      }
      figures += [Figure(prefix + "tps", run.tps, "tps"), Figure(prefix + "p50", run.p50, "ms")] + cpu
    }
    return figures
  }

  /// Runs all rounds on one cluster, and has no peer because a primary reads nothing from other zones.
  private func coldReads(_ server: Server, _ links: ZoneLinks) async throws -> [Measurement] {
    let (mebibytes, seconds) = (scale * 4, max(1, options.seconds / 10))
    let path = try await server.clients.sql("SHOW data_directory").joined() + "/cold-pages"
    for offset in stride(from: 0, to: mebibytes, by: 100) {
      printToStderr("  writing random pages: \(offset) of \(mebibytes) MiB")
      let range = ["bs=1M", "seek=\(offset)", "count=\(min(100, mebibytes - offset))"]
      let fill = try Program("dd", ["if=/dev/urandom", "iflag=fullblock", "of=\(path)", "conv=notrunc,fsync"] + range)
      _ = try await options.interruption.output(of: fill, seconds: 600)
    }
    try await comparison.settle(server, secondsMax: 20)
    let file = ColdFile(path: path, pages: (mebibytes << 20) / Self.pageSize)
    var (rates, alone, beside): ([Figures], [Figures], [Figures]) = ([], [], [])
    func latency() async throws -> Figures {
      [Figure(Self.besideName, try await insert(server, links, clients: 1, seconds: seconds).p50, "ms")]
    }
    let before = try links.forwardedBytes().reduce(0, +)
    for round in 1...comparison.rounds {
      printToStderr("round \(round) of \(comparison.rounds)")
      if options.wants(Self.besideName) {
        alone.append(try await latency())
        _ = try await file.read { beside.append(try await latency()) }
      }
      if options.wants(Self.readsName) {
        let rate = try await file.read {
          let end = ContinuousClock.now + .seconds(seconds)
          try await options.interruption.until("the reads end", seconds: seconds + 60, everyMilliseconds: 100) {
            ContinuousClock.now >= end
          }
        }
        rates.append([Figure(Self.readsName, rate, "1/s")])
      }
    }
    let fetched = (try links.forwardedBytes().reduce(0, +) - before) / Double(max(1, file.count) * Self.pageSize)
    guard fetched >= 0.5 || options.effort.isTrial else {
      throw BenchError("most reads were served from the writer's cache; use a higher --sustained-scale, or --trial")
    }
    return (SustainedComparison.measurements(rates, peer: []) + SustainedComparison.measurements(beside, peer: alone))
      .map { line in
        var line = line
        line.note? += note("; %.2f bytes between zones per byte read", fetched)
        if line.peer != nil { line.note? += "; peer: the same cluster without reads" }
        return line
      }
  }

  /// A file on the volume that is larger than the writer's cache.
  private struct ColdFile: Sendable {
    let path: String
    let pages: Int
    let reads = Guarded(0)
    var count: Int { reads.withLock { $0 } }

    /// Reads pages on many threads while `body` runs, and returns the reads per second.
    func read(during body: () async throws -> Void) async throws -> Double {
      let (isOver, begin, before) = (Guarded(false), ContinuousClock.now, count)
      try await withThrowingTaskGroup(of: Void.self) { group in
        for _ in 0..<readerCount { group.addTask { try await onThread(throwing: { try readPages(until: isOver) }) } }
        do {
          defer { isOver.withLock { $0 = true } }
          try await body()
        }
        try await group.waitForAll()
      }
      return Double(count - before) / ((ContinuousClock.now - begin) / .seconds(1))
    }
    private func readPages(until isOver: Guarded<Bool>) throws {
      let file = borealis_open_uncached(path)
      guard file >= 0 else { throw BenchError("could not open \(path): \(Files.reason())") }
      defer { close(file) }
      let page = UnsafeMutableRawPointer.allocate(byteCount: pageSize, alignment: 4096)
      defer { page.deallocate() }
      while !isOver.withLock({ $0 }) {
        let number = reads.withLock { count in
          count += 1
          return count
        }
        // A large prime step avoids read-ahead, and returns to a page only after all others have been read.
        guard pread(file, page, pageSize, off_t(number * 1_000_003 % pages * pageSize)) == pageSize else {
          throw BenchError("could not read \(path): \(Files.reason())")
        }
      }
    }
  }
}
