import BorealisSystem

/// The metrics of a cluster for each minute of the last 15 days, in the folder `metrics` of its directory.
///
/// One process writes the history while any others read it. All methods block. Times are seconds since the Unix epoch.
package struct MetricHistory: Sendable {
  /// A batch of metric values for `append`, aggregated by minute and by *source* (the cluster or an instance).
  package struct Samples: Sendable {
    fileprivate var minutes: [Int: [MetricSource: MetricFile.Minute]] = [:]

    package init() {}
    /// Adds a sample, unless it is nil or not finite.
    ///
    /// A sample is also ignored if its time is negative, or if its instance name has a slash and so cannot name a file.
    package mutating func add(_ value: Double?, to metric: ClusterMetric, of source: MetricSource, at time: Int) {
      guard let value, value.isFinite, time >= 0, source.instance?.contains("/") != true else { return }
      let (new, old) = (MetricStatistics(value), minutes[time / 60]?[source]?[metric])
      minutes[time / 60, default: [:]][source, default: [:]][metric] = old.map { $0 + new } ?? new
    }
  }

  private static let retentionDays = 15
  /// The maximum number of files, each of which holds one day of one source; it limits the folder to 360 MiB.
  private static let filesMax = 512
  /// The number of minutes over which the samples of a metric with `isTotal` are summed into one value.
  ///
  /// The samples of such a metric are increments of a count, such as the number of billable I/Os.
  private static let totalMinutes = 5

  private let folder: String

  package init(ofClusterIn directory: String) { folder = directory + "/metrics" }

  /// Stores samples, and removes expired files whenever it creates a file; returns false if some samples could not be
  /// written.
  package func append(_ samples: Samples) -> Bool {
    var isComplete = true
    for (minute, sources) in samples.minutes {
      for (source, values) in sources {
        let file = MetricFile(day: minute / MetricFile.minutesPerDay, source: source)
        if access(folder + "/" + file.name, F_OK) != 0 { pruneFiles(on: file.day) }
        if !file.add(values, to: minute, in: folder) { isComplete = false }
      }
    }
    return isComplete
  }
  private func pruneFiles(on day: Int) {
    mkdir(folder, 0o700)
    let files = MetricFile.all(in: folder).sorted { $0.day > $1.day }
    for (index, file) in files.enumerated() where file.day < day - Self.retentionDays || index >= Self.filesMax - 1 {
      unlink(folder + "/" + file.name)
    }
  }

  /// Returns the statistics of each period that has samples, in order, combined over the sources that are selected.
  ///
  /// The periods begin at the start of `times`, which like `period` must be a multiple of 60.
  package func statistics(
    of metric: ClusterMetric, during times: Range<Int>, period: Int, from isSelected: (MetricSource) -> Bool
  ) -> [(time: Int, statistics: MetricStatistics)] {
    let (first, end, step) = (
      times.lowerBound / 60, (times.upperBound + 59) / 60, metric.isTotal ? Self.totalMinutes : 1
    )
    var minutes: [Int: MetricStatistics] = [:]
    for file in MetricFile.all(in: folder)
    where (file.source == .cluster) == (metric.scope == .cluster) && isSelected(file.source) {
      file.read(first..<end + step - 1, in: folder) { minute, found, new in
        let key = minute / step * step
        if found == metric, key >= first, key < end { minutes[key] = minutes[key].map { $0 + new } ?? new }
      }
    }
    let periods = minutes.sorted { $0.key < $1.key }.map { minute, value in
      (first * 60 + (minute - first) * 60 / period * period, metric.isTotal ? MetricStatistics(value.sum) : value)
    }
    return Dictionary(periods, uniquingKeysWith: +).sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }
  /// Returns the statistics of all sources and metrics, as a list with an entry for each period of `times`.
  ///
  /// The start of `times` and `period` must be multiples of 60. For a metric with `isTotal`, the statistics describe
  /// the individual samples, and not their five-minute sums as in `statistics`.
  package func table(during times: Range<Int>, period: Int) -> [MetricSource: [ClusterMetric: [MetricStatistics?]]] {
    let (first, periods) = (times.lowerBound / 60, (times.count + period - 1) / period)
    var cells: [MetricSource: [MetricStatistics?]] = [:]
    for file in MetricFile.all(in: folder) {
      var own = cells.removeValue(forKey: file.source) ?? []
      file.read(first..<(times.upperBound + 59) / 60, in: folder) { minute, metric, new in
        if own.isEmpty { own = Array(repeating: nil, count: ClusterMetric.allCases.count * periods) }
        let index = (Int(metric.rawValue) - 1) * periods + (minute - first) * 60 / period
        own[index] = own[index].map { $0 + new } ?? new
      }
      cells[file.source] = own.isEmpty ? nil : own
    }
    return cells.mapValues { all in
      let lists = ClusterMetric.allCases.enumerated().map { ($1, Array(all[$0 * periods..<($0 + 1) * periods])) }
      return Dictionary(uniqueKeysWithValues: lists.filter { $0.1.contains { $0 != nil } })
    }
  }
  /// Returns the metrics of each source that have samples during `times`.
  package func metrics(during times: Range<Int>) -> [MetricSource: Set<ClusterMetric>] {
    var found: [MetricSource: Set<ClusterMetric>] = [:]
    for file in MetricFile.all(in: folder) {
      var isFound = [Bool](repeating: false, count: 256)
      file.read(times.lowerBound / 60..<(times.upperBound + 59) / 60, in: folder) { _, metric, _ in
        isFound[Int(metric.rawValue)] = true
      }
      for metric in ClusterMetric.allCases where isFound[Int(metric.rawValue)] {
        found[file.source, default: []].insert(metric)
      }
    }
    return found
  }
}
