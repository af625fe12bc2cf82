import Borealis
import Foundation

/// Moments as people write them.
public enum PointInTimeParser {
  /// The forms, for a help text.
  public static let forms =
    """
    latest, '10 min ago', '2026-12-21 14:03:10' (local time, unless followed by Z or an offset such as +01:00), \
    14:03 (today), lsn:8123311, or snapshot:NAME
    """
  private static let units: [(names: [String], seconds: Double)] = [
    (["s", "sec", "secs", "second", "seconds"], 1), (["m", "min", "mins", "minute", "minutes"], 60),
    (["h", "hour", "hours"], 3600), (["d", "day", "days"], 86400), (["w", "week", "weeks"], 604_800),
  ]

  /// Reads a moment.
  public static func point(_ written: String, now: Date = Date(), zone: TimeZone = .current) throws(ControlError)
    -> PointInTime
  {
    let text = written.trimmingCharacters(in: .whitespacesAndNewlines).lowercased()
    if text == "latest" || text == "now" { return .latest }
    if let match = text.wholeMatch(of: /lsn[: ]\s*([0-9]+)/), let lsn = UInt64(match.1) { return .lsn(lsn) }
    if let match = text.wholeMatch(of: /snapshot[: ]\s*(\S+)/) { return .snapshot(String(match.1)) }
    if text.hasSuffix("ago"), let span = span(String(text.dropLast(3))) { return .ago(span) }
    guard let time = try time(text, now, zone) else {
      throw ControlError("invalid point in time '\(written)'; use one of these forms: \(forms)")
    }
    return .time(time)
  }
  /// Reads `7d`, `10 min` and the like; nil where it is none.
  public static func span(_ written: String) -> Duration? {
    guard let match = written.lowercased().wholeMatch(of: /\s*([0-9]{1,9}(?:\.[0-9]+)?)\s*([a-z]+)\s*/),
      let count = Double(match.1), let unit = units.first(where: { $0.names.contains(String(match.2)) })
    else { return nil }
    return .seconds(count * unit.seconds)
  }

  /// Nanoseconds since 1970.
  ///
  /// A fraction stands for the end of its last digit, so that a time that was shown names its commit.
  private static func time(_ text: String, _ now: Date, _ zone: TimeZone) throws(ControlError) -> UInt64? {
    let form =
      /(?:(\d{4})-(\d\d)-(\d\d)[ t])?(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*(z|utc|[+-]\d\d(?::?\d\d)?)?/
    guard let match = text.wholeMatch(of: form.asciiOnlyDigits()) else { return nil }
    var calendar = Calendar(identifier: .gregorian)
    calendar.timeZone = zone
    if let given = match.8 {
      let digits = (given.filter(\.isNumber) + "0000").prefix(4)
      let offset = ((Int(digits.prefix(2)) ?? 0) * 60 + (Int(digits.suffix(2)) ?? 0)) * (given.first == "-" ? -60 : 60)
      guard let fixed = TimeZone(secondsFromGMT: offset) else { return nil }
      calendar.timeZone = fixed
    }
    var parts = calendar.dateComponents([.year, .month, .day], from: now)
    if let year = match.1, let month = match.2, let day = match.3 {
      (parts.year, parts.month, parts.day) = (Int(year), Int(month), Int(day))
    }
    (parts.hour, parts.minute, parts.second) = (Int(match.4), Int(match.5), match.6.flatMap { Int($0) } ?? 0)
    func shows(_ date: Date) -> Bool {
      let shown = calendar.dateComponents([.year, .month, .day, .hour, .minute, .second], from: date)
      return [\DateComponents.year, \.month, \.day, \.hour, \.minute, \.second].allSatisfy {
        shown[keyPath: $0] == parts[keyPath: $0]
      }
    }
    guard let date = calendar.date(from: parts), shows(date), (0..<1.8e10).contains(date.timeIntervalSince1970) else {
      return nil
    }
    if shows(date + 3600) || shows(date - 3600) {
      throw ControlError(
        """
        '\(text)' is ambiguous because it occurred twice in the local time zone; add an offset such as +02:00, or \
        specify UTC with Z
        """)
    }
    return UInt64(date.timeIntervalSince1970) * 1_000_000_000
      + (match.7.flatMap { UInt64(($0 + "999999999").prefix(9)) } ?? 0)
  }
}

/// The former name of `PointInTimeParser`.
@available(*, deprecated, renamed: "PointInTimeParser")
public typealias WrittenMoment = PointInTimeParser
