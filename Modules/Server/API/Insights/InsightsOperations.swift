#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisMetrics
  import BorealisSystem

  extension APIContext {
    /// The operations of Performance Insights, which read the recorded session samples of an instance.
    var insightsOperations: [AWSOperation] {
      let resource = ["ServiceType", "Identifier"]
      let range = resource + ["StartTime", "EndTime", "PeriodInSeconds", "MaxResults"]
      func operation(
        _ name: String, _ members: [String], _ body: @escaping @Sendable (AWSRequest, InsightsSource) throws -> AWSValue
      ) -> AWSOperation {
        AWSOperation(.insights, name, members: members) { request in
          let source = try await onThread(throwing: { try insightsSource(request) })
          return try await onThread(throwing: { try body(request, source) })
        }
      }
      return [
        operation("GetResourceMetrics", range + ["MetricQueries", "PeriodAlignment"]) { try $1.resourceMetrics($0) },
        operation("DescribeDimensionKeys", range + ["Metric", "GroupBy", "PartitionBy", "Filter"]) {
          try $1.dimensionKeys($0)
        },
        operation("GetDimensionKeyDetails", resource + ["Group", "GroupIdentifier", "RequestedDimensions"]) {
          try $1.details($0)
        },
        operation("GetResourceMetadata", resource) { _, source in
          ["Identifier": .string(source.instance), "Features": ["SQL_DIGEST_STATISTICS": ["Status": "UNSUPPORTED"]]]
        },
        operation("ListAvailableResourceMetrics", resource + ["MetricTypes", "MaxResults"]) { request, _ in
          let load: AWSValue = [
            "Metric": "db.load", "Description": "The number of active sessions.", "Unit": "Active sessions",
          ]
          return [
            "Metrics": request["MetricTypes"].strings?.contains { $0 == "db" || $0 == "db.load" } == true ? [load] : []
          ]
        },
        operation("ListAvailableResourceDimensions", resource + ["Metrics", "MaxResults"]) { request, _ in
          let groups = InsightsGroup.all.map { group -> AWSValue in
            [
              "Group": .string(group.name),
              "Dimensions": .list(group.dimensions.map { ["Identifier": .string($0.name)] }),
            ]
          }
          let metrics = try (request["Metrics"].strings ?? []).prefix(5).map { metric -> AWSValue in
            try InsightsSource.check(metric: metric)
            return ["Metric": .string(metric), "Groups": .list(groups)]
          }
          return ["MetricDimensions": .list(metrics)]
        },
      ]
    }

    private func insightsSource(_ request: AWSRequest) throws -> InsightsSource {
      guard request["ServiceType"] == "RDS" else { throw AWSError.insights("ServiceType must be RDS.") }
      guard let (cluster, instance) = instance(resourceID: request.requiredText("Identifier"), in: request.region)
      else {
        throw AWSError(
          "NotAuthorizedException",
          "This Region has no instance with that Identifier. Use the DbiResourceId that DescribeDBInstances returns.")
      }
      service.fetchFiles(of: cluster)
      return InsightsSource(
        history: ActivityHistory(ofClusterIn: service.directory(of: cluster)), instance: instance.id)
    }
    /// Returns the instance with a `DbiResourceId`, and its cluster.
    func instance(resourceID id: String, in region: String) -> (ClusterRecord, InstanceRecord)? {
      for cluster in service.catalog.clusters where cluster.region == region {
        if let found = service.state(of: cluster).instances.first(where: { $0.record.id == id }) {
          return (cluster, found.record)
        }
      }
      return nil
    }
  }

  /// Answers requests from the recorded session samples of one instance; all calls block.
  private struct InsightsSource: Sendable {
    private static let (periods, pointsMax) = ([1, 60, 300, 3600, 86_400], 350)
    let history: ActivityHistory
    let instance: String
    private let now = Int(SystemClock.wallClock / 1_000_000_000)

    init(history: ActivityHistory, instance: String) { (self.history, self.instance) = (history, instance) }

    static func check(metric: String?) throws(AWSError) {
      guard ["db.load", "db.load.avg", "db.sampledload", "db.sampledload.avg"].contains(metric ?? "") else {
        throw .insights("The only metric is db.load.avg. CloudWatch and Enhanced Monitoring have the counters.")
      }
    }

    /// Returns the load during the request's time range, which is extended to multiples of the period.
    private func profile(_ request: AWSRequest, isLimited: Bool) throws(AWSError) -> LoadProfile {
      let (start, end) = (request["StartTime"].nanoseconds ?? 0, request["EndTime"].nanoseconds ?? 0)
      guard start < end else { throw .insights("StartTime must be earlier than EndTime.") }
      let (first, last) = (Int(start / 1_000_000_000), Int((end + 999_999_999) / 1_000_000_000))
      let hasSeconds = first >= now - ActivityHistory.secondsRetention
      let fitting = Self.periods.first { ($0 > 1 || hasSeconds) && (last - first) / $0 <= Self.pointsMax } ?? 86_400
      let period = request["PeriodInSeconds"].int ?? fitting
      guard Self.periods.contains(period), period > 1 || hasSeconds else {
        throw .insights("PeriodInSeconds must be 60, 300, 3600 or 86400, or 1 within the last three hours.")
      }
      let times = first / period * period..<(last + period - 1) / period * period
      guard !isLimited || times.count / period <= 10 * Self.pointsMax else {
        throw .insights("The range has more than \(10 * Self.pointsMax) periods. Shorten it, or raise PeriodInSeconds.")
      }
      return history.profile(of: instance, during: times, period: period, now: now)
    }
    private func aligned(_ profile: LoadProfile) -> AWSValue {
      [
        "AlignedStartTime": .timestamp(Double(profile.times.lowerBound)),
        "AlignedEndTime": .timestamp(Double(profile.times.upperBound)),
      ]
    }

    func resourceMetrics(_ request: AWSRequest) throws -> AWSValue {
      let (whole, queries) = (try profile(request, isLimited: true), request["MetricQueries"].list ?? [])
      guard (1...15).contains(queries.count) else { throw AWSError.insights("Specify from 1 to 15 MetricQueries.") }
      let shift = request["PeriodAlignment"] == "START_TIME" ? 0 : whole.period
      var list: [AWSValue] = []
      for query in queries {
        try Self.check(metric: query["Metric"].string)
        let profile = try InsightsGroup.filter(whole, by: query["Filter"])
        let groups = query["GroupBy"] == .null ? [] : try InsightsGroup.top(of: profile, by: query["GroupBy"])
        for (dimensions, part) in [(AWSValue.null, profile)] + groups.map({ ($0.dimensions, $0.profile) }) {
          let points = part.series.map { time, load -> AWSValue in
            ["Timestamp": .timestamp(Double(time + shift)), "Value": AWSValue(load)]
          }
          list.append(["Key": ["Metric": query["Metric"], "Dimensions": dimensions], "DataPoints": .list(points)])
        }
      }
      var output = aligned(whole)
      (output["Identifier"], output["MetricList"]) = (.string(instance), .list(list))
      return output
    }

    func dimensionKeys(_ request: AWSRequest) throws -> AWSValue {
      try Self.check(metric: request["Metric"].string)
      let profile = try InsightsGroup.filter(profile(request, isLimited: false), by: request["Filter"])
      let partitions =
        request["PartitionBy"] == .null ? nil : try InsightsGroup.top(of: profile, by: request["PartitionBy"])
      let groups = try InsightsGroup.top(of: profile, by: request["GroupBy"]).prefix(
        max(1, request["MaxResults"].int ?? 25))
      var output = aligned(profile)
      output["PartitionKeys"] = partitions.map { .list($0.map { ["Dimensions": $0.dimensions] }) } ?? .null
      output["Keys"] = .list(
        try groups.map { group in
          let parts = try partitions?.map { AWSValue(try InsightsGroup.filter(group.profile, by: $0.dimensions).load) }
          return [
            "Dimensions": group.dimensions, "Total": AWSValue(group.profile.load),
            "Partitions": parts.map(AWSValue.list) ?? .null,
          ]
        })
      return output
    }

    /// Finds a statement by its ID.
    func details(_ request: AWSRequest) throws -> AWSValue {
      let group = request.requiredText("Group")
      guard ["db.sql", "db.sql_tokenized"].contains(group) else { throw AWSError.insights("Group must be db.sql.") }
      let times = (now - ActivityHistory.retention) / 60 * 60..<now + 1
      let statements = history.profile(of: instance, during: times, period: times.count, now: now).groups(
        by: \.statement)
      let found = statements.first { InsightsGroup.identifier(of: $0.key) == request["GroupIdentifier"].string }?.key
      return [
        "Dimensions": [
          [
            "Dimension": "\(group).statement", "Status": found == nil ? "UNAVAILABLE" : "AVAILABLE",
            "Value": AWSValue(found),
          ]
        ]
      ]
    }
  }

  extension AWSError {
    static func insights(_ message: String) -> AWSError { AWSError("InvalidArgumentException", message) }
  }
#endif
