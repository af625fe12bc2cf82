/// Formats moments so that `Timestamp` can parse them again.
package enum TimestampFormatter {
  /// Formats seconds since 1970 as `2026-12-21 15:03:10`, on a clock that is `offset` seconds ahead of UTC.
  package static func dateAndTime(_ seconds: Int, offset: Int = 0, separator: String = " ") -> String {
    let time: CalendarTime = CalendarTime(seconds + offset)
    return "\(time.year < 0 ? "-" : "")\(padded(abs(time.year), 4))-\(padded(time.month))-\(padded(time.day))"
      + "\(separator)\(padded(time.hour)):\(padded(time.minute)):\(padded(time.second))"
  }

  /// Formats microseconds since 1970 in UTC as `2026-12-21 14:03:10.250000`.
  package static func dateAndTime(microseconds: Int, separator: String = " ") -> String {
    let (seconds, rest) = microseconds.quotientAndRemainder(dividingBy: 1_000_000)
    return dateAndTime(rest < 0 ? seconds - 1 : seconds, separator: separator)
      + ".\(padded(rest < 0 ? rest + 1_000_000 : rest, 6))"
  }

  /// Formats an offset from UTC as `+01:00`, with seconds if it has any.
  package static func offset(_ seconds: Int) -> String {
    let size: Int = abs(seconds)
    return "\(seconds < 0 ? "-" : "+")\(padded(size / 3600)):\(padded(size / 60 % 60))"
      + (size % 60 == 0 ? "" : ":\(padded(size % 60))")
  }

  private static func padded(_ number: Int, _ width: Int = 2) -> String {
    let digits: String = String(number)
    return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
  }
}
