public import BorealisComputeEngine
public import Foundation

extension Date: SQLConvertible {
  /// The date as TEXT in UTC with microseconds, such as `2026-03-01 12:00:00.250000Z`.
  ///
  /// PostgreSQL accepts it as a `timestamptz`, MySQL and MariaDB as a `DATETIME`, and SQLite's date functions can read
  /// it. For the years 0 to 9999, the texts sort in chronological order. A date that is not finite, or is more than
  /// about 292,000 years from 1970, is a REAL number of seconds since 1970 instead.
  public var sqlValue: SQLValue {
    guard let micros = Int64(exactly: (timeIntervalSince1970 * 1_000_000).rounded()) else {
      return .real(timeIntervalSince1970)
    }
    let (second, fraction) = micros.quotientAndRemainderFloored(by: 1_000_000)
    let (days, time) = second.quotientAndRemainderFloored(by: 86_400)
    let (year, month, day) = CivilDate.of(days: days)
    func two(_ n: Int64) -> String { n < 10 ? "0\(n)" : "\(n)" }
    func padded(_ n: Int64, _ digits: Int) -> String {
      let text = "\(n.magnitude)"
      return (n < 0 ? "-" : "") + String(repeating: "0", count: max(0, digits - text.count)) + text
    }
    return .text(
      "\(padded(year, 4))-\(two(month))-\(two(day)) \(two(time / 3600)):\(two(time / 60 % 60)):\(two(time % 60))"
        + ".\(padded(fraction, 6))Z")
  }
  /// Creates a date from a timestamp in text form, a date without a time, or a number of seconds since 1970.
  ///
  /// A timestamp's fraction and offset are optional, and the default time zone is UTC.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .integer(let seconds): self.init(timeIntervalSince1970: Double(seconds))
    case .real(let seconds) where seconds.isFinite: self.init(timeIntervalSince1970: seconds)
    case .text(let text):
      guard let seconds = CivilDate.seconds(in: text) else { return nil }
      self.init(timeIntervalSince1970: seconds)
    case .null, .real, .blob: return nil
    }
  }
}

/// Converts between day numbers and dates of the Gregorian calendar.
enum CivilDate {
  /// Returns the date that is `days` days after 1970-01-01.
  static func of(days: Int64) -> (year: Int64, month: Int64, day: Int64) {
    // Years begin in March here, so that a leap day is the last day of its year. An era is 400 years, or 146,097 days,
    // and 1970-01-01 is 719,468 days after 0000-03-01.
    let (era, dayOfEra) = (days + 719_468).quotientAndRemainderFloored(by: 146_097)
    let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
    let shifted = (5 * dayOfYear + 2) / 153
    let month = shifted < 10 ? shifted + 3 : shifted - 9
    return (yearOfEra + era * 400 + (month <= 2 ? 1 : 0), month, dayOfYear - (153 * shifted + 2) / 5 + 1)
  }
  /// Days from 1970-01-01 to a date.
  static func days(year: Int64, month: Int64, day: Int64) -> Int64 {
    let (era, yearOfEra) = (month <= 2 ? year - 1 : year).quotientAndRemainderFloored(by: 400)
    let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
    return era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
  }

  /// Parses a PostgreSQL, SQLite or ISO 8601 timestamp into seconds since 1970, or returns nil if it is invalid.
  static func seconds(in text: String) -> Double? {
    let isBC = text.hasSuffix(" BC")
    var rest = text.dropLast(isBC ? 3 : 0)
    func number(_ digits: Int) -> Int64? {
      let part = rest.prefix(digits)
      guard part.count == digits, part.allSatisfy({ $0.isASCII && $0.isNumber }) else { return nil }
      rest.removeFirst(digits)
      return Int64(part)
    }
    func take(_ characters: String) -> Bool {
      guard let first = rest.first, characters.contains(first) else { return false }
      rest.removeFirst()
      return true
    }
    let isNegative = !isBC && take("-")
    guard let digits = number(6) ?? number(5) ?? number(4) else { return nil }
    // The year 0 is 1 BC.
    let year = isBC ? 1 - digits : isNegative ? -digits : digits
    guard take("-"), let month = number(2), (1...12).contains(month), take("-"),
      let day = number(2),
      day > 0, of(days: days(year: year, month: month, day: day)) == (year, month, day)
    else { return nil }
    var seconds = Double(days(year: year, month: month, day: day) * 86_400)
    if rest.isEmpty { return seconds }
    guard take(" T"), let hour = number(2), hour < 24, take(":"), let minute = number(2), minute < 60 else {
      return nil
    }
    seconds += Double(hour * 3600 + minute * 60)
    if take(":") {
      guard let second = number(2), second <= 60 else { return nil }
      seconds += Double(second)
      if take(".") {
        let digits = rest.prefix { $0.isASCII && $0.isNumber }
        guard !digits.isEmpty, let fraction = Double("0." + digits) else { return nil }
        seconds += fraction
        rest.removeFirst(digits.count)
      }
    }
    if rest.isEmpty || rest == "Z" { return seconds }
    let isWest = rest.first == "-"
    guard take("+-"), let hours = number(2) else { return nil }
    var offset = hours * 3600
    // PostgreSQL's offsets have seconds for dates before the introduction of time zones.
    for unit: Int64 in [60, 1] where !rest.isEmpty {
      _ = take(":")
      guard let count = number(2) else { return nil }
      offset += count * unit
    }
    guard rest.isEmpty else { return nil }
    return seconds - Double(isWest ? -offset : offset)
  }
}

extension Int64 {
  /// Returns the floored quotient and the remainder, which is never negative.
  fileprivate func quotientAndRemainderFloored(by divisor: Int64) -> (Int64, Int64) {
    let (quotient, remainder) = quotientAndRemainder(dividingBy: divisor)
    return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
  }
}
