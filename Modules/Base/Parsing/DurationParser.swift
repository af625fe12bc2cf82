/// Parses durations in command-line options, in scaler settings, and in the target of a point-in-time recovery.
package enum DurationParser {
  private static let units: [(names: [Substring], length: Duration)] = [
    (["ms", "msec", "msecs", "millisecond", "milliseconds"], .milliseconds(1)),
    (["s", "sec", "secs", "second", "seconds"], .seconds(1)),
    (["m", "min", "mins", "minute", "minutes"], .seconds(60)),
    (["h", "hr", "hrs", "hour", "hours"], .seconds(3600)), (["d", "day", "days"], .seconds(86_400)),
    (["w", "week", "weeks"], .seconds(604_800)),
  ]

  /// Parses a text such as `90s`, `10 min`, `1.5h` or `1h30m`, and returns nil if it is not a duration.
  ///
  /// Letter case is ignored, and units must be in descending order. A number without a unit is accepted only if it is
  /// the whole text and there is a `defaultUnit`.
  package static func duration(_ text: some StringProtocol, defaultUnit: Duration? = nil) -> Duration? {
    var rest = text.lowercased().drop(while: \.isWhitespace)
    if rest.first == "+" { rest.removeFirst() }
    var (total, previous) = (Duration.zero, Duration?.none)
    repeat {
      let number = rest.take { $0.isNumber || $0 == "." }
      rest.take(while: \.isWhitespace)
      let name = rest.take(while: \.isLetter)
      rest.take(while: \.isWhitespace)
      let isBare = name.isEmpty && rest.isEmpty && previous == nil
      guard let unit = isBare ? defaultUnit : units.first(where: { $0.names.contains(name) })?.length,
        previous.map({ unit < $0 }) ?? true, let part = multiple(number, of: unit)
      else { return nil }
      (total, previous) = (total + part, unit)
    } while !rest.isEmpty
    return total
  }

  /// Multiplies in integers, so that `0.3s` is exactly 300 milliseconds.
  private static func multiple(_ number: Substring, of unit: Duration) -> Duration? {
    let parts = number.split(separator: ".", omittingEmptySubsequences: false)
    guard parts.count <= 2, let whole = parts[0].isEmpty && parts.count == 2 ? 0 : parts[0].decimal(digits: 1...9)
    else { return nil }
    guard parts.count == 2 else { return unit * whole }
    guard parts[1].decimal(digits: 1...18) != nil, let billionths = Int((parts[1] + "00000000").prefix(9)) else {
      return nil
    }
    return unit * whole + unit / 1_000_000_000 * billionths
  }
}
