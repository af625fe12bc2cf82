/// The sum, the extremes and the number of one or more samples.
package struct MetricStatistics: Equatable, Sendable {
  package var sum: Double
  package var minimum: Double
  package var maximum: Double
  package var count: Int

  /// Creates the statistics of a single sample.
  package init(_ sample: Double) { (sum, minimum, maximum, count) = (sample, sample, sample, 1) }

  package var average: Double { sum / Double(count) }

  /// Returns the statistics of the samples of both operands.
  package static func + (left: Self, right: Self) -> Self {
    var all = left
    (all.minimum, all.maximum) = (min(left.minimum, right.minimum), max(left.maximum, right.maximum))
    (all.sum, all.count) = (left.sum + right.sum, left.count + right.count)
    return all
  }
}

/// What a sample was measured for: the cluster, or an instance in the role that it had at that time.
package enum MetricSource: Hashable, Sendable {
  case cluster
  case writer(String)
  case reader(String)

  /// The name of the instance; nil for the cluster.
  package var instance: String? {
    switch self {
    case .cluster: nil
    case .writer(let name), .reader(let name): name
    }
  }
}
