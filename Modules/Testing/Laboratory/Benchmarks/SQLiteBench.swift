import Borealis
import BorealisSQLite
import BorealisSystem
import Foundation
import Synchronization

/// A fixture that compares SQLite on a six-node volume and on a local file, with the same library, directory and SQL.
final class SQLiteBench {
  let directory: String
  let fleet: StorageFleet
  let volume: Volume
  let files: VolumeFileSystem
  let vfs: SQLiteVFS

  init(in directory: String) throws {
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    self.directory = directory
    fleet = try StorageFleet.files(at: directory + "/volume")
    var options = VolumeOptions(policy: .aurora)
    options.cacheBytes = .mebibytes(64)
    volume = try Volume.create(on: fleet, options: options)
    files = try VolumeFileSystem.format(on: volume)
    vfs = try SQLiteVFS(writer: files)
  }
  func remove() {
    volume.close()
    fleet.stop()
    try? FileManager.default.removeItem(atPath: directory)
  }

  /// Opens a session on the volume.
  func ours(_ name: String) throws -> SQLiteSession { try SQLiteSession(vfs, "/" + name) }
  /// Opens a session on a local file, with `synchronous = FULL`.
  func local(_ name: String, _ journal: String) throws -> SQLiteSession {
    let session = try SQLiteSession(localFile: directory + "/" + name, busyTimeoutMilliseconds: 60_000)
    try session.execute("PRAGMA page_size = 8192")
    try session.execute("PRAGMA journal_mode = \(journal)")
    try session.execute("PRAGMA synchronous = FULL")
    return session
  }
  static func seconds(_ body: () throws -> Void) rethrows -> Double {
    let start = ContinuousClock.now
    try body()
    return (ContinuousClock.now - start).seconds
  }
  /// Runs sequential single-row commits, and returns their latencies in nanoseconds.
  static func commits(_ count: Int, _ session: SQLiteSession) throws -> [UInt64] {
    var latencies: [UInt64] = []
    for i in 0..<count {
      let start = SystemClock.now
      try session.execute("INSERT INTO t (k, v) VALUES (?, ?)", i, "a row of a hundred bytes or so, as a program has")
      latencies.append(SystemClock.now.nanoseconds(since: start))
    }
    return latencies
  }
  static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER, v TEXT)"

  /// Runs `commits` commits in each of `clients` concurrent sessions, and returns the commits per second.
  static func concurrent(
    _ clients: Int, _ commits: Int, _ open: @escaping @Sendable () throws -> SQLiteSession
  ) throws -> Double {
    let failure = Mutex<String?>(nil)
    let elapsed = seconds {
      let threads = (0..<clients).map { _ in
        WorkerThread {
          do { _ = try SQLiteBench.commits(commits, try open()) } catch { failure.withLock { $0 = "\(error)" } }
        }
      }
      for thread in threads { thread.join() }
    }
    if let failure = failure.withLock({ $0 }) { throw BenchError(failure) }
    return Double(clients * commits) / elapsed
  }
}

/// The benchmarks of `borealis-lab bench sqlite`.
enum SQLiteBenchmarks {
  static func commit(in directory: String, _ effort: Effort) throws -> [Measurement] {
    let bench = try SQLiteBench(in: directory)
    defer { bench.remove() }
    let ours = try bench.ours("one.db")
    let delete = try bench.local("delete.db", "DELETE")
    let wal = try bench.local("wal.db", "WAL")
    for session in [ours, delete, wal] {
      try session.execute(SQLiteBench.table)
      _ = try SQLiteBench.commits(100, session)
    }
    let turn = effort(250, least: 10)
    // The databases alternate, so that changes in machine speed affect all equally.
    var seconds = [0.0, 0.0, 0.0]
    var latencies: [[UInt64]] = [[], [], []]
    for round in 0..<6 {
      // The order rotates, because the deferred disk work of one run slows down the next.
      for place in 0..<3 {
        let i = (round + place) % 3
        let session = [ours, delete, wal][i]
        seconds[i] += try SQLiteBench.seconds { latencies[i] += try SQLiteBench.commits(turn, session) }
      }
    }
    let rates = seconds.map { Double(6 * turn) / $0 }
    let p50 = latencies.map { Latencies($0).microseconds(0.5) }
    let p99 = latencies.map { Latencies($0).microseconds(0.99) }
    let vfs = bench.vfs
    let path = bench.directory + "/wal.db"
    let many = try SQLiteBench.concurrent(8, 2 * turn) { try SQLiteSession(vfs, "/one.db") }
    let manyWAL = try SQLiteBench.concurrent(8, turn) {
      let session = try SQLiteSession(localFile: path, busyTimeoutMilliseconds: 60_000)
      try session.execute("PRAGMA synchronous = FULL")
      return session
    }
    func one(_ name: String, _ peer: Int, _ target: String) -> Measurement {
      Measurement(
        name: name, value: rates[0], unit: "1/s", peer: rates[peer], ratio: rates[0] / rates[peer], target: target,
        note: note(
          "p50 %.0f us, p99 %.0f us; local file p50 %.0f us, p99 %.0f us",
          p50[0], p99[0], p50[peer], p99[peer]))
    }
    return [
      one("commit-1-delete", 1, "ratio >= 3"), one("commit-1-wal", 2, "ratio >= 0.5"),
      Measurement(
        name: "commit-8-wal", value: many, unit: "1/s", peer: manyWAL, ratio: many / manyWAL, target: "ratio > 1",
        note: "8 clients; peer: local WAL, synchronous=FULL"),
    ]
  }

  /// Measures point queries whose pages are all in the cache of SQLite or of the volume.
  static func readWarm(in directory: String, _ effort: Effort) throws -> [Measurement] {
    let bench = try SQLiteBench(in: directory)
    defer { bench.remove() }
    let sessions = [try bench.ours("read.db"), try bench.local("read.db", "WAL")]
    let (rows, queries) = (effort(50_000), effort(10_000))
    for session in sessions {
      try session.execute("PRAGMA cache_size = -32768")
      try session.execute(SQLiteBench.table)
      try fill(session, rows: rows)
      _ = try session.query("SELECT sum(length(v)) FROM t")
    }
    var seconds = [0.0, 0.0]
    for round in 0..<6 {
      for (i, session) in sessions.enumerated() {
        seconds[i] += try SQLiteBench.seconds {
          for n in 0..<queries {
            _ = try session.query("SELECT v FROM t WHERE id = ?", (n * 7919 + round * 31) % rows + 1)
          }
        }
      }
    }
    return [
      Measurement(
        name: "read-warm", value: Double(6 * queries) / seconds[0], unit: "1/s", peer: Double(6 * queries) / seconds[1],
        ratio: seconds[1] / seconds[0], target: "ratio >= 0.9", note: "point queries, each a transaction")
    ]
  }
  private static func fill(_ session: SQLiteSession, rows: Int, bytes: Int = 50) throws {
    let part = 100_000
    for first in stride(from: 0, to: rows, by: part) {
      try session.execute(
        "WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n WHERE i < ?) "
          + "INSERT INTO t (id, k, v) SELECT i, i, hex(randomblob(?)) FROM n",
        first + 1, min(first + part, rows), bytes / 2)
    }
  }

  /// Measures the insertion of a million rows in one transaction.
  static func bulk(in directory: String, _ effort: Effort) throws -> [Measurement] {
    let rows = effort(1_000_000)
    var bench = try SQLiteBench(in: directory)
    var (best, peer) = (Double.infinity, Double.infinity)
    for round in 0..<2 {
      if round > 0 { bench = try SQLiteBench(in: directory) }
      defer { bench.remove() }
      for (isOurs, session) in [(true, try bench.ours("bulk.db")), (false, try bench.local("bulk.db", "DELETE"))] {
        try session.execute(SQLiteBench.table)
        let elapsed = try SQLiteBench.seconds {
          try session.transaction {
            for i in 0..<rows {
              try session.execute(
                "INSERT INTO t (k, v) VALUES (?, ?)", i, "a row of a hundred bytes or so, as many are")
            }
          }
        }
        if isOurs { best = min(best, elapsed) } else { peer = min(peer, elapsed) }
      }
    }
    return [
      Measurement(
        name: "bulk-1m", value: Double(rows) / best, unit: "1/s", peer: Double(rows) / peer, ratio: peer / best,
        target: "ratio >= 0.5",
        note: note("%.2f s, local DELETE %.2f s, one transaction, through prepared statements", best, peer))
    ]
  }
}
