#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// A timestamp as database engines and AWS write it, such as `2026-12-21 15:03:10.871+01`.
///
/// `Date.ISO8601FormatStyle` cannot read these: it has no optional parts, and it accepts February 30 and trailing text.
package struct ISOTimestamp: Sendable {
  /// The whole seconds since 1970.
  package let seconds: Int
  /// The decimal point and the digits after it, or nothing.
  package let fraction: Substring

  /// The seconds since 1970 with their fraction.
  package var interval: Double { Double(seconds) + (Double("0" + fraction) ?? 0) }

  /// Parses a date with an optional time after a space or `T`, and fails if it is malformed or does not exist.
  ///
  /// The seconds, their fraction and the offset are optional, and the default time zone is UTC.
  package init?(_ text: String) {
    let isBC: Bool = text.hasSuffix(" BC")
    var rest: Substring.UTF8View = text.dropLast(isBC ? 3 : 0).utf8
    func digits() -> Substring.UTF8View { rest.prefix { (48...57).contains($0) } }
    func number(_ count: Int = 2) -> Int? {
      let part: Substring.UTF8View = digits().prefix(count)
      rest.removeFirst(part.count)
      return part.count == count ? part.reduce(0) { $0 * 10 + Int($1 - 48) } : nil
    }
    func take(_ symbol: Unicode.Scalar) -> Bool { rest.first == UInt8(ascii: symbol) && rest.popFirst() != nil }

    let isNegative: Bool = !isBC && take("-")
    guard (4...6).contains(digits().count), let year = number(digits().count), take("-"), let month = number(),
      take("-"), let day = number()
    else { return nil }
    var time: CalendarTime = CalendarTime(year: isBC ? 1 - year : isNegative ? -year : year, month: month, day: day)
    var (second, fraction): (Int, Substring) = (0, "")
    if !rest.isEmpty {
      guard take(" ") || take("T"), let hour = number(), take(":"), let minute = number() else { return nil }
      (time.hour, time.minute) = (hour, minute)
      if take(":") {
        // A leap second counts as the first second of the next minute.
        guard let written = number(), written <= 60 else { return nil }
        second = written
        if take(".") {
          fraction = "." + Substring(digits())
          guard fraction != "." else { return nil }
          rest.removeFirst(digits().count)
        }
      }
    }
    let sign: Int = take("+") ? 1 : take("-") ? -1 : 0
    if sign == 0 { _ = take("Z") }
    // PostgreSQL's offsets have seconds for dates before the introduction of time zones.
    for (unit, limit) in [(3600, 24), (60, 60), (1, 60)] where sign != 0 && (unit == 3600 || !rest.isEmpty) {
      if unit < 3600 { _ = take(":") }
      guard let count = number(), count < limit else { return nil }
      second -= sign * count * unit
    }
    guard rest.isEmpty, let start = time.seconds else { return nil }
    (self.seconds, self.fraction) = (start + second, fraction)
  }
}

/// The form `20261221T140310Z`, which AWS Signature Version 4 uses.
package enum BasicTimestamp {
  private static let style: Date.ISO8601FormatStyle = .init(dateSeparator: .omitted, timeSeparator: .omitted)

  /// Formats seconds since 1970.
  package static func text(_ seconds: Int) -> String { style.format(Date(timeIntervalSince1970: Double(seconds))) }

  /// Returns the seconds since 1970, or nil unless the text is exactly what `text(_:)` gives for them.
  package static func seconds(_ text: String) -> Int? {
    guard text.utf8.count == 16, let date: Date = try? style.parse(text), style.format(date) == text else { return nil }
    return Int(date.timeIntervalSince1970)
  }
}
