import BorealisClusterModel
public import BorealisCore

/// Keeps as many readers as are needed to hold their mean load at a target.
///
/// Readers are added, several at once, when the load has been above the target for a fifth of `scaleOutCooldown`. One
/// reader is removed when, for three times `scaleInCooldown`, the load has been so low that the remaining readers could
/// have served it at less than 90 % of the target. After each change in the number of readers, an addition waits at
/// least `scaleOutCooldown`, and a removal at least `scaleInCooldown`. In a cluster without readers, the writer's load
/// is used.
///
/// Source: Aurora user guide, "Amazon Aurora Auto Scaling with Aurora Replicas".
public struct TargetTrackingScaler: ReaderScaler, Hashable {
  /// The mean load of the readers that the scaler maintains.
  public enum Target: Hashable, Sendable {
    /// A CPU utilization above 0 and up to 1, relative to the maximum capacity if the reader is serverless.
    case cpu(Double)
    /// A number of connections per reader, at least 1.
    case connections(Int)
  }
  /// Five minutes, as in Aurora.
  public static let defaultCooldown = Duration.seconds(300)

  /// The minimum and maximum number of readers outside the windows of the schedule.
  public let range: ClosedRange<Int>
  /// The mean load that the scaler maintains.
  public let target: Target
  /// The minimum time between a change and the addition of readers.
  public let scaleOutCooldown: Duration
  /// The minimum time between a change and the removal of a reader.
  public let scaleInCooldown: Duration
  /// Ranges that replace `range` at certain times, and take effect without waiting for a cooldown.
  public let schedule: Schedule<Int>

  private var count: Int?
  private var changedAt: Instant?
  private var aboveSince: Instant?
  private var belowSince: Instant?

  /// Creates a scaler, whose settings are checked when the configuration is validated.
  ///
  /// Ranges must lie within 0...15, and a cooldown is at most a day.
  public init(
    _ range: ClosedRange<Int>, target: Target, scaleOutCooldown: Duration = defaultCooldown,
    scaleInCooldown: Duration = defaultCooldown, schedule: Schedule<Int> = [:]
  ) {
    (self.range, self.target, self.schedule) = (range, target, schedule)
    (self.scaleOutCooldown, self.scaleInCooldown) = (scaleOutCooldown, scaleInCooldown)
  }

  /// What is wrong with the settings and how to correct it, or nil if they are valid.
  public var problem: (reason: String, remedy: String)? {
    if let problem = readerScalingProblem(bounds, cooldowns: [scaleOutCooldown, scaleInCooldown]) { return problem }
    return switch target {
    case .cpu(let share) where !(share > 0 && share <= 1):
      ("has a CPU target of \(plain(share))", "specify a value above 0 and up to 1, such as 0.6")
    case .connections(let count) where count < 1: ("has a target of \(count) connections", "specify 1 or more")
    default: nil
    }
  }

  /// The minimum and maximum number of readers at any time.
  public var bounds: ClosedRange<Int> { schedule.hull(with: range) }

  /// Returns the number of readers that holds the target.
  public mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int {
    let readers = cluster.readers
    if let count, count != readers.count { (changedAt, aboveSince, belowSince) = (now, nil, nil) }
    count = readers.count
    let demand = (readers.isEmpty ? cluster.instances : readers).reduce(0) { $0 + share(of: $1) }
    // Without readers, the writer serves the reads, and counts as one reader.
    aboveSince = demand > Double(max(1, readers.count)) ? aboveSince ?? now : nil
    // `rest` is the load that could be served at the target with one reader fewer. Without the last reader, that is
    // what the writer can take in addition to its own load.
    let rest = readers.count == 1 ? 1 - (cluster.writer.map(share) ?? 0) : Double(readers.count - 1)
    belowSince = demand < 0.9 * rest ? belowSince ?? now : nil
    var wanted = readers.count
    if now.isAtLeast(scaleOutCooldown / 5, after: aboveSince),
      changedAt == nil || now.isAtLeast(scaleOutCooldown, after: changedAt)
    {
      wanted = Int(min(16, demand).rounded(.up))
    } else if now.isAtLeast(scaleInCooldown * 3, after: belowSince) {
      wanted -= 1
    }
    let range = schedule.bounds(at: cluster.wallClockSeconds) ?? range
    return min(range.upperBound, max(range.lowerBound, wanted))
  }

  /// The load of an instance, where 1 is the target.
  private func share(of load: InstanceLoad) -> Double {
    let share =
      switch target {
      case .cpu(let target): load.processorsUsed / (load.capacityMax ?? load.capacity).processors / target
      case .connections(let target): Double(load.connections) / Double(target)
      }
    return share > 0 ? min(1000, share) : 0
  }
}

extension ReaderScaler where Self == TargetTrackingScaler {
  /// Readers whose mean load is held at a target, as in `.targetTracking(1...8, target: .cpu(0.6))`.
  public static func targetTracking(
    _ range: ClosedRange<Int>, target: TargetTrackingScaler.Target
  ) -> TargetTrackingScaler {
    TargetTrackingScaler(range, target: target)
  }
}
