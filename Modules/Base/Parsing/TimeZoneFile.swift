/// A file of the time zone database, in the format TZif of RFC 8536, version 2 or later.
///
/// Foundation's `TimeZone` cannot replace it. On Linux it ignores the system's database and uses a copy that is as old
/// as the toolchain, so it is wrong by an hour for every zone whose rules have changed since.
struct TimeZoneFile: Sendable {
  typealias Offset = TimeZoneRules.Offset
  private static let headerBytes = 44

  private let first: Offset
  private let transitions: [(time: Int, offset: Offset)]
  /// The rule for the times after the last transition.
  private let rule: RecurringRule?

  /// Parses a file, and fails if it is malformed or counts leap seconds.
  init?(_ bytes: [UInt8]) {
    func number(at start: Int, size: Int) -> Int {
      bytes[(start + 1)..<(start + size)].reduce(Int(Int8(bitPattern: bytes[start]))) { $0 << 8 | Int($1) }
    }
    func block(at start: Int, timeSize: Int) -> (times: Int, types: Int, characters: Int, end: Int)? {
      guard start + Self.headerBytes <= bytes.count, bytes[start...].starts(with: "TZif".utf8) else { return nil }
      let counts = (0..<6).map { number(at: start + 20 + 4 * $0, size: 4) }
      guard counts.allSatisfy({ $0 >= 0 }), counts[2] == 0, counts[4] > 0 else { return nil }
      let sizes = [1, 1, 0, timeSize + 1, 6, 1]
      let end = zip(counts, sizes).reduce(start + Self.headerBytes) { $0 + $1.0 * $1.1 }
      return end <= bytes.count ? (counts[3], counts[4], counts[5], end) : nil
    }
    // The first block is skipped, because it has 32-bit times for programs that know only version 1 of the format.
    guard let old = block(at: 0, timeSize: 4), let data = block(at: old.end, timeSize: 8) else { return nil }
    let timesStart = old.end + Self.headerBytes
    let typesStart = timesStart + 9 * data.times
    let names = bytes[(typesStart + 6 * data.types)...].prefix(data.characters)
    let offsets = (0..<data.types).map { index in
      let name = names.dropFirst(Int(bytes[typesStart + 6 * index + 5])).prefix { $0 != 0 }
      return Offset(
        seconds: number(at: typesStart + 6 * index, size: 4), abbreviation: String(decoding: name, as: UTF8.self))
    }
    let indexes = bytes[(timesStart + 8 * data.times)..<typesStart].map { Int($0) }
    let footer = String(decoding: bytes[data.end...].filter { $0 != 10 }, as: UTF8.self)
    let rule = RecurringRule(footer)
    guard indexes.allSatisfy({ $0 < offsets.count }), rule != nil || footer.isEmpty else { return nil }
    (first, self.rule) = (offsets[0], rule)
    transitions = indexes.enumerated().map { (number(at: timesStart + 8 * $0.offset, size: 8), offsets[$0.element]) }
  }

  func offset(at moment: Int) -> Offset {
    if let rule, transitions.last.map({ $0.time <= moment }) ?? true { return rule.offset(at: moment) }
    return transitions.last { $0.time <= moment }?.offset ?? first
  }
}

/// A zone in the POSIX form of `TZ`, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
private struct RecurringRule: Sendable {
  /// The local time at which daylight saving time begins or ends in a given year.
  private typealias Change = @Sendable (_ year: Int) -> Int

  private let standard: TimeZoneRules.Offset
  private var daylight: (offset: TimeZoneRules.Offset, begin: Change, end: Change)?

  init?(_ text: String) {
    let parts = text.split(separator: ",")
    guard var rest = parts.first, let standard = Self.takeOffset(from: &rest, otherwise: nil) else { return nil }
    self.standard = standard
    if rest.isEmpty { return }
    guard parts.count == 3, let offset = Self.takeOffset(from: &rest, otherwise: standard.seconds + 3600),
      let begin = Self.change(parts[1]), let end = Self.change(parts[2])
    else { return nil }
    daylight = (offset, begin, end)
  }

  func offset(at moment: Int) -> TimeZoneRules.Offset {
    guard let daylight else { return standard }
    let year = CalendarTime(moment + standard.seconds).year
    let (begin, end) = (daylight.begin(year) - standard.seconds, daylight.end(year) - daylight.offset.seconds)
    let isDaylight = begin < end ? begin <= moment && moment < end : moment < end || begin <= moment
    return isDaylight ? daylight.offset : standard
  }

  private static func takeOffset(from rest: inout Substring, otherwise: Int?) -> TimeZoneRules.Offset? {
    let name = rest.first == "<" ? rest.take { $0 != ">" }.dropFirst() : rest.take(while: \.isLetter)
    rest.take { $0 == ">" }
    let written = rest.take { $0.isNumber || "+-:".contains($0) }
    // The sign is inverted, because POSIX offsets are positive west of Greenwich.
    guard !name.isEmpty, let seconds = written.isEmpty ? otherwise : written.signedSeconds.map({ -$0 }) else {
      return nil
    }
    return TimeZoneRules.Offset(seconds: seconds, abbreviation: String(name))
  }

  private static func change(_ text: Substring) -> Change? {
    let parts = text.split(separator: "/")
    guard let date = parts.first, let time = parts.count == 1 ? 7200 : parts[1].signedSeconds else { return nil }
    let numbers = date.drop(while: \.isLetter).split(separator: ".").compactMap { $0.decimal(digits: 1...3) }
    switch (date.first, numbers.count) {
    case ("M", 3):
      // The numbers are the month, the week of the month (5 is the last one) and the day of the week.
      return { year in
        var day = CalendarTime(year: year, month: numbers[0], day: 1)
        day.day += (numbers[2] - day.weekday + 7) % 7 + 7 * (numbers[1] - 1)
        if day.seconds == nil { day.day -= 7 }
        return day.startOfDay + time
      }
    case ("J", 1):
      // These days are counted from 1, without February 29.
      let (month, day) = numbers[0] < 60 ? (1, numbers[0]) : (3, numbers[0] - 59)
      return { CalendarTime(year: $0, month: month, day: day).startOfDay + time }
    case (_, 1): return { CalendarTime(year: $0, month: 1, day: numbers[0] + 1).startOfDay + time }
    default: return nil
    }
  }
}
