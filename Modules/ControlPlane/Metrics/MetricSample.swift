/// The current value of a metric, in the form in which Prometheus collects it.
package struct MetricSample: Equatable, Sendable, Codable {
  /// The raw value of the `ClusterMetric`.
  ///
  /// It is not stored as the enum, so that an older release can decode samples of unknown metrics and skip them.
  package let metric: UInt8
  /// The name of the instance, or nil for the cluster.
  package let instance: String?
  /// The value of a gauge, or the total of a counter or a summary since the process started.
  package var value = 0.0
  /// The number of operations in a summary.
  package var count = 0.0

  package init(_ metric: ClusterMetric, instance: String?) {
    (self.metric, self.instance) = (metric.rawValue, instance)
  }
}

/// The values that Prometheus collects: the latest value of each gauge, and the totals of the counters and summaries.
package struct CurrentMetrics: Sendable {
  private var values: [String?: [ClusterMetric: MetricSample]] = [:]

  package init() {}

  package var samples: [MetricSample] { values.values.flatMap(\.values) }

  /// Begins a round of measurements by dropping all gauges, and the totals of instances that no longer exist.
  ///
  /// A gauge that is not measured again is therefore absent instead of stale.
  package mutating func beginSample(keepingTotalsOf isKnown: (String) -> Bool) {
    values = values.filter { $0.key.map(isKnown) ?? true }.mapValues { $0.filter { $0.key.prometheus.kind != .gauge } }
  }
  /// Adds a value, which is in the metric's `unit` and is converted to the base unit of Prometheus.
  ///
  /// For a counter or a summary, the total grows by the value times `weight`. The weight is the elapsed seconds if the
  /// value is a rate, and the number of operations if it is a mean latency. For a gauge, the value replaces the last
  /// one.
  package mutating func add(_ value: Double, weight: Double, to metric: ClusterMetric, of source: MetricSource) {
    guard value.isFinite else { return }
    var sample = values[source.instance]?[metric] ?? MetricSample(metric, instance: source.instance)
    let scaled = value * metric.unit.baseUnits
    sample.value = metric.prometheus.kind == .gauge ? scaled : sample.value + scaled * weight
    sample.count += weight
    values[source.instance, default: [:]][metric] = sample
  }
}
