// This import is needed because the compiler may resolve `timespec` to its declaration in CBorealisSystem.
import CBorealisSystem

/// The clocks of the machine.
package enum SystemClock {
  /// Nanoseconds of monotonic time.
  package static var monotonic: UInt64 {
    var t = timespec()
    clock_gettime(CLOCK_MONOTONIC, &t)
    return UInt64(t.tv_sec) * 1_000_000_000 + UInt64(t.tv_nsec)
  }
  /// Returns the monotonic time `milliseconds` from now, limited so that it cannot overflow.
  static func monotonic(after milliseconds: UInt64) -> UInt64 {
    let now = monotonic
    return now + min(milliseconds, (.max - now) / 1_000_000) * 1_000_000
  }
  /// Nanoseconds since 1970.
  package static var wallClock: UInt64 {
    var t = timespec()
    clock_gettime(CLOCK_REALTIME, &t)
    return UInt64(t.tv_sec) * 1_000_000_000 + UInt64(t.tv_nsec)
  }
}
