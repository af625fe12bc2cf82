public import BorealisComputeEngine
import BorealisParsing
public import Foundation

extension Date: SQLConvertible {
  /// The date as TEXT in UTC with microseconds, such as `2026-03-01 12:00:00.250000Z`.
  ///
  /// PostgreSQL accepts it as a `timestamptz`, MySQL and MariaDB as a `DATETIME`, and SQLite's date functions can read
  /// it. For the years 0 to 9999, the texts sort in chronological order. A date that is not finite, or is more than
  /// about 292,000 years from 1970, is a REAL number of seconds since 1970 instead.
  public var sqlValue: SQLValue {
    guard let micros = Int(exactly: (timeIntervalSince1970 * 1_000_000).rounded()) else {
      return .real(timeIntervalSince1970)
    }
    return .text(TimestampFormatter.dateAndTime(microseconds: micros) + "Z")
  }
  /// Creates a date from a timestamp in text form, a date without a time, or a number of seconds since 1970.
  ///
  /// A timestamp's fraction and offset are optional, and the default time zone is UTC.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .integer(let seconds): self.init(timeIntervalSince1970: Double(seconds))
    case .real(let seconds) where seconds.isFinite: self.init(timeIntervalSince1970: seconds)
    case .text(let text):
      guard let seconds = ISOTimestamp(text)?.interval else { return nil }
      self.init(timeIntervalSince1970: seconds)
    case .null, .real, .blob, .decimal: return nil
    }
  }
}
