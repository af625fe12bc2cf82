#if API
  import BorealisAWSProtocol

  /// A valid request of `GetMetricData`.
  struct MetricDataRequest: Sendable {
    private static let (queriesMax, pointsMax) = (500, 100_800)

    private struct Series {
      let id: String
      let label: String
      let query: MetricQuery
      let statistic: MetricQuery.Statistic
    }

    private var series: [Series] = []
    private let times: Range<Int>
    private let isAscending: Bool
    private let limit: Int
    /// The index of the series at which this response starts, and how many of its points earlier responses have
    /// returned.
    private let start: (series: Int, points: Int)

    init(_ request: AWSRequest, among selections: [MetricSelection]) throws(AWSError) {
      times = try MetricQuery.times(of: request)
      let order = request["ScanBy"].string ?? "TimestampDescending"
      (isAscending, limit) = (order == "TimestampAscending", min(Self.pointsMax, request["MaxDatapoints"].int ?? .max))
      guard isAscending || order == "TimestampDescending" else {
        throw Self.invalid("ScanBy must be TimestampAscending or TimestampDescending.")
      }
      guard limit > 0 else { throw Self.invalid("MaxDatapoints must be positive.") }
      let token = (request["NextToken"].string ?? "0:0").split(separator: ":").map { UInt32($0).map(Int.init) }
      guard token.count == 2, let first = token[0], let skipped = token[1] else {
        throw AWSError("InvalidNextToken", "The parameter NextToken is not valid. Use the token of the previous page.")
      }
      start = (first, skipped)
      let queries = request["MetricDataQueries"].list ?? []
      guard (1...Self.queriesMax).contains(queries.count) else {
        throw Self.invalid("MetricDataQueries must have between 1 and \(Self.queriesMax) members.")
      }
      guard Set(queries.map { $0["Id"].string }).count == queries.count else {
        throw Self.invalid("The values of Id in MetricDataQueries are not unique.")
      }
      for query in queries {
        let parsed = try Self.series(query, among: selections)
        if query["ReturnData"] != false { series.append(parsed) }
      }
    }
    private static func series(_ query: AWSValue, among selections: [MetricSelection]) throws(AWSError) -> Series {
      let (id, stat) = (query["Id"].string ?? "", query["MetricStat"])
      guard id.first?.isLowercase == true, id.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
      else { throw invalid("An Id must start with a lowercase letter and have only letters, digits and underscores.") }
      guard query["Expression"] == .null, stat != .null else {
        throw invalid("The query \(id) needs a MetricStat and no Expression, because expressions are not supported.")
      }
      guard query["AccountId"].string ?? APIContext.account == APIContext.account else {
        throw invalid("The query \(id) names another account. Omit AccountId.")
      }
      guard query["Period"] == .null || query["Period"] == stat["Period"] else {
        throw invalid("The query \(id) has two different periods. Specify Period only in MetricStat.")
      }
      guard
        query["Label"].string?.split(separator: "$", omittingEmptySubsequences: false).dropFirst()
          .contains(where: { $0.hasPrefix("{") }) != true
      else { throw invalid("The query \(id) has a dynamic label, which is not supported. Use plain text.") }
      let metric = try MetricQuery(stat["Metric"], options: stat, among: selections)
      return Series(
        id: id, label: query["Label"].string ?? metric.name, query: metric,
        statistic: try MetricQuery.Statistic(name: stat["Stat"].string ?? ""))
    }
    private static func invalid(_ message: String) -> AWSError { AWSError("ValidationError", message) }

    /// Reads the recorded metrics, and returns one page of the response; blocks.
    func page() -> AWSValue {
      var (results, remaining, next) = ([AWSValue](), limit, String?.none)
      for (index, one) in series.enumerated().dropFirst(start.series) where next == nil {
        let all = one.query.points(during: times)
        let skipped = index == start.series ? start.points : 0
        let points = (isAscending ? all : all.reversed()).dropFirst(skipped).prefix(remaining)
        remaining -= points.count
        if skipped + points.count < all.count { next = "\(index):\(skipped + points.count)" }
        results.append([
          "Id": .string(one.id), "Label": .string(one.label), "StatusCode": next == nil ? "Complete" : "PartialData",
          "Timestamps": .list(points.map { .timestamp(Double($0.time)) }),
          "Values": .list(points.map { .double(one.statistic.value(of: $0.statistics)) }),
        ])
      }
      return ["MetricDataResults": .list(results), "NextToken": AWSValue(next), "Messages": []]
    }
  }
#endif
