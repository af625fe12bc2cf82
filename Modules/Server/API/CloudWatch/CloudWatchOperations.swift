#if API
  import BorealisAWSProtocol
  import BorealisMetrics
  import BorealisSystem

  extension APIContext {
    private static let (statisticsPointsMax, listedMetricsMax) = (1440, 500)

    /// The operations of CloudWatch, which read the metrics that the clusters have recorded.
    var cloudWatchOperations: [AWSOperation] {
      [
        AWSOperation(
          .cloudWatch, "GetMetricStatistics",
          members: [
            "Namespace", "MetricName", "Dimensions", "StartTime", "EndTime", "Period", "Statistics",
            "ExtendedStatistics", "Unit",
          ]
        ) { try await getMetricStatistics($0) },
        AWSOperation(
          .cloudWatch, "GetMetricData",
          // `LabelOptions` can be ignored, because it affects only labels with `${…}` placeholders, which are refused.
          members: [
            "MetricDataQueries", "StartTime", "EndTime", "NextToken", "ScanBy", "MaxDatapoints", "LabelOptions",
          ]
        ) { request in
          let data = try MetricDataRequest(request, among: metricSelections(for: request))
          return await onThread { data.page() }
        },
        AWSOperation(
          .cloudWatch, "ListMetrics", members: ["Namespace", "MetricName", "Dimensions", "NextToken", "RecentlyActive"]
        ) { try await listMetrics($0) },
      ]
    }

    private func getMetricStatistics(_ request: AWSRequest) async throws -> AWSValue {
      guard request["ExtendedStatistics"].list ?? [] == [] else {
        throw AWSError.invalidMetricValue(
          "Percentiles are not supported, because single samples are not kept. Use Statistics instead.")
      }
      let statistics = try (request["Statistics"].strings ?? []).map { try MetricQuery.Statistic(name: $0) }
      guard !statistics.isEmpty else {
        throw AWSError("InvalidParameterCombination", "At least one of the Statistics must be specified.")
      }
      let times = try MetricQuery.times(of: request)
      let query = try MetricQuery(request.input, options: request.input, among: metricSelections(for: request))
      let count = times.count / query.period
      guard count <= Self.statisticsPointsMax else {
        throw AWSError(
          "InvalidParameterCombination",
          "You have requested up to \(count) datapoints, which exceeds the limit of \(Self.statisticsPointsMax). "
            + "You may reduce the datapoints requested by increasing Period, or decreasing the time range.")
      }
      let points = await onThread { query.points(during: times) }.map { time, values in
        var point: AWSValue = [
          "Timestamp": .timestamp(Double(time)), "Unit": AWSValue(query.target?.metric.unit.rawValue),
        ]
        for statistic in statistics { point[statistic.rawValue] = .double(statistic.value(of: values)) }
        return point
      }
      return ["Label": .string(query.name), "Datapoints": .list(points)]
    }

    private func listMetrics(_ request: AWSRequest) async throws -> AWSValue {
      guard request["RecentlyActive"].string ?? "PT3H" == "PT3H" else {
        throw AWSError.invalidMetricValue("The only valid value of RecentlyActive is PT3H.")
      }
      guard let first = UInt32(request["NextToken"].string ?? "0").map(Int.init) else {
        throw AWSError.invalidMetricValue("The parameter NextToken is not valid. Use the token of the previous page.")
      }
      guard request["Namespace"].string ?? MetricSelection.namespace == MetricSelection.namespace else {
        return ["Metrics": []]
      }
      let selections = metricSelections(for: request).filter { selection in
        (request["Dimensions"].list ?? []).allSatisfy { filter in
          selection.dimensions[filter["Name"].string ?? ""].map { $0 == filter["Value"].string ?? $0 } ?? false
        }
      }
      let now = Int(SystemClock.wallClock / 1_000_000_000)
      let times = now - (request["RecentlyActive"] == .null ? 14 * 86_400 : 3 * 3600)..<now + 1
      let end = first + Self.listedMetricsMax
      let all = await onThread { Self.metrics(of: selections, named: request["MetricName"].string, times, until: end) }
      return [
        "Metrics": .list(Array(all.prefix(end).dropFirst(first))), "NextToken": all.count > end ? "\(end)" : .null,
      ]
    }
    /// Describes the metrics that have samples during `times`, and stops once there are more than `end`; blocks.
    private static func metrics(
      of selections: [MetricSelection], named name: String?, _ times: Range<Int>, until end: Int
    ) -> [AWSValue] {
      var (all, histories) = ([AWSValue](), [String: [MetricSource: Set<ClusterMetric>]]())
      for selection in selections where all.count <= end {
        let sources = histories[selection.directory] ?? selection.history.metrics(during: times)
        histories[selection.directory] = sources
        let names = Set(sources.filter { selection.includes($0.key) }.values.joined().map(\.name))
        let dimensions = selection.dimensions.sorted { $0.key < $1.key }.map { name, value -> AWSValue in
          ["Name": .string(name), "Value": .string(value)]
        }
        for found in names.sorted() where found == name ?? found {
          all.append([
            "Namespace": .string(MetricSelection.namespace), "MetricName": .string(found),
            "Dimensions": .list(dimensions),
          ])
        }
      }
      return all
    }
  }
#endif
