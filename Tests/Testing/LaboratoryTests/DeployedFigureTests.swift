import Foundation
import Testing

@testable import BorealisLaboratory

/// How the benchmarks named `deployed-` compute their figures.
@Suite struct DeployedFigureTests {
  @Test func theKernelsCountersAreParsed() {
    let usage = MachineUsage(
      processors: "cpu  100 1 20 9000 500 3 6 77 0 0\ncpu0 50 0 10 4500 250 1 3 38 0 0\n",
      interfaces: "Inter-| Receive\n  wlo1: 5 1 0\n    lo:123456 10 0 0\n", disk: "  7 0 56 1 9 2 2048 5 0 4 6\n")
    #expect(usage.cpuMicroseconds == 130e6 / Double(sysconf(Int32(_SC_CLK_TCK))))
    #expect(usage.networkBytes == 123_456 && usage.diskBytes == 1_048_576)
    #expect(MachineUsage(processors: "", interfaces: "", disk: "").diskBytes == nil)
  }

  @Test func aLongRunIsDividedIntoIntervals() throws {
    let log = "0 1 500000 0 100 500000\n1 1 2000 0 101 0\n0 2 3000 0 103 10\n0 3 1000 0 104 1\n1 2 10"
    let run = try SustainedPostgreSQL.parse(log, seconds: 4, interval: 2)
    #expect(run.rates == [1, 0.5] && run.count == 4 && run.p99 == 3 && run.p50 == 3 && run.fastest == 1)
    #expect(try SustainedPostgreSQL.parse("0 4 0 0 103 20\n" + log, seconds: 4, interval: 2).fastest == 1)
    #expect(throws: BenchError.self) { try SustainedPostgreSQL.parse("", seconds: 4, interval: 2) }
  }

  @Test func cpuTimeIncludesReapedChildren() {
    #expect(Roles.ticks(inStatus: "7 (a) b) S 1 7 7 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0 1\n") == 4321)
    #expect(Roles.ticks(inStatus: "") == nil)
  }

  @Test func figuresArePairedByName() {
    let lines = SustainedComparison.measurements(
      [[.init("own", 1, "us"), .init("both", 6, "us"), .init("zero", 9, "us")]],
      peer: [[.init("both", 3, "us"), .init("zero", 0, "us")]])
    #expect(lines.map(\.peer) == [nil, 3, 0])
    #expect(lines.map(\.ratio) == [nil, 2, nil])
  }

  @Test func diskLimitsAreSetAndChecked() throws {
    let rules = MachineDisks.rules(isLimited: true, isVersion1: false)
    #expect(rules.map(\.value) == ["riops=1000", "rbps=42000000", "wiops=1000", "wbps=42000000"])
    #expect(MachineDisks.rules(isLimited: false, isVersion1: true).map(\.value) == ["0", "0", "0", "0"])
    let traffic = MachineDisks.Traffic(reads: 0, readBytes: 0, writes: 60_000, writtenBytes: 1e9)
    try MachineDisks.checkLimits([traffic], seconds: 60)
    #expect(throws: BenchError.self) { try MachineDisks.checkLimits([traffic], seconds: 40) }
  }

  @Test func aRatioIsTheMedianOfTheRatiosWithinEachRound() {
    func turns(_ rates: [Double]) -> [DeployedComparison.Turn] {
      rates.map { DeployedComparison.Turn(rate: $0, usage: MachineUsage(cpuMicroseconds: 1000 / $0)) }
    }
    let lines = DeployedComparison.measurements(
      "work", unit: "tps", [("nodes", false, turns([10, 20, 40])), ("plain", true, turns([5, 40, 20]))],
      targets: ["nodes-to-plain": "ratio >= 1"])
    #expect(lines.map(\.name) == ["work-nodes", "work-plain", "work-nodes-to-plain"])
    #expect(lines.map(\.value) == [20, 20, 20] && lines[0].usage?.cpuMicroseconds == 50)
    #expect(lines[2].ratio == 2 && lines[2].target == "ratio >= 1")
  }
}
