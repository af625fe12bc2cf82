#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// A date and a time of day in the proleptic Gregorian calendar, which SQL and ISO 8601 use; the year 0 is 1 BC.
///
/// Foundation's calendar is Julian before October 1582 and ends in 4713 BC. The Gregorian calendar repeats every 400
/// years, so each date is moved by whole cycles into the years after 1970 before Foundation sees it. Only whole seconds
/// pass through `Date`, because a `Double` would round nanoseconds.
package struct CalendarTime: Equatable, Sendable {
  private static let cycle: (years: Int, seconds: Int) = (400, 146_097 * 86_400)
  private static let calendar: Calendar = {
    var calendar: Calendar = Calendar(identifier: .gregorian)
    calendar.timeZone = .gmt
    return calendar
  }()

  package var year: Int
  package var month: Int
  package var day: Int
  package var hour: Int = 0
  package var minute: Int = 0
  package var second: Int = 0

  /// The seconds since 1970 if this is a time in UTC, or nil if the calendar or the clock has no such time.
  package var seconds: Int? {
    guard (1...12).contains(month), (1...31).contains(day), (0..<24).contains(hour), (0..<60).contains(minute),
      (0..<60).contains(second)
    else { return nil }
    let start: Int = startOfDay
    return day <= 28 || CalendarTime(start).day == day ? start + hour * 3600 + minute * 60 + second : nil
  }

  /// The seconds from the start of 1970 to the start of this day, in UTC.
  ///
  /// A day that is too large carries over, so that January 32 is February 1.
  var startOfDay: Int {
    let (cycles, years) = Self.divide(year - 2000, by: Self.cycle.years)
    guard let date: Date = Self.calendar.date(from: DateComponents(year: 2000 + years, month: month, day: day)) else {
      preconditionFailure("the month \(month) or the day \(day) has too many digits")
    }
    return Int(date.timeIntervalSince1970) + cycles * Self.cycle.seconds
  }

  /// The day of the week, where Sunday is 0; 1970 began on a Thursday.
  var weekday: Int { Self.divide(startOfDay / 86_400 + 4, by: 7).remainder }

  /// Divides so that the remainder is never negative.
  private static func divide(_ number: Int, by divisor: Int) -> (quotient: Int, remainder: Int) {
    let (quotient, remainder) = number.quotientAndRemainder(dividingBy: divisor)
    return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
  }
}

extension CalendarTime {
  /// Creates the time that a clock in UTC shows at a number of seconds since 1970.
  package init(_ seconds: Int) {
    let (cycles, rest) = Self.divide(seconds, by: Self.cycle.seconds)
    let date: Date = Date(timeIntervalSince1970: Double(rest))
    let parts: DateComponents = Self.calendar.dateComponents([.year, .month, .day], from: date)
    self.init(
      year: (parts.year ?? 0) + cycles * Self.cycle.years, month: parts.month ?? 0, day: parts.day ?? 0,
      hour: rest / 3600 % 24, minute: rest / 60 % 60, second: rest % 60)
  }

  /// Creates a time from six numbers, from the year to the second, and fails for any other count.
  package init?(fields: [Int]) {
    guard fields.count == 6 else { return nil }
    self.init(year: fields[0], month: fields[1], day: fields[2], hour: fields[3], minute: fields[4], second: fields[5])
  }
}
