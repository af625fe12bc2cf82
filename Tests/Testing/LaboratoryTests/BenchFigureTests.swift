import Borealis
import Testing

@testable import BorealisLaboratory

/// What the figures of `borealis-lab bench postgresql` say.
@Suite struct BenchFigureTests {
  @Test func whatWritesHasTheWholeTimeAndWhatReadsShortTurns() {
    let writing = PostgreSQLBenchmarks.turns(of: .tpcb, seconds: 30)
    #expect([writing.rounds, writing.seconds] == [1, 30])
    let reading = PostgreSQLBenchmarks.turns(of: .select, seconds: 30)
    #expect([reading.rounds, reading.seconds] == [5, 3])
  }
  /// Three parts of the writer are lost in turn.
  @Test func eachPartIsLostAfterAShortLoadAndAfterALongOne() {
    let loads = (0..<6).map { PostgreSQLBenchmarks.loadMilliseconds(before: $0, of: 6, longest: 60_000) }
    #expect(loads == [5000, 15_000, 25_000, 35_000, 45_000, 55_000])
  }
  @Test func aLineSaysHowLargeTheTablesWere() throws {
    let benchmark = Benchmark(names: ["tpcb-1-local"]) { _, _ in
      [Measurement(name: "tpcb-1-local", value: 1, unit: "tps")]
    }
    let line = try #require(try benchmark.stating(scale: 50).run("", .full).first)
    #expect(Measurement.json(line).contains("\"name\":\"tpcb-1-local\",\"scale\":50"))
    #expect(line.row.contains("scale 50"))
  }

  /// A reader that stands still for 100 ms is late with every commit of that time.
  @Test func aPauseOfAReaderCountsForEachCommitInIt() {
    var commits = CommitLags()
    for n in 0..<50 { commits.begin(at: Instant(nanoseconds: UInt64(n) * 2_000_000)) }
    commits.show(1, at: Instant(nanoseconds: 1_000_000))
    commits.show(50, at: Instant(nanoseconds: 100_000_000))
    commits.show(50, at: Instant(nanoseconds: 200_000_000))
    let waited = (1..<50).map { 100_000_000 - UInt64($0) * 2_000_000 }
    #expect(commits.lags == [1_000_000] + waited)
  }
  @Test func aLagAtTooFewCommitsMeetsNoTarget() {
    let quick = PostgreSQLBenchmarks.line(lags: [1_000_000], rate: 499, "a database")
    #expect(quick.target == "p95 < 20 ms")
    let slow = PostgreSQLBenchmarks.line(lags: [1_000_000], rate: 480, "a database")
    #expect(slow.target == nil)
    #expect(slow.note?.contains("480 commits/s, below the") == true)
  }
}
