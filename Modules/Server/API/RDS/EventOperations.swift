#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The operations that read events and the logs of instances.
    var eventOperations: [AWSOperation] {
      let (instance, listing) = ("DBInstanceIdentifier", ["Filters", "MaxRecords", "Marker"])
      let selection = ["SourceIdentifier", "SourceType", "StartTime", "EndTime", "Duration", "EventCategories"]
      return [
        AWSOperation(.rds, "DescribeEvents", members: selection + listing) { try describeEvents($0) },
        AWSOperation(
          .rds, "DescribeDBLogFiles", members: [instance, "FilenameContains", "FileLastWritten", "FileSize"] + listing
        ) { request in try await onThread(throwing: { try describeLogFiles(request) }) },
        AWSOperation(.rds, "DownloadDBLogFilePortion", members: [instance, "LogFileName", "Marker", "NumberOfLines"]) {
          request in try await onThread(throwing: { try downloadLogFile(request) })
        },
      ]
    }

    private func describeEvents(_ request: AWSRequest) throws -> AWSValue {
      _ = try request.filters(allowing: [])
      let (source, type) = (request["SourceIdentifier"].string?.lowercased(), request["SourceType"].string)
      guard source == nil || type != nil else {
        throw AWSError("InvalidParameterCombination", "A SourceIdentifier needs a SourceType; specify both.")
      }
      let minutes = request["Duration"].int ?? 60
      guard (0...20_160).contains(minutes) else {
        throw AWSError("InvalidParameterValue", "Events are kept for 14 days; use a Duration of 0 to 20160 minutes.")
      }
      let end = request["EndTime"].nanoseconds ?? SystemClock.wallClock
      let start = request["StartTime"].nanoseconds ?? end - min(end, UInt64(minutes) * 60_000_000_000)
      let categories = request["EventCategories"].strings ?? []
      let all: [LifecycleEvent] = service.events(since: start)
      let events = (request.scope?.visible(all, in: request.region) ?? all).filter { event in
        event.time <= end && [request.region, ""].contains(event.region) && source ?? event.source == event.source
          && type ?? event.sourceType == event.sourceType && (categories.isEmpty || categories.contains(event.category))
      }
      // A client resumes the listing at an event's key, which is its time plus a counter for events with equal times.
      // Unlike an index, this key stays valid when older events expire. The counter starts above 1000, so that it has a
      // fixed width and the keys sort correctly as text.
      var counts: [UInt64: Int] = [:]
      let keyed = events.map { event in
        counts[event.time, default: 1000] += 1
        return (key: "\(event.time)-\(counts[event.time, default: 0])", event: event)
      }
      return try request.page(keyed, as: "Events", key: \.key) { Self.describe(event: $0.event) }
    }

    private static func describe(event: LifecycleEvent) -> AWSValue {
      let types = ["db-cluster": "cluster", "db-instance": "db", "db-cluster-snapshot": "cluster-snapshot"]
      return [
        "SourceIdentifier": .string(event.source), "SourceType": .string(event.sourceType),
        "Message": .string(event.message), "EventCategories": [.string(event.category)],
        "Date": AWSValue(nanoseconds: event.time),
        "SourceArn": AWSValue(types[event.sourceType].map { arn($0, event.source, region: event.region) }),
      ]
    }

    private func logFiles(_ request: AWSRequest) throws -> [LogFile] {
      let instance = Self.resource(request.requiredText("DBInstanceIdentifier"), type: "db", region: request.region)
      return try service.logFiles(ofInstance: instance.name, in: instance.region)
    }

    private func describeLogFiles(_ request: AWSRequest) throws -> AWSValue {
      _ = try request.filters(allowing: [])
      let (part, since) = (request.requiredText("FilenameContains"), request["FileLastWritten"].int ?? 0)
      let files = try logFiles(request).filter { file in
        (part.isEmpty || file.name.contains(part)) && file.lastWrittenSeconds >= since / 1000
          && file.size >= request["FileSize"].int ?? 0
      }
      return try request.page(files, as: "DescribeDBLogFiles", key: \.name) { file in
        [
          "LogFileName": .string(file.name), "LastWritten": AWSValue(file.lastWrittenSeconds * 1000),
          "Size": AWSValue(file.size),
        ]
      }
    }

    private func downloadLogFile(_ request: AWSRequest) throws -> AWSValue {
      let name = request.requiredText("LogFileName")
      guard let file = try logFiles(request).first(where: { $0.name == name }) else {
        throw AWSError("DBLogFileNotFoundFault", "The instance has no log \(name); DescribeDBLogFiles lists its logs.")
      }
      let lines = request["NumberOfLines"].int ?? 0
      let portion = try file.read(from: request["Marker"].string, lines: lines > 0 ? lines : 10_000)
      return [
        "LogFileData": .string(portion.text), "Marker": .string(portion.marker),
        "AdditionalDataPending": .bool(portion.hasMore),
      ]
    }
  }
#endif
