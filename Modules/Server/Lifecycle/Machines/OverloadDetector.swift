import BorealisSystem

/// Notices that a process gets too little CPU time, from waits that end more than a second late.
final class OverloadDetector: Sendable {
  /// The number of late waits that a single stall of the process does not explain, as two threads can wait.
  private static let lastingCount: Int = 3

  private let lateTimes: Guarded<[ContinuousClock.Instant]> = Guarded([])
  private var recentCount: Int { lateTimes.withLock { $0 }.count { platform.now - $0 < .seconds(15) } }

  /// Whether a wait has ended late in the last 15 seconds.
  var isOverloaded: Bool { recentCount > 0 }
  /// Whether that has happened repeatedly.
  var isLasting: Bool { recentCount == Self.lastingCount }

  func wait(for signal: any Signal, milliseconds: UInt64) {
    let limit: ContinuousClock.Instant = platform.now + .milliseconds(milliseconds + 1000)
    signal.wait(milliseconds: milliseconds)
    guard platform.now > limit, platform.plantedBug != .ignoreOverload else { return }
    lateTimes.withLock { $0 = $0.suffix(Self.lastingCount - 1) + [platform.now] }
  }
}
