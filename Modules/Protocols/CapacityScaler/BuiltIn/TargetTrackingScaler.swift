import BorealisClusterModel
public import BorealisCore

/// Keeps as many readers as hold their mean load at a target: eager to add, careful to remove.
///
/// Readers are added, several at once, when the load was above the target for a fifth of `scaleOutCooldown`. One is
/// removed when the others would have stayed below nine tenths of the target for three times `scaleInCooldown`. After
/// each change of their number the cooldowns pass first. Without a reader, the writer's load counts.
///
/// Source: Aurora user guide, "Amazon Aurora Auto Scaling with Aurora Replicas".
public struct TargetTrackingScaler: ReaderScaler, Hashable {
  /// What is held, as the mean of the readers.
  public enum Target: Hashable, Sendable {
    /// This share of a reader's processors, above 0 and up to 1; of its greatest size where it is serverless.
    case cpu(Double)
    /// So many connections, 1 or more.
    case connections(Int)
  }
  /// Source: as the type's.
  public static let defaultCooldown = Duration.seconds(300)
  private static let cooldowns = Duration.zero...Duration.seconds(86_400)

  /// The least and the most readers outside of the schedule's windows.
  public let range: ClosedRange<Int>
  /// What is held.
  public let target: Target
  /// The least time between a change and more readers.
  public let scaleOutCooldown: Duration
  /// The least time between a change and fewer readers.
  public let scaleInCooldown: Duration
  /// Other ranges at some times; they hold at once.
  public let schedule: Schedule<Int>

  private var count: Int?
  private var changedAt: Instant?
  private var aboveSince: Instant?
  private var belowSince: Instant?

  /// Makes a scaler; what is wrong with it (`problem`) is told when a configuration is checked.
  ///
  /// Ranges lie within 0...15, and cooldowns within a day.
  public init(
    _ range: ClosedRange<Int>, target: Target, scaleOutCooldown: Duration = defaultCooldown,
    scaleInCooldown: Duration = defaultCooldown, schedule: Schedule<Int> = [:]
  ) {
    (self.range, self.target, self.schedule) = (range, target, schedule)
    (self.scaleOutCooldown, self.scaleInCooldown) = (scaleOutCooldown, scaleInCooldown)
  }

  /// What is wrong with its settings, and what would be right; nil where it may be used.
  public var problem: (reason: String, remedy: String)? {
    if bounds.lowerBound < 0 || bounds.upperBound > 15 {
      return ("is \(bounds.lowerBound) to \(bounds.upperBound) readers", "give 0 to 15")
    }
    for cooldown in [scaleOutCooldown, scaleInCooldown] where !Self.cooldowns.contains(cooldown) {
      return ("has a cooldown of \(cooldown)", "give 0 to 86400 seconds")
    }
    return switch target {
    case .cpu(let share) where !(share > 0 && share <= 1):
      ("holds \(plain(share)) of the processors", "give a share above 0 and up to 1, such as 0.6")
    case .connections(let count) where count < 1: ("holds \(count) connections", "give 1 or more")
    default: nil
    }
  }

  /// The least and the most at any time.
  public var bounds: ClosedRange<Int> { schedule.hull(with: range) }

  /// How many readers there shall be.
  public mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int {
    func hasPassed(_ time: Duration, since moment: Instant?) -> Bool {
      moment.map { .nanoseconds(now.nanoseconds - min(now, $0).nanoseconds) >= time } ?? false
    }
    let readers = cluster.readers
    if let count, count != readers.count { (changedAt, aboveSince, belowSince) = (now, nil, nil) }
    count = readers.count
    let demand = (readers.isEmpty ? cluster.instances : readers).reduce(0) { $0 + share(of: $1) }
    // The writer carries the load of one reader where there is none.
    aboveSince = demand > Double(max(1, readers.count)) ? aboveSince ?? now : nil
    let rest = readers.count == 1 ? 1 - (cluster.writer.map(share) ?? 0) : Double(readers.count - 1)
    belowSince = demand < 0.9 * rest ? belowSince ?? now : nil
    var wanted = readers.count
    if hasPassed(scaleOutCooldown / 5, since: aboveSince),
      changedAt == nil || hasPassed(scaleOutCooldown, since: changedAt)
    {
      wanted = Int(min(16, demand).rounded(.up))
    } else if hasPassed(scaleInCooldown * 3, since: belowSince) {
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
