#if API
  import BorealisAWSProtocol
  import BorealisMetrics

  /// A request for the statistics of one metric, with times in seconds since the Unix epoch.
  struct MetricQuery: Sendable {
    /// The statistics that can be computed from the recorded metrics.
    enum Statistic: String, Sendable {
      case average = "Average"
      case sum = "Sum"
      case minimum = "Minimum"
      case maximum = "Maximum"
      case sampleCount = "SampleCount"

      init(name: String) throws(AWSError) {
        guard let statistic = Self(rawValue: name) else {
          throw .invalidMetricValue(
            "The statistic \(name) is not supported. Use Average, Sum, Minimum, Maximum or SampleCount.")
        }
        self = statistic
      }
      func value(of statistics: MetricStatistics) -> Double {
        switch self {
        case .average: statistics.average
        case .sum: statistics.sum
        case .minimum: statistics.minimum
        case .maximum: statistics.maximum
        case .sampleCount: Double(statistics.count)
        }
      }
    }

    let name: String
    let period: Int
    /// The metric and where it is stored; nil if there is no such metric, which CloudWatch does not treat as an error.
    let target: (metric: ClusterMetric, selection: MetricSelection)?

    /// Reads the namespace, name and dimensions from `metric`, and the period and unit from `options`.
    init(_ metric: AWSValue, options: AWSValue, among selections: [MetricSelection]) throws(AWSError) {
      (name, period) = (metric["MetricName"].string ?? "", options["Period"].int ?? 0)
      guard period >= 60, period % 60 == 0 else {
        throw .invalidMetricValue("The parameter Period must be a positive multiple of 60.")
      }
      let list = metric["Dimensions"].list ?? []
      let dimensions = Dictionary(list.map { ($0["Name"].string ?? "", $0["Value"].string ?? "") }) { $1 }
      guard metric["Namespace"].string == MetricSelection.namespace, dimensions.count == list.count,
        let known = ClusterMetric.allCases.first(where: { [name] in $0.name == name }),
        options["Unit"].string ?? known.unit.rawValue == known.unit.rawValue,
        let selection = selections.first(where: { $0.dimensions == dimensions })
      else {
        target = nil
        return
      }
      target = (known, selection)
    }

    /// Returns a request's time range, with its start rounded down to a whole minute.
    static func times(of request: AWSRequest) throws(AWSError) -> Range<Int> {
      guard let start = request["StartTime"].nanoseconds, let end = request["EndTime"].nanoseconds, start < end else {
        throw .invalidMetricValue("The parameter StartTime must be less than parameter EndTime.")
      }
      return Int(start / 60_000_000_000 * 60)..<Int((end + 999_999_999) / 1_000_000_000)
    }
    /// Returns the periods that have samples, in order; blocks.
    func points(during times: Range<Int>) -> [(time: Int, statistics: MetricStatistics)] {
      guard let (metric, selection) = target else { return [] }
      return selection.history.statistics(of: metric, during: times, period: period, from: selection.includes)
    }
  }

  extension AWSError {
    static func invalidMetricValue(_ message: String) -> AWSError { AWSError("InvalidParameterValue", message) }
  }
#endif
