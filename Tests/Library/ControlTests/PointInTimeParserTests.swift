import Borealis
import BorealisClusterDirectory
import Foundation
import Testing

@Suite struct PointInTimeParserTests {
  /// 2026-12-21 14:03:10 UTC.
  private static let second: UInt64 = 1_797_861_790_000_000_000
  private func point(_ text: String) throws -> PointInTime {
    try PointInTimeParser.point(
      text, now: Date(timeIntervalSince1970: 1_797_870_000), zone: try #require(TimeZone(identifier: "Europe/Berlin")))
  }

  @Test(arguments: [
    ("2026-12-21 14:03:10Z", PointInTime.time(second)), ("2026-12-21T15:03:10+01:00", .time(second)),
    (" 2026-12-21 09:03:10 -05\r\n", .time(second)), ("2026-12-21 15:03:10", .time(second)),
    ("15:03:10", .time(second)),
    ("2026-12-21 14:03:10.871 UTC", .time(second + 871_999_999)), ("10 min ago", .ago(.seconds(600))),
    ("1.5H AGO", .ago(.seconds(5400))), ("lsn:12", .lsn(12)), ("snapshot:before", .snapshot("before")),
    ("Now", .latest), ("1h30m ago", .ago(.seconds(5400))), ("@1797861790", .time(second)),
    ("20261221T140310Z", .time(second)), ("Mon Dec 21 15:03:10 CET 2026", .time(second)),
    ("Mon Dec 21 09:03:10 AM EST 2026", .time(second)), ("Mon 21 Dec 2026 03:03:10 PM CET", .time(second)),
    ("Mon, 21 Dec 2026 19:33:10 +0530", .time(second)), ("Mon Dec 21 18:03:10 +04 2026", .time(second)),
    ("2026-12-21 14:03:10 GMT", .time(second)), ("2026-12-21 14:03:10 Etc/UTC", .time(second)),
    ("2026-12-21 19:33:10 Asia/Kolkata", .time(second)), ("Dec 21 15:03:10", .time(second)),
    ("21.12.2026 15:03:10", .time(second)), ("yesterday 15:03:10", .time(second - 86_400_000_000_000)),
    ("2026-12-21", .time(1_797_807_600_000_000_000)), ("2026-12-21 12:00 am", .time(1_797_807_600_000_000_000)),
  ]) func isRead(text: String, expected: PointInTime) throws { #expect(try point(text) == expected) }

  @Test(arguments: [
    "", "yesterday", "10 min", "2026-02-30 10:00", "25:00", "lsn:-1", "2026-10-25 02:30", "2026-03-29 02:30",
    "1797861790", "12/11/2026 10:00", "14:03 IST", "14:03 UTC+1", "14:03 UTC +1", "14:03 Europe/Berln", "14:03 +25",
    "Tue Dec 21 15:03:10 2026", "mon 14:03", "Dec 21", "13:00 pm", "1h30 ago", "1,5h ago", "14:03.5", "14:03 14:04",
  ])
  func isRefused(text: String) { #expect(throws: ControlError.self) { try point(text) } }

  @Test(arguments: ["lsn:0/19280F0", "0/19280F0"]) func aPostgreSQLPositionIsExplained(text: String) {
    #expect(#expect(throws: ControlError.self) { try point(text) }?.description.contains("PostgreSQL WAL") == true)
  }

  /// The test changes `TZ`, so it runs in a process of its own.
  @Test func aLocalTimeMeansWhatItMeansToTheCLibrary() async {
    await #expect(processExitsWith: .success) { try PointInTimeParserTests.checkFormsOfTZ() }
  }
  private static func checkFormsOfTZ() throws {
    func parse(_ text: String) throws -> PointInTime { try PointInTimeParser.point(text) }
    let copy = NSTemporaryDirectory() + "borealis-zone-\(UUID().uuidString)"
    try Data(contentsOf: URL(filePath: "/usr/share/zoneinfo/Asia/Kolkata")).write(to: URL(filePath: copy))
    defer { unlink(copy) }
    for (zone, clock) in [
      ("IST-5:30", "19:33:10"), (":Asia/Kolkata", "19:33:10"), (":" + copy, "19:33:10"), (copy, "19:33:10"),
      ("UTC+3", "11:03:10"), ("<-03>3", "11:03:10"), ("", "14:03:10"), ("CET-1CEST,M3.5.0,M10.5.0/3", "15:03:10"),
    ] {
      setenv("TZ", zone, 1)
      #expect(try parse("2026-12-21 \(clock)") == .time(second), "TZ=\(zone)")
      #expect(PointInTimeParser.describe(nanoseconds: second).hasPrefix("2026-12-21 \(clock) "), "TZ=\(zone)")
    }
    #expect(PointInTimeParser.describe(.time(second)) == "2026-12-21 15:03:10 +01:00 (2026-12-21 14:03:10 UTC)")
    #expect(try parse("2026-10-25 02:30 CEST") == parse("2026-10-25 00:30Z"))
    #expect(try parse("2026-10-25 02:30 CET") == parse("2026-10-25 01:30Z"))
    for text in ["2026-10-25 02:30", "2026-03-29 02:30", "2026-07-01 12:00 CET"] {
      #expect(throws: ControlError.self) { try parse(text) }
    }
    let hours = ["01", "02", "02", "03"].map { "2026-10-25 \($0):00,1\n" }.joined()
    #expect(try LoadTrace(text: "time,processors\n" + hours).moments.map { $0.time % 86_400 / 3600 } == [23, 0, 1, 2])
    // This zone sets its clocks back by half an hour.
    setenv("TZ", "Australia/Lord_Howe", 1)
    #expect(throws: ControlError.self) { try parse("2026-04-05 01:45") }
  }
}
