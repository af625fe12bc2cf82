import BorealisSystem

/// The offsets from UTC that a time zone has over time.
///
/// All times are seconds since 1970. Two `TimeZoneRules` are equal if they have the same name.
package struct TimeZoneRules: Hashable, Sendable {
  /// The offset that applies at some moment.
  package struct Offset: Hashable, Sendable {
    /// The seconds by which local time is ahead of UTC.
    package let seconds: Int
    /// The abbreviation, such as `CEST`.
    package let abbreviation: String

    package init(seconds: Int, abbreviation: String) { (self.seconds, self.abbreviation) = (seconds, abbreviation) }
  }
  private static let loaded = Guarded<[String: TimeZoneRules]>([:])

  /// The name, such as `Europe/Berlin`.
  package let name: String
  /// Returns the offset at a moment.
  package let offset: @Sendable (Int) -> Offset

  package init(name: String, offset: @escaping @Sendable (Int) -> Offset) { (self.name, self.offset) = (name, offset) }

  /// The time zone of this process as the C library defines it, from `TZ` or `/etc/localtime`.
  ///
  /// `TimeZone.current` takes a path or a POSIX rule in `TZ` for UTC, and reverses the sign of `UTC+3`.
  package static let local = TimeZoneRules(name: "local") { moment in
    var (time, fields) = (time_t(moment), tm())
    tzset()
    guard localtime_r(&time, &fields) != nil else { return Offset(seconds: 0, abbreviation: "UTC") }
    // The offset is computed from the local date and time, because `tm_gmtoff` omits the leap seconds in zones that
    // count them.
    let clock = Int(fields.tm_hour) * 3600 + Int(fields.tm_min) * 60 + Int(fields.tm_sec)
    let day = CalendarTime(year: Int(fields.tm_year) + 1900, month: Int(fields.tm_mon) + 1, day: Int(fields.tm_mday))
    return Offset(
      seconds: day.startOfDay + clock - moment,
      abbreviation: fields.tm_zone.map { String(cString: $0) } ?? "")
  }

  /// Returns a zone that is always this many seconds ahead of UTC.
  package static func fixed(_ seconds: Int) -> TimeZoneRules {
    let offset = Offset(seconds: seconds, abbreviation: TimestampFormatter.offset(seconds))
    return TimeZoneRules(name: offset.abbreviation) { _ in offset }
  }

  /// Loads a zone of the system's time zone database, ignoring letter case; returns nil if there is no such zone.
  ///
  /// The C library can use only one zone for each process, so the database is read directly.
  package static func named(_ name: some StringProtocol) -> TimeZoneRules? {
    let key = name.lowercased()
    if let known = loaded.withLock({ $0[key] }) { return known }
    let root = getenv("TZDIR").map { String(cString: $0) } ?? "/usr/share/zoneinfo"
    var path: [String] = []
    for part in key.split(separator: "/", omittingEmptySubsequences: false) {
      let entries = Files.names(in: ([root] + path).joined(separator: "/"))
      guard part.first != ".", let entry = entries.first(where: { $0.lowercased() == part }) else { return nil }
      path.append(entry)
    }
    let found = path.joined(separator: "/")
    guard let file = TimeZoneFile(Files.bytes(of: "\(root)/\(found)")) else { return nil }
    let zone = TimeZoneRules(name: found) { file.offset(at: $0) }
    loaded.withLock { $0[key] = zone }
    return zone
  }

  /// Returns the moments at which the zone's clocks show `clock`, in ascending order.
  ///
  /// `clock` is a local date and time, converted to seconds as if it were UTC. The result is empty if the clocks skip
  /// that time, as when daylight saving time begins. It has two moments if the clocks show that time twice, as when
  /// daylight saving time ends.
  func moments(showing clock: Int) -> [Int] {
    let offsets = Set([-86_400, 0, 86_400].map { offset(clock + $0).seconds })
    return offsets.filter { offset(clock - $0).seconds == $0 }.map { clock - $0 }.sorted()
  }

  package static func == (left: TimeZoneRules, right: TimeZoneRules) -> Bool { left.name == right.name }
  package func hash(into hasher: inout Hasher) { hasher.combine(name) }
}
