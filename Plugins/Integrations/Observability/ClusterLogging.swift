#if Observability
  public import BorealisCluster
  import BorealisClusterModel
  import BorealisVolume
  public import Logging

  extension Cluster {
    /// Writes the cluster's events to a logger until the cluster stops or the task is cancelled.
    ///
    ///     async let logging: Void = cluster.log(to: Logger(label: "orders"))
    ///
    /// The output begins with the last 1,000 events. Each entry has the metadata `cluster`, `event` and `time` (in
    /// nanoseconds since 1970), and fields that depend on the event, such as `instance`, `reason` and `epoch`.
    ///
    /// With a server engine, the instances' server logs are included. For those lines, `event` is `serverLog` and
    /// `instance` names the source. They may contain SQL statements.
    public nonisolated func log(to logger: Logger) async {
      async let servers: Void = logServers(to: logger)
      // Subscribing before reading the history ensures that no event is missed. An event that is both in the history
      // and in the stream is written only once.
      let stream = events
      let past = recentEvents
      for event in past { write(event, to: logger) }
      for await event in stream
      where !past.contains(where: { $0.time == event.time && $0.description == event.description }) {
        write(event, to: logger)
      }
      await servers
    }
    private nonisolated func logServers(to logger: Logger) async {
      for await entry in serverLog {
        logger.log(
          level: entry.level.logLevel, "\(entry.line)",
          metadata: [
            "cluster": "\(identifier)", "event": "serverLog", "time": "\(entry.time)", "instance": "\(entry.instance)",
          ])
      }
    }
    private nonisolated func write(_ event: ClusterEvent, to logger: Logger) {
      var metadata: Logger.Metadata = event.fields.mapValues { .string($0) }
      metadata["cluster"] = "\(identifier)"
      metadata["event"] = "\(event.name)"
      metadata["time"] = "\(event.time)"
      logger.log(level: event.level.logLevel, "\(event.kind.message ?? event.description)", metadata: metadata)
    }
  }

  extension LogLevel {
    var logLevel: Logger.Level {
      switch self {
      case .info: .info
      case .warning: .warning
      case .error: .error
      }
    }
  }

  extension ClusterEvent.Kind {
    /// A one-line message for an event whose description has several lines, and otherwise nil.
    var message: String? {
      guard case .failoverCompleted(let report) = self else { return nil }
      return "failover from \(report.oldWriter) to \(report.newWriter) has completed: \(report.cause.rawValue)"
    }
  }
#endif
