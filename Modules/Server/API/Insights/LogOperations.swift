#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    static let monitoringLogGroup = "RDSOSMetrics"

    /// The operations of CloudWatch Logs that read Enhanced Monitoring and the exported logs of the servers.
    ///
    /// Enhanced Monitoring is the RDS feature that publishes operating system metrics as log events.
    var logOperations: [AWSOperation] {
      let reading = ["logGroupName", "logStreamName", "startTime", "endTime", "nextToken", "limit", "startFromHead"]
      return [
        AWSOperation(.logs, "DescribeLogStreams", members: ["logGroupName", "logStreamNamePrefix"]) { request in
          try await onThread(throwing: { try describeLogStreams(request) })
        },
        AWSOperation(.logs, "GetLogEvents", members: reading) { request in
          try await onThread(throwing: { try getLogEvents(request) })
        },
      ]
    }

    private func describeLogStreams(_ request: AWSRequest) throws -> AWSValue {
      let names = try streams(of: request).keys.filter { $0.hasPrefix(request.requiredText("logStreamNamePrefix")) }
      return ["logStreams": .list(names.sorted().map { ["logStreamName": .string($0)] })]
    }

    /// Returns one page of a log stream.
    ///
    /// The paging token is `f/TIME` for the events from a time on, or `b/TIME` for those before it. `TIME` is in
    /// milliseconds since 1970, and no two events of a stream have the same time.
    private func getLogEvents(_ request: AWSRequest) throws -> AWSValue {
      guard let read = try streams(of: request)[request.requiredText("logStreamName")] else {
        throw AWSError(
          "ResourceNotFoundException", "The log stream does not exist. DescribeLogStreams lists the streams.")
      }
      var (start, end) = (request["startTime"].int ?? 0, request["endTime"].int ?? .max)
      var isForward = request["startFromHead"] == true
      if let token = request.given("nextToken") {
        guard let match = token.wholeMatch(of: /([fb])\/([0-9]{1,18})/), let time = Int(match.2) else {
          throw AWSError("InvalidParameterException", "The nextToken is not valid. Use a token of an earlier response.")
        }
        isForward = match.1 == "f"
        if isForward { start = max(start, time) } else { end = min(end, time) }
      }
      let all = try read().filter { $0.time >= start && $0.time < end }
      // The limit of 200 events is meant to keep a response below AWS's maximum of 1 MB.
      let count = min(200, max(1, request["limit"].int ?? 200))
      let page = isForward ? all.prefix(count) : all.suffix(count)
      let events = page.map { time, message -> AWSValue in
        [
          "timestamp": AWSValue(time), "ingestionTime": AWSValue(time),
          "message": .string(String(decoding: message, as: UTF8.self)),
        ]
      }
      // An empty page returns the request's token again, by which clients recognize the end of the stream.
      let edge = max(0, isForward || end == .max ? start : end)
      return [
        "events": .list(events), "nextForwardToken": "f/\(page.last.map { $0.time + 1 } ?? edge)",
        "nextBackwardToken": "b/\(page.first?.time ?? edge)",
      ]
    }

    /// Returns the streams of the request's log group by name, each as a function that reads its events; blocks.
    private func streams(of request: AWSRequest) throws -> [String: () throws -> [(time: Int, message: [UInt8])]] {
      let name = request.requiredText("logGroupName")
      var streams: [String: () throws -> [(time: Int, message: [UInt8])]] = [:]
      if name == Self.monitoringLogGroup {
        let monitoring = EnhancedMonitoring(service: service)
        for cluster in service.catalog.clusters where request.lists(cluster) {
          for instance in service.state(of: cluster).instances.map(\.record)
          where Files.exists(monitoring.path(of: instance, in: cluster)) {
            streams[instance.id] = { monitoring.events(of: instance, in: cluster).map { ($0.time, Array($0.message)) } }
          }
        }
      } else if let log = exportedLogs(in: request.region).first(where: { $0.group == name }) {
        for instance in service.state(of: log.cluster).instances.map(\.record.identifier) {
          streams[instance] = try service.logFiles(ofInstance: instance, in: request.region).first {
            $0.name == log.file
          }?.events
        }
      } else {
        _ = try logGroups.get(name, for: request)
      }
      return streams
    }
  }
#endif
