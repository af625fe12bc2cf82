public import BorealisClusterModel
public import BorealisCore

/// A scaler that grows an instance immediately, shrinks it gradually and can pause it, like Aurora Serverless v2.
///
/// The *demand* is the capacity that the load would fill, by CPU or by memory. An instance may use more CPU than its
/// current capacity provides, so the measured use is not cut off at that capacity, and one measurement shows how far
/// the instance must grow.
///
/// - When the demand exceeds 90 % of the capacity, the instance grows until the demand is 70 %.
/// - After a minute in which the demand was at most 56 % of the capacity, the instance shrinks by about an eighth every
///   15 s, for as long as that condition holds.
/// - A reader in promotion tier 0 or 1 is at least as large as the writer, as far as its range allows, so that it can
///   take over the writer's load.
/// - If the range starts at 0, the capacity becomes 0 once no instance has had a client for `pauseAfter`.
public struct ServerlessScaler: CapacityScaler, Hashable {
  /// The default of `pauseAfter`: five minutes, as in the Aurora user guide, "Scaling to zero ACUs".
  public static let defaultPause = Duration.seconds(300)
  private static let pauses = Duration.seconds(1)...Duration.seconds(86_400)
  private static let (growAbove, target, shrinkBelow) = (0.9, 0.7, 0.8)
  private static let (holdNanoseconds, stepNanoseconds): (UInt64, UInt64) = (60_000_000_000, 15_000_000_000)

  /// The minimum and maximum capacity in ACU outside the windows of the schedule.
  public let range: ClosedRange<Double>
  /// How long the cluster must be unused before it pauses, or nil for `defaultPause`.
  public let pauseAfter: Duration?
  /// Ranges that replace `range` at certain times.
  public let schedule: Schedule<Double>

  /// The last result in half ACUs, which was returned at `lastAt`.
  private var lastHalves = 0
  private var lastAt: Instant?
  /// The earliest time of the next reduction, or nil while the load needs the current size.
  private var shrinkAt: Instant?
  /// The peak requirement in half ACUs since the last reduction, or since the load became low.
  private var peak = 0

  /// Creates a scaler, whose settings are checked when the configuration is validated.
  ///
  /// - Parameters:
  ///   - range: A range within 0 to 256 ACU in multiples of 0.5, with a maximum of at least 0.5.
  ///   - pauseAfter: One second to one day; allowed only if the minimum is 0 at some time.
  ///   - schedule: Ranges that replace `range` at certain times.
  public init(_ range: ClosedRange<Double>, pauseAfter: Duration? = nil, schedule: Schedule<Double> = [:]) {
    (self.range, self.pauseAfter, self.schedule) = (range, pauseAfter, schedule)
  }

  /// What is wrong with the settings and how to correct it, or nil if they are valid.
  public var problem: (reason: String, remedy: String)? {
    for range in [range] + schedule.entries.map(\.bounds) {
      let isInSteps = [range.lowerBound, range.upperBound].allSatisfy { Double(Self.halves($0)) == $0 * 2 }
      guard !isInSteps || range.upperBound == 0 else { continue }
      return (
        "has a range of \(plain(range.lowerBound)) to \(plain(range.upperBound)) ACU",
        "specify multiples of 0.5 from 0 to 256, with a maximum of at least 0.5"
      )
    }
    guard let pauseAfter else { return nil }
    if bounds.lowerBound.acu > 0 {
      return ("has a pause delay, but its minimum is above 0 ACU", "start the range at 0")
    }
    return Self.pauses.contains(pauseAfter) ? nil : ("pauses after \(pauseAfter)", "specify 1 to 86400 seconds")
  }

  /// The minimum and maximum capacity at any time.
  public var bounds: ClosedRange<InstanceCapacity> {
    let all = schedule.hull(with: range)
    return Self.capacity(Self.halves(all.lowerBound))...Self.capacity(Self.halves(all.upperBound))
  }
  /// The smallest capacity at which the instance runs.
  public var initial: InstanceCapacity { bounds.nearest(to: .leastRunning) }

  /// Returns the next capacity, based on the current capacity and load.
  public mutating func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
    if lastAt == now { return Self.capacity(lastHalves) }
    let range = schedule.bounds(at: cluster.wallClockSeconds) ?? range
    let (least, most) = (Self.halves(range.lowerBound), Self.halves(range.upperBound))
    var size = Self.halves(instance.capacity.acu)
    // If the instance was enlarged without this scaler, as in a failover, the one-minute wait before shrinking
    // restarts.
    if size > lastHalves { shrinkAt = nil }
    size = follow(instance, from: max(1, size), now: now)
    // The rule for tiers 0 and 1 comes from the Aurora user guide, "How Aurora Serverless v2 works".
    if instance.role == .reader, instance.tier <= 1, let writer = cluster.writer {
      size = max(size, Self.halves(writer.capacity.acu))
    }
    if least == 0, ([instance] + cluster.instances).allSatisfy(isUnused) { size = 0 }
    (lastHalves, lastAt) = (min(most, max(least, size)), now)
    return Self.capacity(lastHalves)
  }

  private mutating func follow(_ load: InstanceLoad, from size: Int, now: Instant) -> Int {
    // Sizes are in half ACUs, each of which provides an eighth of a CPU and 1 GiB of memory.
    let demand = min(1024, max(load.processorsUsed * 8, Double(load.memoryWanted.value) / Double(1 << 30)))
    let needed = max(1, Int((demand / Self.target).rounded(.up)))
    guard Double(needed) <= Self.shrinkBelow * Double(size) else {
      shrinkAt = nil
      return demand > Self.growAbove * Double(size) ? needed : size
    }
    guard let due = shrinkAt else {
      (shrinkAt, peak) = (now.advanced(byNanoseconds: Self.holdNanoseconds), needed)
      return size
    }
    peak = max(peak, needed)
    guard now >= due else { return size }
    defer { (shrinkAt, peak) = (now.advanced(byNanoseconds: Self.stepNanoseconds), needed) }
    return min(size, max(peak, size - max(1, size / 8)))
  }
  private func isUnused(_ load: InstanceLoad) -> Bool {
    load.connections <= 0 && Duration.nanoseconds(load.idleNanoseconds) >= pauseAfter ?? Self.defaultPause
  }

  private static func halves(_ acu: Double) -> Int { acu > 0 ? Int(min(256, acu) * 2) : 0 }
  private static func capacity(_ halves: Int) -> InstanceCapacity { InstanceCapacity(acu: Double(halves) / 2) }
}

extension CapacityScaler where Self == ServerlessScaler {
  /// An instance that scales within a range of ACUs, as in `.serverless(0.5...16)`, and can pause if that includes 0.
  public static func serverless(
    _ range: ClosedRange<Double>, pauseAfter: Duration? = nil, schedule: Schedule<Double> = [:]
  ) -> ServerlessScaler {
    ServerlessScaler(range, pauseAfter: pauseAfter, schedule: schedule)
  }
}

/// Formats a number without a trailing `.0`.
package func plain(_ number: Double) -> String {
  number == number.rounded() && abs(number) < 1e15 ? "\(Int(number))" : "\(number)"
}
