import BorealisSystem

/// A day of the Gregorian calendar.
struct CalendarDate: Equatable {
  var year: Int
  var month: Int
  var day: Int

  /// The seconds from the start of 1970 to the start of this day, in UTC.
  ///
  /// A day or month that is too large carries over, so that January 32 is February 1.
  var start: Int {
    // The year is taken to begin in March, which puts the leap day at its end.
    let (years, months) = ((year * 12 + month - 3) / 12, (year * 12 + month - 3) % 12)
    let days = years * 365 + years / 4 - years / 100 + years / 400 + (153 * months + 2) / 5 + day - 719_469
    return days * 86_400
  }
  /// The day of the week, where Sunday is 0.
  var weekday: Int { ((start / 86_400 + 4) % 7 + 7) % 7 }
  /// Whether the calendar has this day.
  var exists: Bool { CalendarDate(containing: start) == self }
}

extension CalendarDate {
  /// Creates the day in UTC that contains a time, which is given in seconds since 1970.
  init(containing seconds: Int) {
    var (time, fields) = (time_t(seconds), tm())
    gmtime_r(&time, &fields)
    self.init(fields)
  }
  init(_ fields: tm) {
    self.init(year: Int(fields.tm_year) + 1900, month: Int(fields.tm_mon) + 1, day: Int(fields.tm_mday))
  }
}
