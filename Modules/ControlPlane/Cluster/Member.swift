import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore
import BorealisInstanceHost
import BorealisSystem

/// The cluster's record of one instance, which outlives restarts of its engine.
struct Member: Sendable {
  /// The lifecycle state of an instance.
  enum State: String, Sendable {
    /// The instance accepts connections.
    case available
    /// The instance has terminated or is unresponsive, and will be restarted.
    case failed
    /// The instance is starting, changing its role, or not yet attached to the current writer.
    case changing
    /// The instance was stopped because the whole cluster was idle.
    case paused
  }
  let identifier: InstanceIdentifier
  var role: InstanceRole
  var zone: ZoneID
  var tier: PromotionTier
  var scaler: any CapacityScaler
  var capacity: InstanceCapacity
  var state = State.changing
  /// Identifies the running engine, or the last one if the instance has failed; nil before the first start.
  var run: InstanceRun?
  /// Increases with each call of `become`, so that the results of earlier health checks can be ignored.
  var generation: UInt64 = 0
  /// The time of the engine's start or the last successful health check, in nanoseconds since 1970.
  var lastSeen: UInt64
  /// A measure of the health checks missed since the last successful one, which decides when the instance has failed.
  ///
  /// A missed check adds 16, or less if the machine seems to be overloaded. The instance has failed when the score
  /// reaches 16 times the configured `failuresMax`.
  var failureScore = 0
  /// The last few times at which the instance was declared unresponsive, in nanoseconds since 1970.
  var unresponsiveAt: [UInt64] = []
  var isBeingChecked = false
  /// The earliest time of the next restart attempt.
  var retryAt = Instant.zero
  var retries: UInt64 = 0
  /// The last time at which the reader was seen to have applied the log up to the writer's VDL, in nanoseconds since
  /// 1970.
  var caughtUpAt: UInt64
  /// Whether the reader's lag has exceeded `maxReaderLag`, and has not fallen to half of that limit since.
  var isStale = false
  /// Whether the reader's data is known to differ from the writer's.
  var differs = false
  /// The time since which the reader has been warming its cache, or nil if it is not doing so.
  var warmingSince: Instant?
  /// Whether the instance must not be started, because its zone is down or it is being stopped for a reboot.
  var isHeld = false
  /// Whether the instance has no running engine that could be reattached, so that a new one must be started.
  var needsStart = true
  /// Receives the result of a new reader's first start.
  var arrival: ReaderArrival?
  /// Whether a result outside the bounds of the scaler has been reported.
  var hasReportedBounds = false
  var meter = LoadMeter()
  /// The last time at which the instance had a client or became available.
  var usedAt = Instant.zero
  /// Whether the reader scaler has added this instance, and may therefore remove it.
  var isScaled = false
  /// The time at which the reader scaler removed the reader from the endpoints.
  ///
  /// The reader is stopped after a delay, once it has no clients.
  var leavingSince: Instant?

  /// Changes the state, and invalidates any health check in progress.
  mutating func become(_ new: State) {
    state = new
    generation += 1
    isBeingChecked = false
  }
  /// Records that an engine accepts connections in a role.
  mutating func begin(_ run: InstanceRun, as role: InstanceRole) {
    become(.available)
    (self.run, self.role, warmingSince, differs) = (run, role, nil, false)
    (needsStart, isStale, failureScore, retries) = (false, false, 0, 0)
    lastSeen = SystemClock.wallClock
    caughtUpAt = lastSeen
    usedAt = SystemClock.now
    if role == .writer { leavingSince = nil }
  }

  /// The instance as a failover candidate.
  ///
  /// Candidates are ranked partly by capacity. The maximum capacity is used instead of the current one, so that scaling
  /// does not change the ranking.
  var candidate: FailoverChoice.Candidate {
    FailoverChoice.Candidate(identifier, tier: tier, capacity: scaler.bounds.upperBound)
  }
}
