/// The parts of a timestamp, before a time zone is applied to them.
struct TimestampFields {
  private enum Field { case year, month, day, weekday, daysAgo, clock, halfDay }
  private static let months = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
  ]
  private static let weekdays = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"]

  private var values: [Field: Int] = [:]
  /// The digits after the decimal point of the seconds.
  private(set) var fraction: Substring = ""
  /// The offset, abbreviation or name of the time zone.
  private(set) var zone: Substring?

  /// Reads words in lower case, and fails if one is malformed or a field occurs twice.
  init?(_ words: [Substring]) throws(TimestampError) {
    for word in words {
      guard try add(word.last == "," ? word.dropLast() : word) else { return nil }
    }
  }

  /// Returns the local date and time as seconds since 1970-01-01 00:00 local time, or nil if the fields are incomplete
  /// or cannot be combined.
  ///
  /// `today` is the current local time in the same form.
  func clockSeconds(today: Int?) throws(TimestampError) -> Int? {
    var clock = values[.clock] ?? 0
    if let half = values[.halfDay] {
      guard (3600..<13 * 3600).contains(clock) else { return nil }
      clock = clock % 43_200 + half * 43_200
    }
    guard let month = values[.month], let day = values[.day] else {
      let isPartial = [Field.year, .month, .day, .weekday].contains { values[$0] != nil }
      guard let today, values[.clock] != nil, !isPartial else { return nil }
      return CalendarTime(today).startOfDay - (values[.daysAgo] ?? 0) * 86_400 + clock
    }
    guard values[.daysAgo] == nil, let year = values[.year] ?? today.map({ CalendarTime($0).year }) else {
      return nil
    }
    var date = CalendarTime(year: year, month: month, day: day)
    if values[.year] == nil, let today {
      // Timestamps in logs often omit the year, so it is inferred. That requires a time of day, because "Dec 26" alone
      // could also mean December 2026.
      guard values[.clock] != nil else { return nil }
      // A date that would begin more than a day in the future is taken to be in the previous year.
      if date.startOfDay > today + 86_400 { date.year -= 1 }
    }
    guard let start = date.seconds else {
      throw TimestampError(description: "the calendar has no such day; check the date")
    }
    guard values[.weekday].map({ $0 == date.weekday }) ?? true else {
      throw TimestampError(description: "the day of the week does not match the date; check the date")
    }
    return start + clock
  }

  private mutating func set(_ field: Field, _ value: Int?) -> Bool {
    guard let value else { return false }
    return values.updateValue(value, forKey: field) == nil
  }

  private mutating func add(_ word: Substring) throws(TimestampError) -> Bool {
    guard word.first?.isNumber == true else { return addName(word) }
    if let day = word.decimal(digits: 1...2) { return set(.day, day) }
    if let year = word.decimal(digits: 4...4) { return set(.year, year) }
    var rest = word
    let date = rest.take { $0.isNumber || "-/.".contains($0) }
    if rest.first == ":" { return addClock(word) }
    guard rest.first == "t" else { return try addDate(date) && (rest.isEmpty || rest == "z" && addName(rest)) }
    rest.removeFirst()
    guard date.decimal(digits: 8...8) != nil else { return try addDate(date) && addClock(rest) }
    let digits = Array(rest.take(while: \.isNumber))
    let pairs = stride(from: 0, to: digits.count, by: 2).map { String(digits[$0...].prefix(2)) }
    return try addDate("\(date.prefix(4))-\(date.dropFirst(4).prefix(2))-\(date.suffix(2))"[...])
      && addClock("\(pairs.joined(separator: ":"))\(rest)"[...])
  }

  private mutating func addName(_ word: Substring) -> Bool {
    func index(in names: [String]) -> Int? { names.firstIndex { $0 == word || $0.prefix(3) == word } }
    if let month = index(in: Self.months) { return set(.month, month + 1) }
    if let weekday = index(in: Self.weekdays) { return set(.weekday, weekday) }
    switch word {
    case "at": return true
    case "today", "yesterday": return set(.daysAgo, word == "today" ? 0 : 1)
    case "am", "pm": return set(.halfDay, word == "am" ? 0 : 1)
    default:
      guard zone == nil, !word.isEmpty else { return false }
      zone = word
      return true
    }
  }

  private mutating func addDate(_ text: Substring) throws(TimestampError) -> Bool {
    guard let separator = text.first(where: { !$0.isNumber }) else { return false }
    var parts = text.split(separator: separator, omittingEmptySubsequences: false)
    guard parts.count == 3 else { return false }
    if separator == ".", parts[2].count == 4 { parts.reverse() }
    guard parts[0].count == 4 else {
      throw TimestampError(
        description: "the order of day, month and year is ambiguous; write the date in the form 2026-12-21")
    }
    return set(.year, parts[0].decimal(digits: 4...4)) && set(.month, parts[1].decimal(digits: 1...2))
      && set(.day, parts[2].decimal(digits: 1...2))
  }

  /// Reads a time such as `14:03:10.871`, and a zone or `pm` that follows it without a space.
  private mutating func addClock(_ word: Substring) -> Bool {
    var rest = word
    let clock = rest.take { $0.isNumber || $0 == ":" }
    if rest.first == "." || rest.first == "," {
      rest.removeFirst()
      fraction = rest.take(while: \.isNumber)
      guard fraction.decimal(digits: 1...9) != nil, clock.count(where: { $0 == ":" }) == 2 else { return false }
    }
    guard clock.contains(":"), let seconds = clock.signedSeconds, seconds < 86_400 else { return false }
    return set(.clock, seconds) && (rest.isEmpty || addName(rest))
  }
}
