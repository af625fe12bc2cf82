import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore
import BorealisInstanceHost
import BorealisSystem

/// An instance as the cluster keeps it.
struct Member: Sendable {
  /// Where an instance is in its life.
  enum State: String, Sendable {
    /// Takes connections.
    case available
    /// Ended or silent; is started again.
    case failed
    /// Is being started, or given other storage, or waits for that: a reader does not follow the writer of now.
    case changing
    /// Has ended with all others, since nobody used the cluster.
    case paused
  }
  let identifier: InstanceIdentifier
  var role: InstanceRole
  var zone: ZoneID
  var tier: PromotionTier
  var scaler: any CapacityScaler
  var capacity: InstanceCapacity
  var state = State.changing
  /// Its engine; the last one where the instance has failed, and nil before its first start.
  var run: InstanceRun?
  /// Counts the engines: answers that concern an earlier one are dropped.
  var generation: UInt64 = 0
  /// Nanoseconds of the wall clock at which it last gave a sign of life.
  var lastSeen: UInt64
  /// What the checks without an answer since its last one say against it, in sixteenths of a check that counts in full.
  var silence = 0
  /// When it was given up for its silence, in nanoseconds of the wall clock; the last times.
  var givenUpAt: [UInt64] = []
  var isBeingChecked = false
  /// When the next try to start it again may be made.
  var retryAt = Instant.zero
  var retries: UInt64 = 0
  /// When the reader was last seen to have everything, in nanoseconds of the wall clock.
  var caughtUpAt: UInt64
  /// Whether its lag has exceeded the limit of the reader endpoint, and has not fallen to half of that since.
  var isStale = false
  /// Its zone is down: it is not started before that is back.
  var isHeld = false
  /// Whether its engine has never run, or has ended: it is started anew, and not given other storage.
  var needsStart = true
  /// Who waits for its first start.
  var arrival: ReaderArrival?
  var meter = LoadMeter()
  /// When it was last seen to have a client, or has begun to take them.
  var usedAt = Instant.zero
  /// Whether the reader scaler has added it, and may remove it.
  var isScaled = false
  /// Since when no endpoint leads to it, because it is to be removed when its last client has gone.
  var leavingSince: Instant?

  /// Changes its state.
  ///
  /// Answers to checks that are under way no longer count.
  mutating func become(_ new: State) {
    state = new
    generation += 1
    isBeingChecked = false
  }
  /// An engine has taken up a role for it, and takes connections.
  mutating func begin(_ run: InstanceRun, as role: InstanceRole) {
    become(.available)
    (self.run, self.role) = (run, role)
    (needsStart, isStale, silence, retries) = (false, false, 0, 0)
    lastSeen = SystemClock.wallClock
    caughtUpAt = lastSeen
    usedAt = SystemClock.now
    if role == .writer { leavingSince = nil }
  }

  /// With its greatest size: one that changes each second would change who is promoted.
  var candidate: FailoverChoice.Candidate {
    FailoverChoice.Candidate(identifier, tier: tier, capacity: scaler.bounds.upperBound)
  }
}
