/// A point in monotonic time, in nanoseconds from an arbitrary start.
///
/// State machines never read a clock. They receive `now` with each event, so the simulator can use virtual time.
public struct Instant: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Nanoseconds since the start.
  public let nanoseconds: UInt64
  /// Creates an instant from nanoseconds since the start.
  @inlinable public init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }
  /// The start.
  @inlinable public static var zero: Instant { Instant(nanoseconds: 0) }
  /// The instant this much later; saturates.
  @inlinable public func advanced(byNanoseconds count: UInt64) -> Instant {
    let (sum, overflow) = nanoseconds.addingReportingOverflow(count)
    return Instant(nanoseconds: overflow ? .max : sum)
  }
  /// The instant this many milliseconds later; saturates.
  @inlinable public func advanced(byMilliseconds count: UInt64) -> Instant {
    let (product, overflow) = count.multipliedReportingOverflow(by: 1_000_000)
    return advanced(byNanoseconds: overflow ? .max : product)
  }
  /// Returns the next multiple of `interval` nanoseconds.
  ///
  /// Timers that use it expire together, so an idle process wakes up once for all of them.
  package func next(multipleOf interval: UInt64) -> Instant {
    interval == 0 ? self : advanced(byNanoseconds: interval - nanoseconds % interval)
  }
  /// Nanoseconds from `earlier` to here, or 0 if `earlier` is later.
  @inlinable public func nanoseconds(since earlier: Instant) -> UInt64 {
    nanoseconds > earlier.nanoseconds ? nanoseconds - earlier.nanoseconds : 0
  }
  /// Whether `lhs` is earlier.
  @inlinable public static func < (lhs: Instant, rhs: Instant) -> Bool { lhs.nanoseconds < rhs.nanoseconds }
  /// Milliseconds with three decimals.
  public var description: String {
    let micro = nanoseconds / 1000
    let fraction = String(micro % 1000)
    return "\(micro / 1000).\(String(repeating: "0", count: 3 - fraction.count))\(fraction)ms"
  }
}
