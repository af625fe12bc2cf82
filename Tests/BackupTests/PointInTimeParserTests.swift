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
    ("Now", .latest),
  ]) func isRead(text: String, expected: PointInTime) throws { #expect(try point(text) == expected) }

  @Test(arguments: [
    "", "yesterday", "10 min", "2026-02-30 10:00", "25:00", "lsn:-1", "2026-10-25 02:30", "2026-03-29 02:30",
  ])
  func isRefused(text: String) { #expect(throws: ControlError.self) { try point(text) } }
}
