import BorealisSystem

/// Notices that a process gets too little CPU time, from waits that end more than a second late.
final class OverloadDetector: Sendable {
  private let lateAt: Guarded<ContinuousClock.Instant?> = Guarded(nil)

  /// Whether a wait has ended late in the last 15 seconds.
  var isOverloaded: Bool { lateAt.withLock { $0 }.map { platform.now - $0 < .seconds(15) } ?? false }

  func wait(for signal: any Signal, milliseconds: UInt64) {
    let limit: ContinuousClock.Instant = platform.now + .milliseconds(milliseconds + 1000)
    signal.wait(milliseconds: milliseconds)
    if platform.now > limit, platform.plantedBug != .ignoreOverload { lateAt.withLock { $0 = platform.now } }
  }
}
