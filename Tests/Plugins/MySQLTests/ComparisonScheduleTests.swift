import Borealis
import Testing

@testable import BorealisMySQL

@Suite struct ComparisonScheduleTests {
  static func name(_ table: String) -> TableName { TableName(database: "d", table: table) }
  static func at(_ seconds: Double) -> Instant { Instant(nanoseconds: UInt64(seconds * 1e9)) }

  /// Runs a schedule in virtual time, in which each step works for 50 ms and takes a second.
  struct Driver {
    var schedule = ComparisonSchedule(replaced: [], now: .zero)
    var seconds = 0.0
    /// The marker of each table; one above 0 has been modified.
    var markers: [String: Int] = [:]
    var outcomes: [String: TableScan.Outcome] = [:]
    /// The tables whose comparison never ends.
    var endless: Set<String> = []
    var finished: [String] = []
    var effects: [ComparisonSchedule.Effect] = []

    mutating func run(for duration: Double) {
      let end = seconds + duration
      while seconds < end {
        seconds += 1
        guard let job = schedule.next(now: at(seconds)) else {
          #expect(schedule.dueAt > at(seconds))
          continue
        }
        schedule.spend(seconds: 0.05)
        guard case .compare(let table) = job else {
          for (table, marker) in markers { schedule.observe(name(table), marker: marker, isModified: marker > 0) }
          _ = schedule.endSurvey(isSkipped: false)
          continue
        }
        guard !endless.contains(table.table) else { continue }
        finished.append(table.table)
        if let effect = schedule.finish(table, outcomes[table.table] ?? .equal, now: at(seconds)) {
          effects.append(effect)
        }
      }
    }
  }

  @Test func changedTablesComeFirstAndOthersOnceADay() {
    var driver = Driver(markers: ["a": 0, "b": 0, "y": 1, "z": 1])
    driver.run(for: 3600)
    #expect(driver.finished.first == "y" && driver.finished.last == "b" && driver.finished.count == 4)
    driver.markers["a"] = 1
    driver.run(for: 10)
    #expect(driver.finished.dropFirst(4) == ["a"])
    driver.run(for: 86_000)
    #expect(driver.finished.dropFirst(5).sorted() == ["b", "y", "z"])
  }
  @Test func largeTablesKeepNoOtherWaiting() {
    var driver = Driver(markers: ["large": 1, "old": 0, "small": 0], endless: ["large"])
    driver.run(for: 60)
    #expect(driver.finished == ["old", "small"])
    driver.markers["small"] = 1
    driver.run(for: 12)
    #expect(driver.finished == ["old", "small", "small"])
  }
  @Test func aChangeDuringAComparisonCausesAnother() {
    var driver = Driver(markers: ["a": 1], endless: ["a"])
    driver.run(for: 10)
    driver.markers["a"] = 2
    driver.run(for: 10)
    driver.endless = []
    driver.run(for: 600)
    #expect(driver.finished == ["a", "a"])
  }
  @Test func aTableCausesOneReplacement() {
    var driver = Driver(markers: ["a": 1], outcomes: ["a": .differs("its rows")])
    driver.run(for: 10)
    #expect(driver.effects == [.replace])
    driver.schedule = ComparisonSchedule(replaced: driver.schedule.replaced, now: Self.at(10))
    driver.run(for: 3600)
    #expect(driver.effects == [.replace, .reportLasting] && driver.finished.count > 3)
    #expect(driver.schedule.differences == [Self.name("a"): "its rows"])

    driver.outcomes = ["a": .incomplete("x"), "b": .differs("its rows")]
    driver.markers["b"] = 1
    driver.run(for: 700)
    #expect(driver.effects.dropFirst(2).first == .replace && driver.schedule.differences.count == 2)
    (driver.outcomes, driver.markers["b"]) = ([:], nil)
    driver.run(for: 3600)
    #expect(driver.effects.last == .reportEqual && driver.schedule.differences.isEmpty)
  }
  @Test func aTableThatCannotBeComparedIsReportedOnceAndRetriedLessOften() {
    var driver = Driver(markers: ["a": 1], outcomes: ["a": .incomplete("x")])
    driver.run(for: 3600)
    #expect(driver.effects == [.reportIncomplete("x")] && driver.finished.count == 6)
  }
  @Test func busyRowsAreLockedOnceAMinute() {
    var schedule = ComparisonSchedule(replaced: [], now: .zero)
    schedule.noteLock(now: Self.at(1))
    #expect(!schedule.mayLockBusyRows(now: Self.at(60)) && schedule.mayLockBusyRows(now: Self.at(61)))
  }

  @Test func theReadersShareTheWritersTimeAndReads() {
    let (pace, none) = (ComparisonPace(poolBytes: 512 << 20, readers: 3), ComparisonWork())
    #expect(abs(pace.pauseSeconds(writer: .init(seconds: 0.01), reader: .init(seconds: 0.01)) - 4) < 1e-6)
    #expect(abs(pace.pauseSeconds(writer: .init(bytes: (512 << 20) / 128), reader: none) - 3 * 1800 / 128.0) < 1e-6)
    #expect(ComparisonPace(poolBytes: 1 << 40).share == 0.05)
  }
  @Test func scalersDoNotSeeTheWorkOfAComparison() {
    var cost = ComparisonCost()
    cost.note(isRunning: true, now: Self.at(1))
    // A statement counts while it runs, but for no more than the server has used.
    #expect(cost.deducted(from: EngineUsage(processorNanoseconds: 5), now: Self.at(2)).processorNanoseconds == 0)
    cost.note(isRunning: false, now: Self.at(3))
    cost.note(readBytes: 300, poolBytes: 200, now: Self.at(3))
    let usage = cost.deducted(from: EngineUsage(processorNanoseconds: 3_000_000_005), now: Self.at(4))
    #expect(usage.processorNanoseconds == 2_000_000_000)
    #expect(usage.backgroundMemoryBytes == 200 && usage.backgroundReadBytes == 300)
    #expect(cost.deducted(from: usage, now: Self.at(400)).backgroundReadBytes == 0)
  }
}
