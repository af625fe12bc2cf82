#if Observability
  public import BorealisCluster
  import BorealisClusterModel
  import BorealisVolume
  public import Logging

  extension Cluster {
    /// Writes what happens in the cluster to a logger, until the cluster ends or the task is cancelled.
    ///
    ///     async let logging: Void = cluster.log(to: Logger(label: "orders"))
    ///
    /// Begins with what has happened already: the last thousand events. Each entry has the metadata `cluster`, `event`
    /// and `time` (when it happened, in nanoseconds since 1970), and those of its kind: `instance`, `reason`, `epoch`,
    /// …
    ///
    /// Where the engine is a server, so are the lines of the instances' own logs: `event` is `serverLog`, and
    /// `instance` who wrote it. Statements may be in them.
    public nonisolated func log(to logger: Logger) async {
      async let servers: Void = logServers(to: logger)
      // Listened to before the past is asked for: what comes in between is in both, and is written once.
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
    /// The text of an entry, where the event's own has more than one line.
    var message: String? {
      guard case .failoverCompleted(let report) = self else { return nil }
      return "failover from \(report.oldWriter) to \(report.newWriter) has completed: \(report.cause.rawValue)"
    }
  }
#endif
