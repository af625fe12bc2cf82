public import BorealisClusterModel
public import BorealisCore

/// A scaler that enlarges a serverless instance ahead of load that recurs at the same time every day.
///
/// The scaler follows the rules of `ServerlessScaler`, but applies them to the higher of two loads: the measured one,
/// and the peak that `ClusterLoad.history` expects within the lead time. An unexpected load therefore still makes the
/// instance grow immediately. Until a day has been recorded, the scaler behaves exactly like `ServerlessScaler`.
///
/// With a range that starts at 0 ACU, a paused cluster resumes before its clients usually arrive, and does not pause
/// while they are expected. The price is capacity that is not used when the expected load fails to arrive.
public struct PredictiveScaler: CapacityScaler, Hashable {
  /// How long before the expected load the instance grows, from zero to one hour.
  public let lead: Duration
  /// The scaler that is given the higher of the measured and the expected load.
  private(set) var reactive: ServerlessScaler

  /// Creates a scaler, whose settings are checked when the configuration is validated.
  ///
  /// `range`, `pauseAfter` and `schedule` have the same meaning and limits as in `ServerlessScaler`.
  public init(
    _ range: ClosedRange<Double>, lead: Duration = LoadHistory.defaultLead, pauseAfter: Duration? = nil,
    schedule: Schedule<Double> = [:]
  ) {
    self.lead = lead
    reactive = ServerlessScaler(range, pauseAfter: pauseAfter, schedule: schedule)
  }

  /// What is wrong with the settings and how to correct it, or nil if they are valid.
  public var problem: (reason: String, remedy: String)? { reactive.problem ?? LoadHistory.problem(withLead: lead) }
  /// The minimum and maximum capacity at any time.
  public var bounds: ClosedRange<InstanceCapacity> { reactive.bounds }
  /// The smallest capacity at which the instance runs.
  public var initial: InstanceCapacity { reactive.initial }

  /// Returns the capacity for the measured load or for the expected one, whichever needs more.
  public mutating func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
    var load = instance
    if let demand = cluster.history.expectedPeak(within: lead) {
      let expected = instance.role == .writer ? demand.writer : demand.readers
      let sharers = instance.role == .writer ? 1 : max(1, cluster.readers.count)
      load.processorsUsed = max(load.processorsUsed, expected.processors / Double(sharers))
      load.memoryWanted = max(load.memoryWanted, ByteCount(UInt64(expected.memoryBytes)))
      // Expected connections or CPU use prevent a pause. CPU use below 0.1 processors is ignored, because even an idle
      // server uses a little CPU, which would otherwise keep the cluster from ever pausing.
      if expected.connections >= 0.5 || expected.processors >= 0.1 { load.idleNanoseconds = 0 }
    }
    return reactive.capacity(for: load, in: cluster, now: now)
  }
}

extension CapacityScaler where Self == PredictiveScaler {
  /// A serverless instance that learns its daily load and grows ahead of it, as in `.predictive(0.5...16)`.
  public static func predictive(
    _ range: ClosedRange<Double>, lead: Duration = LoadHistory.defaultLead, pauseAfter: Duration? = nil,
    schedule: Schedule<Double> = [:]
  ) -> PredictiveScaler {
    PredictiveScaler(range, lead: lead, pauseAfter: pauseAfter, schedule: schedule)
  }
}
