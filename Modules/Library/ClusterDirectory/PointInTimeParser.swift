import Borealis
import BorealisParsing
import Foundation

/// Parses and describes the points in time that commands accept.
package enum PointInTimeParser {
  /// The most common forms, for help texts.
  package static let forms =
    """
    latest, '10 min ago', '2026-12-21 14:03:10' (local time, unless followed by Z, an offset such as +01:00 or a time \
    zone), 14:03 (today), 'yesterday 14:03', the output of `date`, @SECONDS since 1970, lsn:8123311, or snapshot:NAME
    """

  /// Parses a point in time, with local times in the time zone of the C library, which `date` also uses.
  package static func point(_ written: String, now: Date = Date()) throws(ControlError) -> PointInTime {
    try point(written, now: now, local: .local)
  }
  /// Parses a point in time, with local times in the given time zone.
  package static func point(_ written: String, now: Date = Date(), zone: TimeZone) throws(ControlError) -> PointInTime {
    let rules = TimeZoneRules(name: zone.identifier) { moment in
      TimeZoneRules.Offset(
        seconds: zone.secondsFromGMT(for: Date(timeIntervalSince1970: Double(moment))), abbreviation: "")
    }
    return try point(written, now: now, local: rules)
  }
  /// Parses a duration such as `7d`, `10 min` or `1h30m`, and returns nil if the text is not one.
  package static func span(_ written: String) -> Duration? { DurationParser.duration(written) }

  /// Formats a `.time` or `.ago` point as a date and time, and returns nil for other points, such as an LSN.
  package static func describe(_ point: PointInTime, now: Date = Date()) -> String? {
    switch point {
    case .time(let nanoseconds): describe(nanoseconds: nanoseconds)
    case .ago(let span):
      describe(nanoseconds: UInt64(max(0, now.timeIntervalSince1970 - span / .seconds(1))) * 1_000_000_000)
    default: nil
    }
  }
  /// Describes a moment as `2026-12-21 15:03:10 +01:00 (2026-12-21 14:03:10 UTC)`, or only in UTC if local time is UTC.
  package static func describe(nanoseconds: UInt64) -> String {
    let (seconds, milliseconds) = (Int(nanoseconds / 1_000_000_000), Int(nanoseconds / 1_000_000 % 1000))
    let fraction = milliseconds == 0 ? "" : String(format: ".%03d", milliseconds)
    let universal = "\(TimestampFormatter.dateAndTime(seconds, offset: 0))\(fraction) UTC"
    let offset = TimeZoneRules.local.offset(seconds).seconds
    guard offset != 0 else { return universal }
    let local = TimestampFormatter.dateAndTime(seconds, offset: offset)
    return "\(local)\(fraction) \(TimestampFormatter.offset(offset)) (\(universal))"
  }

  private static func point(_ written: String, now: Date, local: TimeZoneRules) throws(ControlError) -> PointInTime {
    let text = written.trimmingCharacters(in: .whitespacesAndNewlines).lowercased()
    if text == "latest" || text == "now" { return .latest }
    if let match = text.wholeMatch(of: /lsn[: ]\s*([0-9]+)/), let lsn = UInt64(match.1) { return .lsn(lsn) }
    if let match = text.wholeMatch(of: /snapshot[: ]\s*(\S+)/) { return .snapshot(String(match.1)) }
    if text.hasSuffix("ago"), let span = span(String(text.dropLast(3))) { return .ago(span) }
    func invalid(_ reason: String) -> ControlError { ControlError("invalid point in time '\(written)': \(reason)") }
    if text.wholeMatch(of: /(?:lsn[: ]\s*)?[0-9a-f]{1,8}\/[0-9a-f]{5,8}|lsn[: ]\s*[0-9a-f]+\/[0-9a-f]+/) != nil {
      throw invalid(
        """
        it is a PostgreSQL WAL position, which is unrelated to the LSNs of the volume; specify a time, or a volume LSN \
        as `borealis status` and `borealis backups` print it, such as lsn:8123311
        """)
    }
    let parsed: Timestamp?
    do { parsed = try Timestamp.parse(text, now: Int(now.timeIntervalSince1970), local: local) } catch {
      throw invalid(error.description)
    }
    guard let parsed, let seconds = parsed.moments.first, (0..<18_000_000_000).contains(seconds) else {
      throw ControlError("invalid point in time '\(written)'; use one of these forms: \(forms)")
    }
    guard parsed.moments.count == 1 else {
      let choices = parsed.moments.map { "'\(TimestampFormatter.dateAndTime($0, offset: 0))Z'" }
      throw ControlError(
        """
        '\(written)' is ambiguous because it occurred twice when the clocks were set back; specify \
        \(choices.joined(separator: " or ")), or add an offset such as +02:00
        """)
    }
    // A fraction of a second is padded with nines. Commit times are printed with their last digits cut off, so padding
    // with zeros would give a time just before the commit whose printed time the user has entered.
    let nanoseconds = parsed.fraction.isEmpty ? 0 : UInt64((parsed.fraction + "999999999").prefix(9)) ?? 0
    return .time(UInt64(seconds) * 1_000_000_000 + nanoseconds)
  }
}
