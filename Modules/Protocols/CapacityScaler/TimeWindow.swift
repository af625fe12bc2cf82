import BorealisParsing

/// A period on certain days of the week during which a scaler has a different minimum and maximum.
///
///     TimeWindow.weekdays(8..<18)
///     TimeWindow([.saturday], from: 22 * 60, to: 2 * 60, utcOffsetMinutes: 60)
///     try TimeWindow.weekdays(8..<18).in(timeZone: "Europe/Berlin")
public struct TimeWindow: Hashable, Sendable, CustomStringConvertible {
  /// A day of the week.
  public enum Day: Int, CaseIterable, Sendable {
    /// The days, from Monday on.
    case monday, tuesday, wednesday, thursday, friday, saturday, sunday
    /// The first three letters of the day's name.
    var name: String { String("\(self)".prefix(3)) }
  }
  private static let minutesOfDay = 1440

  /// The days on which the window begins.
  public let days: Set<Day>
  /// The minute of the day at which the window begins, 0 to 1439.
  public let from: Int
  /// The exclusive end as a minute of the day, 0 to 1440; if `to <= from`, the window ends on the next day.
  public let to: Int
  /// The offset of local time from UTC, -1439 to 1439 minutes; it is 0 if the window has a `timeZone`.
  public let utcOffsetMinutes: Int
  private var zone: TimeZoneRules?
  /// The name of the time zone whose clocks the window follows, or nil if it has a fixed offset.
  public var timeZone: String? { zone?.name }

  /// Creates a window, and clamps values that are out of range.
  public init(_ days: Set<Day>, from: Int, to: Int, utcOffsetMinutes: Int = 0) {
    self.days = days
    self.from = min(Self.minutesOfDay - 1, max(0, from))
    self.to = min(Self.minutesOfDay, max(0, to))
    self.utcOffsetMinutes = min(Self.minutesOfDay - 1, max(1 - Self.minutesOfDay, utcOffsetMinutes))
  }
  /// Returns a window that covers `hours`, within 0 to 24, from Monday to Friday.
  public static func weekdays(_ hours: Range<Int>, utcOffsetMinutes: Int = 0) -> TimeWindow {
    TimeWindow(Set(Day.allCases.prefix(5)), hours, utcOffsetMinutes)
  }
  /// Returns a window that covers `hours`, within 0 to 24, on every day.
  public static func daily(_ hours: Range<Int>, utcOffsetMinutes: Int = 0) -> TimeWindow {
    TimeWindow(Set(Day.allCases), hours, utcOffsetMinutes)
  }
  private init(_ days: Set<Day>, _ hours: Range<Int>, _ offset: Int) {
    let hours = hours.clamped(to: 0..<24)
    self.init(
      hours.isEmpty ? [] : days, from: hours.lowerBound * 60, to: hours.upperBound * 60, utcOffsetMinutes: offset)
  }

  /// Returns the same days and hours in a time zone, including its daylight saving time.
  ///
  /// - Parameter timeZone: A name from the system's time zone database, such as `Europe/Berlin`, or `local` for the
  ///   time zone of the process that runs the scaler.
  /// - Throws: A `ScalerError` if the database has no such zone.
  public func `in`(timeZone: String) throws(ScalerError) -> TimeWindow {
    var window = TimeWindow(days, from: from, to: to)
    if timeZone.lowercased() == "utc" { return window }
    window.zone = timeZone.lowercased() == "local" ? .local : .named(timeZone)
    guard window.zone == nil else { return window }
    throw ScalerError(
      description: "the time zone '\(timeZone)' is unknown; use an offset such as +01:00, or a name from "
        + "/usr/share/zoneinfo (the package tzdata) such as Europe/Berlin")
  }

  /// Returns whether a time, in seconds since 1970, lies within the window.
  public func contains(_ wallClockSeconds: UInt64) -> Bool {
    let week = 7 * Self.minutesOfDay
    let offset = zone.map { $0.offset(Int(min(wallClockSeconds, 1 << 40))).seconds / 60 } ?? utcOffsetMinutes
    // `minute` counts from a Monday, so three days are added, because 1970 began on a Thursday. Adding a whole week
    // keeps the difference below from becoming negative.
    let minute = Int(wallClockSeconds / 60 % UInt64(week)) + 3 * Self.minutesOfDay + offset + week
    let length = to > from ? to - from : to - from + Self.minutesOfDay
    return days.contains { (minute - $0.rawValue * Self.minutesOfDay - from) % week < length }
  }

  /// The window in the form that `BuiltInScalers` parses, such as `mon,tue 08:00-18:00 +01:00`.
  public var description: String {
    func clock(_ minutes: Int) -> String { "\("0\(minutes / 60)".suffix(2)):\("0\(minutes % 60)".suffix(2))" }
    let list = Day.allCases.filter(days.contains)
    var names = list.map(\.name).joined(separator: ",")
    if let first = list.first, let last = list.last, list.count > 2, last.rawValue - first.rawValue == list.count - 1 {
      names = list.count == 7 ? "daily" : "\(first.name)-\(last.name)"
    }
    let offset = utcOffsetMinutes == 0 ? "" : " \(utcOffsetMinutes > 0 ? "+" : "-")\(clock(abs(utcOffsetMinutes)))"
    return "\(names) \(clock(from))-\(clock(to))\(zone.map { " \($0.name)" } ?? offset)"
  }
}

/// Bounds that change with the time of day.
public struct Schedule<Bound: Comparable & Hashable & Sendable>: Hashable, Sendable, ExpressibleByDictionaryLiteral {
  /// A window, and the bounds within it.
  public struct Entry: Hashable, Sendable {
    /// When the bounds hold.
    public let window: TimeWindow
    /// The minimum and the maximum during the window.
    public let bounds: ClosedRange<Bound>
  }
  /// The windows; if several contain a moment, the first one applies.
  public private(set) var entries: [Entry] = []

  /// Creates a schedule from a literal such as `[.weekdays(8..<18): 4...16]`.
  public init(dictionaryLiteral entries: (TimeWindow, ClosedRange<Bound>)...) {
    for (window, bounds) in entries { add(window, bounds) }
  }
  /// Adds a window after the others.
  public mutating func add(_ window: TimeWindow, _ bounds: ClosedRange<Bound>) {
    entries.append(Entry(window: window, bounds: bounds))
  }

  func bounds(at wallClockSeconds: UInt64) -> ClosedRange<Bound>? {
    entries.first { $0.window.contains(wallClockSeconds) }?.bounds
  }
  /// Returns the smallest range that contains `otherwise` and the bounds of all windows.
  func hull(with otherwise: ClosedRange<Bound>) -> ClosedRange<Bound> {
    entries.reduce(otherwise) { min($0.lowerBound, $1.bounds.lowerBound)...max($0.upperBound, $1.bounds.upperBound) }
  }
}
