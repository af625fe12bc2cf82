#if MySQL
  import Borealis
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Runs the installed sysbench against the database `main` of one server, without TLS.
  struct Sysbench: Sendable {
    static let tables = 4

    let benchmarks: MySQLBenchmarks
    let address: EngineAddress
    var user = "root"
    var password = ""
    /// The number of rows in all tables together; the default fits in the buffer pool.
    var rows = 400_000

    /// Creates and fills the tables.
    func prepare() async throws {
      printToStderr("sysbench prepare on \(address)")
      _ = try await output(["--threads=\(Self.tables)", "oltp_write_only", "prepare"], seconds: 86_400)
    }
    /// Runs a workload and returns its transactions per second; a `rate` of 0 means no limit.
    func run(_ workload: String, seconds: Int, rate: Int = 0) async throws -> Double {
      let lines = try await output(
        ["--threads=\(benchmarks.clients)", "--time=\(seconds)", "--rate=\(rate)", workload, "run"],
        seconds: seconds + 120)
      // For example: "transactions:   67     (45.47 per sec.)".
      let words = lines.map { $0.split(separator: " ") }.first { $0.first == "transactions:" } ?? []
      guard words.count > 2, let tps = Double(words[2].dropFirst()), tps > 0 else {
        throw BenchError("sysbench reported no transactions: \(lines.suffix(8).joined(separator: "; "))")
      }
      return tps
    }

    /// Runs `oltp_write_only`, and returns its rate in each interval and its 99th percentile of latency.
    func writeSteadily(seconds: Int, interval: Int, onRate: @escaping @Sendable (Double) -> Void = { _ in })
      async throws -> SustainedComparison.Run
    {
      let options = ["--threads=\(benchmarks.clients)", "--time=\(seconds)", "--report-interval=\(interval)"]
      let arguments: [String] = options + ["--percentile=99", "oltp_write_only", "run"]
      let lines = try await output(arguments, seconds: seconds + 120) { line in
        if let rate = Self.number(after: "tps:", in: line) { onRate(rate) }
      }
      func numbers(after word: Substring) -> [Double] { lines.compactMap { Self.number(after: word, in: $0) } }
      guard let count = numbers(after: "transactions:").first, let p99 = numbers(after: "percentile:").first else {
        throw BenchError("sysbench reported no transactions: \(lines.suffix(8).joined(separator: "; "))")
      }
      let rates = numbers(after: "tps:")
      return SustainedComparison.Run(rates: rates.isEmpty ? [count / Double(seconds)] : rates, count: count, p99: p99)
    }

    /// Returns the number that follows a word, as in "[ 10s ] thds: 32 tps: 45.47" or "99th percentile: 12.75".
    private static func number(after word: Substring, in line: String) -> Double? {
      line.split(separator: " ").drop { $0 != word }.dropFirst().first.flatMap { Double($0) }
    }

    private func output(_ arguments: [String], seconds: Int, onLine: @escaping @Sendable (String) -> Void = { _ in })
      async throws -> [String]
    {
      let shared = [
        "--db-driver=mysql", "--mysql-host=\(address.host)", "--mysql-port=\(address.port)", "--mysql-user=\(user)",
        "--mysql-db=main", "--mysql-ssl=off", "--rand-type=uniform", "--tables=\(Self.tables)",
        "--table-size=\(benchmarks.effort(rows) / Self.tables)",
      ]
      let program = Program(
        path: benchmarks.sysbenchPath, arguments: shared + arguments, environment: ["MYSQL_PWD=\(password)"])
      return try await benchmarks.interruption.output(of: program, seconds: seconds, onLine: onLine)
    }
  }
#endif
