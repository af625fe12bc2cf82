/// The reason why a text that has the form of a timestamp names no moment.
package struct TimestampError: Error, Sendable, CustomStringConvertible {
  /// The problem and its remedy.
  package let description: String
}

/// A date and time as people, programs and logs write it.
///
/// These are the accepted forms. Letter case is ignored, and each of them except the last may name a time zone.
///
///     2026-12-21 14:03:10.871        also with T, 2026/12/21, 21.12.2026, 2:03 PM, or without the time
///     20261221T140310Z
///     Mon Dec 21 14:03:10 CET 2026   the words in any order, as `date`, `date -R` and `journalctl` print them
///     14:03, yesterday 14:03
///     @1797861790
package struct Timestamp: Sendable {
  /// The abbreviations that have only one meaning in the time zone database, with their offsets in hours.
  private static let abbreviations: [Substring: Int] = [
    "wet": 0, "west": 1, "bst": 1, "cet": 1, "cest": 2, "eet": 2, "eest": 3, "sast": 2, "msk": 3, "hkt": 8, "awst": 8,
    "jst": 9, "kst": 9, "aest": 10, "aedt": 11, "nzst": 12, "nzdt": 13, "edt": -4, "est": -5, "mdt": -6, "mst": -7,
    "pdt": -7, "akdt": -8, "akst": -9, "hst": -10,
  ]
  private static let universal: [Substring] = ["z", "utc", "ut", "gmt", "etc/utc", "etc/gmt"]

  /// The moments that the text can mean, in seconds since 1970.
  ///
  /// There are two if the clocks of its time zone showed that time twice, and otherwise there is one.
  package let moments: [Int]
  /// The digits after the decimal point of the seconds.
  package let fraction: Substring
  /// Whether the text names no time zone.
  package let isLocal: Bool

  /// Parses a timestamp, and returns nil if the text has none of the accepted forms.
  ///
  /// - Parameters:
  ///   - text: The text.
  ///   - now: The current time in seconds since 1970, or nil to require a complete date.
  ///   - local: The time zone of a text that names none.
  package static func parse(_ text: some StringProtocol, now: Int?, local: TimeZoneRules = .local)
    throws(TimestampError) -> Timestamp?
  {
    let words = text.lowercased().split(whereSeparator: \.isWhitespace)
    if words.count == 1, words[0].first == "@" {
      let parts = words[0].dropFirst().split(separator: ".", omittingEmptySubsequences: false)
      guard let seconds = parts[0].decimal(digits: 1...10),
        parts.count == 1 || parts.count == 2 && parts[1].decimal(digits: 1...9) != nil
      else { return nil }
      return Timestamp(moments: [seconds], fraction: parts.count == 2 ? parts[1] : "", isLocal: false)
    }
    guard let fields = try TimestampFields(words) else { return nil }
    let named = fields.zone.flatMap(zone(named:))
    let zone = named ?? local
    guard let clock = try fields.clockSeconds(today: now.map { $0 + zone.offset($0).seconds }) else { return nil }
    var moments = zone.moments(showing: clock)
    if named == nil, let abbreviation = fields.zone {
      moments = [try moment(showing: clock, abbreviation, local)]
    } else if moments.isEmpty {
      throw TimestampError(
        description: "the time does not exist in the time zone '\(zone.name)', because the clocks were set forward "
          + "then; add an offset such as +01:00, or specify UTC with Z")
    }
    return Timestamp(moments: moments, fraction: fields.fraction, isLocal: fields.zone == nil)
  }

  /// Returns the zone for UTC, an offset or a name such as `Europe/Berlin`, and nil for an abbreviation such as CET.
  private static func zone(named name: Substring) -> TimeZoneRules? {
    if universal.contains(name) { return .fixed(0) }
    guard name.first == "+" || name.first == "-" else { return name.contains("/") ? .named(name) : nil }
    let written = name.dropFirst().decimal(digits: 4...4) == nil ? name : "\(name.prefix(3)):\(name.suffix(2))"[...]
    return written.signedSeconds.flatMap { abs($0) <= 18 * 3600 ? .fixed($0) : nil }
  }

  /// Returns the moment for a clock time that is given with a zone abbreviation such as CET.
  ///
  /// If the local zone uses the abbreviation, its offset there takes precedence over the one in `abbreviations`.
  private static func moment(showing clock: Int, _ abbreviation: Substring, _ local: TimeZoneRules)
    throws(TimestampError) -> Int
  {
    func applies(at moment: Int) -> Bool { local.offset(moment).abbreviation.lowercased() == abbreviation }
    let (matches, name) = (local.moments(showing: clock).filter(applies), abbreviation.uppercased())
    if matches.count == 1 { return matches[0] }
    // An abbreviation that the local zone uses only in another season is ambiguous. For example, "CET" in July can mean
    // either the local summer time or the winter offset, which are an hour apart.
    if (-2...2).contains(where: { applies(at: clock + $0 * 91 * 86_400) }) {
      throw TimestampError(
        description: "the local time zone does not use \(name) at that time; leave it out, or use an offset such as "
          + "+01:00")
    }
    guard let hours = abbreviations[abbreviation] else {
      throw TimestampError(
        description: "the time zone \(name) is unknown or has several meanings; use an offset such as +01:00, or a "
          + "name from /usr/share/zoneinfo (the package tzdata) such as Europe/Berlin")
    }
    return clock - hours * 3600
  }
}
