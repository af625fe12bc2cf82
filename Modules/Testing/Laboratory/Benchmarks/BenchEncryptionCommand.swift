import ArgumentParser
import Borealis
import BorealisEncryption
import BorealisSystem
import Foundation

/// `borealis bench encryption`.
struct BenchEncryptionCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "encryption", abstract: "Compare an encrypted cluster with one that is not encrypted.",
    discussion: "Both run SQLite on six copies in local files, with the default backup. They take turns.")

  @OptionGroup var common: BenchOptions

  func run() throws {
    let benchmark = Benchmark(names: ["encrypted-commit", "encrypted-load", "encrypted-scan"]) { work, effort in
      try blocking { try await EncryptionBenchmark(in: work, effort).run() }
    }
    try common.run([benchmark])
  }
}

private struct EncryptionBenchmark {
  private static let rounds = 5
  private let work: String
  private let effort: Effort
  private let key: FileKey
  /// The number of rows of 1 KiB in a load.
  private var rows: Int { effort(200_000) }

  init(in work: String, _ effort: Effort) throws {
    (self.work, self.effort, key) = (work, effort, try FileKey.create(at: work + "/key"))
  }
  private func start(_ isEncrypted: Bool) async throws -> Cluster {
    try await Cluster.start(
      ClusterConfiguration("bench") {
        Storage(.files(at: "\(work)/\(isEncrypted)"))
        Writer()
        if isEncrypted { Encryption(key: key) }
      })
  }
  private func remove(_ cluster: Cluster, _ isEncrypted: Bool) async {
    await cluster.stop()
    await onThread { [work] in Files.removeAll("\(work)/\(isEncrypted)") }
  }
  private func rate(of amount: Double, _ body: () async throws -> Void) async rethrows -> Double {
    let begin = ContinuousClock.now
    try await body()
    return amount / (ContinuousClock.now - begin).seconds
  }

  func run() async throws -> [Measurement] {
    let commits = try await commitRates()
    var (loads, scans): ([Bool: [Double]], [Bool: [Double]]) = ([:], [:])
    for round in 0..<Self.rounds {
      for isEncrypted in [round % 2 == 0, round % 2 != 0] {
        let (load, scan) = try await loadAndScan(isEncrypted)
        loads[isEncrypted, default: []].append(load)
        scans[isEncrypted, default: []].append(scan)
      }
    }
    return [
      measurement("encrypted-commit", commits, "1/s", target: 0.95, "one client inserts single rows"),
      measurement("encrypted-load", loads, "MiB/s", target: 0.8, "\(rows) rows of 1 KiB in one transaction"),
      measurement("encrypted-scan", scans, "MiB/s", target: 0.85, "the first scan of those rows after a restart"),
    ]
  }
  private func measurement(_ name: String, _ rates: [Bool: [Double]], _ unit: String, target: Double, _ note: String)
    -> Measurement
  {
    func median(_ values: [Double]) -> Double { values.sorted()[values.count / 2] }
    let (encrypted, plain) = (rates[true] ?? [], rates[false] ?? [])
    let ratios = zip(encrypted, plain).map { $0 / $1 }
    let range = String(format: "%.2f to %.2f", ratios.min() ?? 0, ratios.max() ?? 0)
    return Measurement(
      name: name, value: median(encrypted), unit: unit, peer: median(plain), ratio: median(ratios),
      target: "ratio >= \(target)", note: "\(note); medians of \(ratios.count) pairs, with ratios from \(range)")
  }

  private func commitRates() async throws -> [Bool: [Double]] {
    let clusters = [(false, try await start(false)), (true, try await start(true))]
    var rates: [Bool: [Double]] = [:]
    for (_, cluster) in clusters { try await cluster.writer.execute(SQLiteBench.table) }
    for round in 0..<(8 * Self.rounds + 1) {
      for (isEncrypted, cluster) in round % 2 == 0 ? clusters : clusters.reversed() {
        let (count, connection) = (effort(250, least: 5), try await cluster.writer.connect())
        defer { connection.close() }
        let rate = try await rate(of: Double(count)) {
          for i in 0..<count {
            _ = try await connection.execute(
              "INSERT INTO t (k, v) VALUES (?, hex(randomblob(50)))", parameters: [.integer(Int64(i))])
          }
        }
        rates[isEncrypted, default: []].append(rate)
      }
    }
    for (isEncrypted, cluster) in clusters { await remove(cluster, isEncrypted) }
    return rates
  }
  private func loadAndScan(_ isEncrypted: Bool) async throws -> (load: Double, scan: Double) {
    let (mebibytes, loading) = (Double(rows) / 1024, try await start(isEncrypted))
    try await loading.writer.execute(SQLiteBench.table)
    let load = try await rate(of: mebibytes) {
      try await loading.writer.execute(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(rows)) "
          + "INSERT INTO t (k, v) SELECT i, hex(randomblob(512)) FROM n")
    }
    await loading.stop()
    let scanning = try await start(isEncrypted)
    if !effort.isTrial { await onThread { Settling.wait() } }
    let scan = try await rate(of: mebibytes) { _ = try await scanning.writer.rows("SELECT sum(length(v)) FROM t") }
    await remove(scanning, isEncrypted)
    return (load, scan)
  }
}
