import BorealisClusterModel
public import BorealisCore

/// Adds readers ahead of load that recurs at the same time every day.
///
/// `ClusterLoad.history` uses the load of earlier days to predict the peak between now and `lead` from now. Within its
/// range, the scaler keeps at least enough readers that their mean load at that peak would not exceed the target, which
/// is a CPU utilization or a number of connections. Apart from that minimum it is a `TargetTrackingScaler`, so it also
/// reacts to load that was not expected, and it removes readers one at a time.
public struct PredictiveReaderScaler: ReaderScaler, Hashable {
  /// How long before the expected load the readers are added, from zero to one hour.
  public let lead: Duration
  /// The scaler that reacts to the measured load.
  private(set) var reactive: TargetTrackingScaler

  /// Creates a scaler, whose settings are checked when the configuration is validated.
  ///
  /// All arguments except `lead` have the same meaning and limits as in `TargetTrackingScaler`.
  public init(
    _ range: ClosedRange<Int>, target: TargetTrackingScaler.Target, lead: Duration = LoadHistory.defaultLead,
    scaleOutCooldown: Duration = TargetTrackingScaler.defaultCooldown,
    scaleInCooldown: Duration = TargetTrackingScaler.defaultCooldown, schedule: Schedule<Int> = [:]
  ) {
    self.lead = lead
    reactive = TargetTrackingScaler(
      range, target: target, scaleOutCooldown: scaleOutCooldown, scaleInCooldown: scaleInCooldown, schedule: schedule)
  }

  /// What is wrong with the settings and how to correct it, or nil if they are valid.
  public var problem: (reason: String, remedy: String)? { reactive.problem ?? LoadHistory.problem(withLead: lead) }
  /// The minimum and maximum number of readers at any time.
  public var bounds: ClosedRange<Int> { reactive.bounds }

  /// Returns the number of readers for the measured load or for the expected one, whichever needs more.
  public mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int {
    let measured = reactive.readers(for: cluster, now: now)
    guard let expected = cluster.history.expectedPeak(within: lead)?.readers,
      let model = cluster.readers.last ?? cluster.writer
    else { return measured }
    let needed =
      switch reactive.target {
      case .cpu(let share): expected.processors / (model.capacityMax ?? model.capacity).processors / share
      case .connections(let count): expected.connections / Double(count)
      }
    // A tiny expected load is ignored. An idle reader's own background activity is recorded as load, and would
    // otherwise make the scaler keep that reader every day.
    guard needed > 0.1 else { return measured }
    let range = reactive.schedule.bounds(at: cluster.wallClockSeconds) ?? reactive.range
    return min(range.upperBound, max(measured, Int(min(16, needed).rounded(.up))))
  }
}

extension ReaderScaler where Self == PredictiveReaderScaler {
  /// Readers that are added ahead of the daily load, as in `.predictive(1...8, target: .cpu(0.6))`.
  public static func predictive(
    _ range: ClosedRange<Int>, target: TargetTrackingScaler.Target, lead: Duration = LoadHistory.defaultLead
  ) -> PredictiveReaderScaler {
    PredictiveReaderScaler(range, target: target, lead: lead)
  }
}
