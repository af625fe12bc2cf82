import Borealis
import BorealisSQLite
import BorealisSystem
import Foundation
import Synchronization

extension SQLiteBenchmarks {
  /// Measures a full scan of a 1 GiB table through 64 MiB caches, and then the addition of a reader.
  static func scan(in directory: String, _ effort: Effort) throws -> [Measurement] {
    let bench = try SQLiteBench(in: directory)
    defer { bench.remove() }
    let rows = effort(1 << 20, least: 16384)
    for session in [try bench.ours("scan.db"), try bench.local("scan.db", "WAL")] {
      try session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)")
      for first in stride(from: 0, to: rows, by: 16384) {
        try session.execute(
          "WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n WHERE i < ?) "
            + "INSERT INTO t SELECT i, randomblob(980) FROM n", first + 1, first + 16384)
      }
      try session.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    }
    if !effort.isTrial { Settling.wait() }
    let size = try bench.files.attributes(at: "/scan.db").size
    var best = [Double.infinity, Double.infinity]
    // The best of several alternating runs is used, to exclude interference from other work on the machine.
    for _ in 0..<8 {
      for i in 0..<2 {
        let session = i == 0 ? try bench.ours("scan.db") : try bench.local("scan.db", "WAL")
        // The baseline, a database on the local disk, gets 64 MiB of SQLite's cache to match the volume's cache, and
        // also uses the kernel's cache.
        if i == 1 { try session.execute("PRAGMA cache_size = -65536") }
        best[i] = min(
          best[i], try SQLiteBench.seconds { _ = try session.query("SELECT count(*), sum(length(v)) FROM t") })
      }
    }
    let scan = Measurement(
      name: "scan-1g", value: Double(size) / best[0] / 1_048_576, unit: "MiB/s",
      peer: Double(size) / best[1] / 1_048_576, ratio: best[1] / best[0], target: "ratio >= 0.8",
      note: note("%.2f s, local %.2f s, %.0f MiB", best[0], best[1], Double(size) / 1_048_576))
    return [scan, try delayedScan(bench, size), try readerAdd(bench, size, row: rows / 2)]
  }
  /// Measures a table scan on a new reader, with and without a delay of 2 ms on its requests to the storage nodes.
  private static func delayedScan(_ bench: SQLiteBench, _ size: UInt64) throws -> Measurement {
    var times: [[Double]] = [[], []]
    for turn in 0..<10 {
      let transport = DelayedTransport(bench.fleet.transport, delayMicroseconds: turn % 2 == 0 ? 2000 : 0)
      defer { transport.stop() }
      let own = bench.volume.access
      let access = VolumeAccess(
        volume: own.volume, topology: own.topology, transport: transport, metadataStore: own.metadataStore,
        limits: own.limits)
      let reader = try VolumeReaderHost(on: access, following: bench.volume.epoch)
      defer { reader.close() }
      let session = try SQLiteSession(SQLiteVFS(reader: reader), "/scan.db")
      times[turn % 2].append(
        try SQLiteBench.seconds { _ = try session.query("SELECT count(*), sum(length(v)) FROM t") })
    }
    let rates = times.map { Double(size) / 1_048_576 / $0.sorted()[$0.count / 2] }
    return Measurement(
      name: "scan-1g-delayed", value: rates[0], unit: "MiB/s", peer: rates[1], ratio: rates[0] / rates[1],
      target: "ratio >= 0.8", note: "on a new reader, with 2 ms of delay, median of 5; peer: without the delay")
  }
  private static func readerAdd(_ bench: SQLiteBench, _ size: UInt64, row: Int) throws -> Measurement {
    var times: [Double] = []
    var bytes: UInt64 = 0
    for _ in 0..<5 {
      let before = bench.fleet.transport.statistics.bytes
      times.append(
        try SQLiteBench.seconds {
          let reader = try VolumeReaderHost(of: bench.volume)
          let session = try SQLiteSession(SQLiteVFS(reader: reader), "/scan.db")
          _ = try session.query("SELECT * FROM t WHERE id = ?", row)
          reader.close()
        })
      bytes = bench.fleet.transport.statistics.bytes - before
    }
    return Measurement(
      name: "reader-add", value: times.sorted()[times.count / 2] * 1000, unit: "ms", target: "< 1000 ms",
      note: note(
        "until its first row, on a %.0f MiB database; %.0f KiB transferred", Double(size) / 1_048_576,
        Double(bytes) / 1024))
  }

  /// Measures the time from the start of a statement until a reader shows it, at 1,000 commits per second.
  static func readerLag(in directory: String, _ effort: Effort) throws -> [Measurement] {
    let bench = try SQLiteBench(in: directory)
    defer { bench.remove() }
    let session = try bench.ours("lag.db")
    try session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, at INTEGER)")
    try session.execute("INSERT INTO t VALUES (1, 0, 0)")
    let reader = try VolumeReaderHost(of: bench.volume)
    defer { reader.close() }
    _ = reader.waitUntilApplied(bench.volume.vdl)
    let isOver = Atomic<Bool>(false)
    let lags = Mutex<[UInt64]>([])
    let failure = Mutex<String?>(nil)
    let thread = WorkerThread {
      do {
        let looking = try SQLiteSession(SQLiteVFS(reader: reader), "/lag.db")
        var last: Int64 = 0
        var found: [UInt64] = []
        while !isOver.load(ordering: .relaxed) {
          let row = try looking.query("SELECT n, at FROM t WHERE id = 1")[0]
          let (n, at): (Int64, Int64) = (try row.get(0), try row.get(1))
          let now = SystemClock.now.nanoseconds
          if n > last {
            last = n
            found.append(now - min(now, UInt64(at)))
          }
          usleep(200)
        }
        lags.withLock { $0 = found }
      } catch { failure.withLock { $0 = "\(error)" } }
    }
    let begin = SystemClock.now
    let count = effort(5000, least: 500)
    for n in 1...count {
      let due = begin.advanced(byMilliseconds: UInt64(n))
      while SystemClock.now < due { usleep(50) }
      try session.execute("UPDATE t SET n = ?, at = ? WHERE id = 1", n, Int64(SystemClock.now.nanoseconds))
    }
    let rate = Double(count) / (Double(SystemClock.now.nanoseconds(since: begin)) / 1e9)
    isOver.store(true, ordering: .relaxed)
    thread.join()
    if let failure = failure.withLock({ $0 }) { throw BenchError(failure) }
    let found = Latencies(lags.withLock { $0 })
    return [
      Measurement(
        name: "reader-lag", value: found.microseconds(0.95) / 1000, unit: "ms", target: "p95 < 20 ms",
        note: note(
          "p50 %.2f ms, p99 %.2f ms, from statement start until the row is visible; %.0f commits/s",
          found.microseconds(0.5) / 1000, found.microseconds(0.99) / 1000, rate))
    ]
  }
}
