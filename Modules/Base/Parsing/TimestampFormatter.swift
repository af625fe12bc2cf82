/// Formats moments so that `Timestamp` can parse them again.
package enum TimestampFormatter {
  /// Formats seconds since 1970 as `2026-12-21 15:03:10`, on a clock that is `offset` seconds ahead of UTC.
  package static func dateAndTime(_ seconds: Int, offset: Int) -> String {
    let date = CalendarDate(containing: seconds + offset)
    return "\(date.year)-\(padded(date.month))-\(padded(date.day)) \(clock(seconds + offset - date.start))"
  }

  /// Formats an offset from UTC as `+01:00`, with seconds if it has any.
  package static func offset(_ seconds: Int) -> String {
    (seconds < 0 ? "-" : "+") + String(clock(abs(seconds)).dropLast(seconds % 60 == 0 ? 3 : 0))
  }

  private static func clock(_ seconds: Int) -> String {
    "\(padded(seconds / 3600)):\(padded(seconds / 60 % 60)):\(padded(seconds % 60))"
  }
  private static func padded(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
}
