import BorealisClusterModel
import BorealisCore

/// The load of a cluster over the last two weeks, and the load that is expected next.
///
/// A cluster records its load here and passes the history to its scalers in `ClusterLoad.history`. The load is recorded
/// by role, so the history remains valid after a failover, after readers are added, and after a scaler is replaced.
///
/// The history holds the mean load of each five-minute interval. The expected load of an interval is the median of the
/// same interval on the previous seven days, so a single unusual day has no effect once three days are known. After two
/// weeks the weekly pattern counts as well: the expected load is then the median of that daily value and the loads one
/// and two weeks earlier. Days are 24 hours long, so after the clocks change for daylight saving time, a load that
/// follows local time is expected an hour early or late until enough new days are recorded.
public struct LoadHistory: Hashable, Sendable {
  /// The load of the writer, or of all readers together.
  public struct Level: Hashable, Sendable {
    /// The number of CPUs in use, summed over the instances.
    public var processors = 0.0
    /// The most bytes that any one instance needs for its engine and its working set (`InstanceLoad.memoryWanted`).
    public var memoryBytes = 0.0
    /// The number of open connections, summed over the instances.
    public var connections = 0.0

    fileprivate func merged(with other: Level, _ merge: (Double, Double) -> Double) -> Level {
      Level(
        processors: merge(processors, other.processors), memoryBytes: merge(memoryBytes, other.memoryBytes),
        connections: merge(connections, other.connections))
    }
  }
  /// The load of a whole cluster.
  public struct Demand: Hashable, Sendable {
    /// The load of the writer.
    public var writer = Level()
    /// The load of all readers together.
    public var readers = Level()

    fileprivate func merged(with other: Demand, _ merge: (Double, Double) -> Double) -> Demand {
      Demand(writer: writer.merged(with: other.writer, merge), readers: readers.merged(with: other.readers, merge))
    }
  }

  /// The default lead time, which is how far ahead a predictive scaler looks: ten minutes.
  public static let defaultLead = Duration.seconds(600)
  /// The length of an interval in seconds.
  package static let intervalSeconds: UInt64 = 300
  private static let leadSecondsMax: UInt64 = 3600
  private static let intervalsPerDay = 86_400 / intervalSeconds

  /// The mean load of each finished interval, by the number of the interval since 1970.
  private var means: [UInt64: Demand] = [:]
  /// The time of the last measurement, and the mean and number of the measurements in its interval.
  private var time: UInt64 = 0
  private var mean = Demand()
  private var count = 0.0
  /// The expected load of the current interval and of those in the next hour.
  private var upcoming: [Demand?] = []

  /// Creates an empty history.
  public init() {}

  /// Adds a measurement that was taken at `load.wallClockSeconds`.
  ///
  /// All measurements within an interval have the same weight. The load of each role is capped at 4,096 CPUs, 1 PiB of
  /// memory and a million connections.
  public mutating func record(_ load: ClusterLoad) {
    var demand = Demand()
    for instance in load.instances {
      var level = instance.role == .writer ? demand.writer : demand.readers
      level.processors = min(4096, level.processors + instance.processorsUsed)
      level.memoryBytes = max(level.memoryBytes, Double(min(1 << 50, instance.memoryWanted.value)))
      level.connections = min(1e6, level.connections + Double(max(0, instance.connections)))
      if instance.role == .writer { demand.writer = level } else { demand.readers = level }
    }
    let (last, interval) = (time / Self.intervalSeconds, load.wallClockSeconds / Self.intervalSeconds)
    if count == 0 || interval != last {
      if count > 0 { means[last] = mean }
      if means.count > 16 * Self.intervalsPerDay {
        means = means.filter { $0.key <= interval && interval - $0.key <= 15 * Self.intervalsPerDay }
      }
      upcoming = (0...Self.leadSecondsMax / Self.intervalSeconds).map { forecast(of: interval + $0) }
      (mean, count) = (Demand(), 0)
    }
    let weight = 1 / (count + 1)
    (time, mean, count) = (load.wallClockSeconds, mean.merged(with: demand) { $0 + ($1 - $0) * weight }, count + 1)
  }

  /// Returns the highest load that is expected between the last measurement and `lead` after it.
  ///
  /// `lead` is clamped to between zero and one hour. The result is nil if that time of day was not recorded on any of
  /// the previous seven days.
  public func expectedPeak(within lead: Duration) -> Demand? {
    let seconds = min(Self.leadSecondsMax, UInt64(clamping: lead.components.seconds))
    var peak: Demand?
    for case let demand? in upcoming.prefix(Int((time % Self.intervalSeconds + seconds) / Self.intervalSeconds) + 1) {
      peak = peak?.merged(with: demand, max) ?? demand
    }
    return peak
  }

  /// The start time and the mean load of every recorded interval, oldest first.
  package var intervals: [(time: UInt64, demand: Demand)] {
    var all = means
    if count > 0 { all[time / Self.intervalSeconds] = mean }
    return all.sorted { $0.key < $1.key }.map { ($0.key * Self.intervalSeconds, $0.value) }
  }

  /// What is wrong with the lead time of a scaler, and how to correct it.
  static func problem(withLead lead: Duration) -> (reason: String, remedy: String)? {
    guard lead < .zero || lead > .seconds(leadSecondsMax) else { return nil }
    return ("has a lead time of \(lead)", "specify 0 to \(leadSecondsMax) seconds")
  }

  private func forecast(of interval: UInt64) -> Demand? {
    func earlier(by days: UInt64) -> Demand? {
      interval < days * Self.intervalsPerDay ? nil : means[interval - days * Self.intervalsPerDay]
    }
    guard let daily = Self.median((1...7).compactMap(earlier)) else { return nil }
    return Self.median([daily, earlier(by: 7) ?? daily, earlier(by: 14) ?? daily])
  }
  /// The median of each quantity; of an even number of values, the higher of the middle two.
  private static func median(_ demands: [Demand]) -> Demand? {
    guard !demands.isEmpty else { return nil }
    func middle(_ values: [Double]) -> Double { values.sorted()[values.count / 2] }
    func level(_ levels: [Level]) -> Level {
      Level(
        processors: middle(levels.map(\.processors)), memoryBytes: middle(levels.map(\.memoryBytes)),
        connections: middle(levels.map(\.connections)))
    }
    return Demand(writer: level(demands.map(\.writer)), readers: level(demands.map(\.readers)))
  }
}
