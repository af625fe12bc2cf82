/// A session that is running a statement at the moment of a sample.
package struct ActiveSession: Hashable, Sendable {
  /// The wait type and the wait event of a session that is not waiting.
  package static let cpu = "CPU"

  /// The class of the wait event, such as `IO` or `Lock`.
  package var waitType: String
  package var waitEvent: String
  package var statement: String
  /// The session's user, database, application and client, each of which is empty if the engine does not know it.
  package var (user, database, application, client) = ("", "", "", "")

  package init(waitType: String, waitEvent: String, statement: String) {
    (self.waitType, self.waitEvent, self.statement) = (waitType, waitEvent, statement)
  }

  /// The wait event with its type, as in `IO:WALSync`.
  package var wait: String { waitType == Self.cpu ? Self.cpu : "\(waitType):\(waitEvent)" }
}

/// One sample of what an instance is doing.
package struct EngineActivity: Sendable {
  /// A statement that has failed or was slow.
  package struct LoggedStatement: Sendable {
    /// The end of the statement in nanoseconds since the Unix epoch.
    package let time: UInt64
    package let nanoseconds: UInt64
    package let statement: String
    package let error: String?

    package init(time: UInt64, nanoseconds: UInt64, statement: String, error: String?) {
      (self.time, self.nanoseconds, self.statement, self.error) = (time, nanoseconds, statement, error)
    }
  }

  /// The sessions, whose statements still contain their literals.
  package var sessions: [ActiveSession] = []
  /// The number of sessions that are committing, from which the commit latency is estimated.
  ///
  /// It is nil if the engine measures the duration of its commits itself.
  package var committingSessions: Int?
  /// The number and the total duration of the `fsync` calls on the server's mount; nil for an engine without a mount.
  package var flushes: (count: UInt64, nanoseconds: UInt64)?
  /// The failed and slow statements since the last sample, if the engine has no log of its own.
  package var log: [LoggedStatement] = []
  /// How many further statements did not fit in `log`.
  package var omittedStatements = 0

  package init() {}
}

/// An instance whose sessions can be sampled for Performance Insights.
package protocol ActivityReportingEngineInstance: EngineInstance {
  /// Takes a sample, or returns nil if none can be taken at the moment.
  ///
  /// The call does not count as a client of the instance. It has no timeout, so it waits for as long as the engine is
  /// unresponsive. After the call, statements that take at least `slowQueryTime` are collected for the
  /// `EngineActivity.log` of the next sample.
  func activity(slowQueryTime: Duration) async -> EngineActivity?
}
