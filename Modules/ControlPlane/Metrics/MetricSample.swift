/// The current value of a metric, in the form in which Prometheus collects it.
package struct MetricSample: Equatable, Sendable, Codable {
  /// The raw value of the `ClusterMetric`, so that a release skips the metrics that it does not know.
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

/// Keeps the gauges of the last sample and the totals of all samples.
package struct CurrentMetrics: Sendable {
  private var values: [String?: [ClusterMetric: MetricSample]] = [:]

  package init() {}

  package var samples: [MetricSample] { values.values.flatMap(\.values) }

  /// Forgets all gauges, so that none outlives its measurement, and the totals of the instances that are gone.
  package mutating func beginSample(keepingTotalsOf isKnown: (String) -> Bool) {
    values = values.filter { $0.key.map(isKnown) ?? true }.mapValues { $0.filter { $0.key.prometheus.kind != .gauge } }
  }
  /// Adds a value in the unit of CloudWatch; `weight` is the seconds of a rate, or the operations of a mean.
  package mutating func add(_ value: Double, weight: Double, to metric: ClusterMetric, of source: MetricSource) {
    guard value.isFinite else { return }
    var sample = values[source.instance]?[metric] ?? MetricSample(metric, instance: source.instance)
    let scaled = value * metric.unit.baseUnits
    sample.value = metric.prometheus.kind == .gauge ? scaled : sample.value + scaled * weight
    sample.count += weight
    values[source.instance, default: [:]][metric] = sample
  }
}
