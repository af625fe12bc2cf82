#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    private static let logGroup = "RDSOSMetrics"

    /// The operations of CloudWatch Logs, whose only log group is that of Enhanced Monitoring.
    var logOperations: [AWSOperation] {
      let reading = ["logGroupName", "logStreamName", "startTime", "endTime", "nextToken", "limit", "startFromHead"]
      return [
        AWSOperation(.logs, "DescribeLogGroups", members: ["logGroupNamePrefix"]) { request in
          let isListed = Self.logGroup.hasPrefix(request.requiredText("logGroupNamePrefix"))
          return ["logGroups": isListed ? [["logGroupName": .string(Self.logGroup)]] : []]
        },
        AWSOperation(.logs, "DescribeLogStreams", members: ["logGroupName", "logStreamNamePrefix"]) { request in
          try await onThread(throwing: { try describeLogStreams(request) })
        },
        AWSOperation(.logs, "GetLogEvents", members: reading) { request in
          try await onThread(throwing: { try getLogEvents(request) })
        },
      ]
    }

    private func describeLogStreams(_ request: AWSRequest) throws -> AWSValue {
      guard request["logGroupName"].string == Self.logGroup else { throw Self.missingLog }
      let (monitoring, prefix) = (EnhancedMonitoring(service: service), request.requiredText("logStreamNamePrefix"))
      let names = service.catalog.clusters.filter { $0.region == request.region }.flatMap { cluster in
        cluster.instances.filter { $0.id.hasPrefix(prefix) && Files.exists(monitoring.path(of: $0, in: cluster)) }.map(
          \.id)
      }
      return ["logStreams": .list(names.sorted().map { ["logStreamName": .string($0)] })]
    }

    /// A token is `f/TIME` for the events from a time on, or `b/TIME` for those before it.
    private func getLogEvents(_ request: AWSRequest) throws -> AWSValue {
      guard request["logGroupName"].string == Self.logGroup,
        let (cluster, instance) = instance(resourceID: request.requiredText("logStreamName"), in: request.region)
      else { throw Self.missingLog }
      var (start, end) = (request["startTime"].int ?? 0, request["endTime"].int ?? .max)
      var isForward = request["startFromHead"] == true
      if let token = request.given("nextToken") {
        guard let match = token.wholeMatch(of: /([fb])\/([0-9]{1,18})/), let time = Int(match.2) else {
          throw AWSError("InvalidParameterException", "The nextToken is not valid. Use a token of an earlier response.")
        }
        isForward = match.1 == "f"
        if isForward { start = max(start, time) } else { end = min(end, time) }
      }
      let all = EnhancedMonitoring(service: service).events(of: instance, in: cluster).filter {
        $0.time >= start && $0.time < end
      }
      // This many events stay below the 1 MB of a response.
      let count = min(200, max(1, request["limit"].int ?? 200))
      let page = isForward ? all.prefix(count) : all.suffix(count)
      let events = page.map { time, message -> AWSValue in
        [
          "timestamp": AWSValue(time), "ingestionTime": AWSValue(time),
          "message": .string(String(decoding: message, as: UTF8.self)),
        ]
      }
      // At either end of the stream, the same token is returned again.
      let edge = max(0, isForward || end == .max ? start : end)
      return [
        "events": .list(events), "nextForwardToken": "f/\(page.last.map { $0.time + 1 } ?? edge)",
        "nextBackwardToken": "b/\(page.first?.time ?? edge)",
      ]
    }

    private static var missingLog: AWSError {
      AWSError(
        "ResourceNotFoundException",
        "The only log group is \(logGroup), and its streams are named by the DbiResourceId of an instance.")
    }
  }
#endif
