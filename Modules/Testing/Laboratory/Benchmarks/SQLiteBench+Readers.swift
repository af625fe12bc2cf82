import Borealis
import BorealisSQLite
import BorealisSystem
import Foundation
import Synchronization

extension SQLiteBenchmarks {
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
