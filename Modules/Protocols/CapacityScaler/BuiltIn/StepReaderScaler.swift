import BorealisClusterModel
public import BorealisCore

/// Adds or removes a fixed number of readers when their mean load crosses a threshold.
///
///     StepReaderScaler(1...8, metric: .cpu, steps: [.above(0.7, add: 1), .above(0.9, add: 3), .below(0.3, remove: 1)])
///
/// Choose it to set the thresholds and the size of each step yourself. Readers are added when the metric has been above
/// a threshold for a minute, and removed when it has been below one for a minute. If several thresholds are crossed,
/// the highest applies for adding and the lowest for removing. After the number of readers has changed, the next step
/// waits for `scaleOutCooldown` or `scaleInCooldown`.
///
/// Readers are removed only if the mean load of the remaining ones would stay at or below the lowest threshold for
/// adding, so a constant load does not make their number oscillate. In a cluster without readers, the metric is that of
/// the writer.
public struct StepReaderScaler: ReaderScaler, Hashable {
  /// The quantity that is compared with the thresholds, as the mean over all readers.
  public struct Metric: Hashable, Sendable {
    let name: String
    /// CPU utilization from 0 to 1, relative to the maximum capacity if the reader is serverless.
    public static let cpu = Metric(name: "cpu")
    /// The number of open connections.
    public static let connections = Metric(name: "connections")
  }
  /// A threshold, and the change in the number of readers when the metric crosses it.
  public struct Step: Hashable, Sendable {
    let threshold: Double
    let isAdding: Bool
    let count: Int
    /// Adds `count` readers, 1 to 15, when the metric is above `threshold`.
    public static func above(_ threshold: Double, add count: Int) -> Step {
      Step(threshold: threshold, isAdding: true, count: count)
    }
    /// Removes `count` readers, 1 to 15, when the metric is below `threshold`.
    public static func below(_ threshold: Double, remove count: Int) -> Step {
      Step(threshold: threshold, isAdding: false, count: count)
    }
  }
  /// How long the metric has to stay beyond a threshold.
  private static let evaluationPeriod = Duration.seconds(60)

  /// The minimum and maximum number of readers outside the windows of the schedule.
  public let range: ClosedRange<Int>
  /// The quantity that is compared with the thresholds.
  public let metric: Metric
  /// The thresholds, in any order.
  public let steps: [Step]
  /// The minimum time between a change and the addition of readers.
  public let scaleOutCooldown: Duration
  /// The minimum time between a change and the removal of readers.
  public let scaleInCooldown: Duration
  /// Ranges that replace `range` at certain times, and take effect immediately.
  public let schedule: Schedule<Int>

  private var count: Int?
  private var changedAt: Instant?
  private var aboveSince: Instant?
  private var belowSince: Instant?

  /// Creates a scaler, whose settings are checked when the configuration is validated.
  ///
  /// Ranges must lie within 0...15, and a cooldown is at most a day. At least one step must add readers, and every
  /// threshold for removing readers must be lower than every threshold for adding them.
  public init(
    _ range: ClosedRange<Int>, metric: Metric, steps: [Step],
    scaleOutCooldown: Duration = TargetTrackingScaler.defaultCooldown,
    scaleInCooldown: Duration = TargetTrackingScaler.defaultCooldown, schedule: Schedule<Int> = [:]
  ) {
    (self.range, self.metric, self.steps, self.schedule) = (range, metric, steps, schedule)
    (self.scaleOutCooldown, self.scaleInCooldown) = (scaleOutCooldown, scaleInCooldown)
  }

  /// What is wrong with the settings and how to correct it, or nil if they are valid.
  public var problem: (reason: String, remedy: String)? {
    if let problem = readerScalingProblem(bounds, cooldowns: [scaleOutCooldown, scaleInCooldown]) { return problem }
    let limit = metric == .cpu ? 1 : 1e6
    for step in steps {
      guard step.threshold > 0, step.threshold <= limit else {
        return ("has a threshold of \(step.threshold)", "specify a value above 0 and up to \(plain(limit))")
      }
      guard (1...15).contains(step.count) else { return ("has a step of \(step.count) readers", "specify 1 to 15") }
    }
    guard let lowest = lowestForAdding else { return ("has no step that adds readers", "add such a step") }
    guard Set(steps.map(\.threshold)).count == steps.count else {
      return ("has two steps with the same threshold", "remove one of them")
    }
    guard steps.contains(where: { !$0.isAdding && $0.threshold > lowest }) else { return nil }
    return ("would add and remove readers at the same load", "use lower thresholds for removing than for adding")
  }

  /// The smallest range that contains `range` and all ranges of the schedule.
  public var bounds: ClosedRange<Int> { schedule.hull(with: range) }

  /// Returns the current number of readers, changed by the step that applies.
  public mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int {
    let readers = cluster.readers
    if let count, count != readers.count { (changedAt, aboveSince, belowSince) = (now, nil, nil) }
    count = readers.count
    let total = (readers.isEmpty ? cluster.instances : readers).reduce(0) { $0 + value(of: $1) }
    let mean = total / Double(max(1, readers.count))
    let adding = steps.filter { $0.isAdding && mean > $0.threshold }.max { $0.threshold < $1.threshold }
    let removing = steps.filter { !$0.isAdding && mean < $0.threshold }.min { $0.threshold < $1.threshold }
    aboveSince = adding == nil ? nil : aboveSince ?? now
    belowSince = removing == nil ? nil : belowSince ?? now
    func isDue(since start: Instant?, after cooldown: Duration) -> Bool {
      now.isAtLeast(Self.evaluationPeriod, after: start)
        && (changedAt == nil || now.isAtLeast(cooldown, after: changedAt))
    }
    var wanted = readers.count
    if let adding, isDue(since: aboveSince, after: scaleOutCooldown) {
      wanted += min(15, max(0, adding.count))
    } else if let removing, isDue(since: belowSince, after: scaleInCooldown) {
      let writer = cluster.writer.map(value) ?? 0
      wanted =
        (wanted - min(wanted, max(0, removing.count))..<wanted).first { rest in
          (rest == 0 ? total + writer : total / Double(rest)) <= lowestForAdding ?? .infinity
        } ?? wanted
    }
    let range = schedule.bounds(at: cluster.wallClockSeconds) ?? range
    return min(range.upperBound, max(range.lowerBound, wanted))
  }

  private var lowestForAdding: Double? { steps.filter(\.isAdding).map(\.threshold).min() }
  private func value(of load: InstanceLoad) -> Double {
    let value =
      metric == .cpu ? load.processorsUsed / (load.capacityMax ?? load.capacity).processors : Double(load.connections)
    return value > 0 ? min(1e9, value) : 0
  }
}

extension ReaderScaler where Self == StepReaderScaler {
  /// Readers that are added and removed in steps, as in `.steps(1...8, metric: .cpu, [.above(0.7, add: 2)])`.
  public static func steps(
    _ range: ClosedRange<Int>, metric: StepReaderScaler.Metric, _ steps: [StepReaderScaler.Step]
  ) -> StepReaderScaler {
    StepReaderScaler(range, metric: metric, steps: steps)
  }
}
