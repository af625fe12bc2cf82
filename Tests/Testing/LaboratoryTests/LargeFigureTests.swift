import Testing

@testable import BorealisLaboratory

/// How the benchmarks named `large-` compute their figures.
@Suite struct LargeFigureTests {
  @Test func theMeanOfALongRunBeginsAfterTheFourthMinute() throws {
    let rates: [Double] = Array(repeating: 1000, count: 24) + Array(repeating: 600, count: 96)
    #expect(try LargeWrites.Series(seconds: 1200, rates: rates).figures()[0].value == 600)
  }
  @Test func aShortRunSkipsTwoFifthsAndItsFirstIntervalIsNeverTheWorst() throws {
    let figures = try LargeWrites.Series(seconds: 5, rates: [10, 190, 50, 100, 150]).figures()
    #expect(figures.map(\.name) == ["large-writes-tps", "large-writes-worst"])
    #expect(figures.map(\.value) == [100, 0.5])
  }
  @Test func aBaseBackupIsReportedOnlyIfItWasSeen() throws {
    let none = try LargeWrites.Series(seconds: 600, rates: [1], backupTimes: []).figures()[2]
    #expect(none.value == 0 && none.note == "no base backup was seen during the transactions")
    let seen = try LargeWrites.Series(seconds: 600, rates: [1], backupTimes: [300, 310, 320]).figures()[2]
    #expect(seen.value == 20 && seen.note == "a base backup was seen from second 300 to second 320 of 600")
  }
  @Test func theCountersOfBothVersionsOfControlGroupsAreParsed() {
    #expect(LimitedMachines.sum(of: ["Read", "rios"], in: "254:0 Read 12\n254:0 Write 5\n254:0 Total 17") == 12)
    #expect(LimitedMachines.sum(of: ["Read", "rios"], in: "254:0 rbytes=8192 wbytes=0 rios=2 wios=7") == 2)
    #expect(LimitedMachines.sum(of: ["anon", "shmem"], in: "anon 5\nfile 90\nshmem 3\nanon_thp 2\n") == 8)
    #expect(LimitedMachines.sum(of: ["oom_kill"], in: "oom_kill_disable 1\nunder_oom 0\noom_kill 2\n") == 2)
  }
}
