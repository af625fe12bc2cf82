import BorealisCore

/// Decides when a node reads all its data at full speed, and whether its copies count as whole.
///
/// Damage is rarely isolated, so the first corrupt or unreadable block makes the whole node *unverified*. Only a
/// *clean* pass ends that state: one that reads everything, during which no damage appears, and after which nothing
/// awaits repair. The state therefore does not depend on `DamageList`, which is bounded and is lost in a restart.
struct FastScrub: Sendable {
  /// The numbers of corrupt items that the node has found and repaired since it started, and that await repair.
  struct Counts: Sendable, Equatable {
    var found: UInt64 = 0
    var repaired: UInt64 = 0
    var pending: Int = 0
  }
  /// One traversal of the files' structure, then of the log, and then of the pages.
  ///
  /// The log precedes the pages, because coalescing can turn a record into a page version without reading it.
  struct Pass: Sendable {
    /// It is nil until the first step.
    var files: FilePass?
    var progress: ScrubState = ScrubState()
    var isLogDone: Bool = false
    var isDone: Bool = false
    fileprivate var isClean: Bool = true
    fileprivate let began: Instant
    fileprivate let countsAtStart: Counts
  }
  /// The number of consecutive passes that were not clean after which the damage counts as unrepaired.
  private static let failedPassesMax: Int = 3
  /// A pass that has changed nothing is repeated after a pause of this many times its duration.
  private static let pauseFactor: UInt64 = 10

  private(set) var isUnverified: Bool
  /// Whether an operator has requested a pass that has not ended yet.
  private(set) var isRequested: Bool
  var pass: Pass?
  private(set) var counts: Counts = Counts()
  /// For how long the repair has made no progress, in nanoseconds; nil if there is nothing to repair.
  var unrepairedTime: UInt64? { unrepairedSince.map { now.nanoseconds(since: $0) } }

  /// The shortest pause between two passes, and the longest wait for a repair during a pass, in nanoseconds.
  private let pause: UInt64
  /// The capacity of `DamageList`.
  private let damagesMax: Int
  private var now: Instant = .zero
  private var countsChangedAt: Instant = .zero
  private var unrepairedSince: Instant?
  private var failedPasses: Int = 0
  private var lastFailure: (pass: Pass, ended: Instant)?

  init(isUnverified: Bool, isRequested: Bool, _ configuration: StorageNodeConfiguration) {
    self.isUnverified = isUnverified
    self.isRequested = isRequested
    (pause, damagesMax) = (configuration.scrubInterval, configuration.limits.damagesMax)
  }

  /// Whether damage is not repaired, or returns after each repair.
  var keepsFailing: Bool { failedPasses >= Self.failedPassesMax }

  /// Whether the pass must wait, because it would find damage faster than that is repaired and overflow `DamageList`.
  var waitsForRepairs: Bool {
    counts.pending > damagesMax / 2 && now.nanoseconds(since: countsChangedAt) < pause
  }

  /// Requests a pass; one that is in progress starts again, so that all data is read after the request.
  mutating func request() { (isRequested, pass) = (true, nil) }

  /// Records that a block was corrupt or could not be read.
  mutating func noteDamage() {
    isUnverified = true
    pass?.isClean = false
  }

  /// Takes the node's current counts, ends a pass that has read everything, and begins one if it is due.
  mutating func tick(now: Instant, _ new: Counts) {
    self.now = now
    let hasRepaired = new.repaired != counts.repaired
    if new.found != counts.found { noteDamage() }
    if new != counts { (counts, countsChangedAt) = (new, now) }
    if let ended = pass, ended.isDone {
      (pass, isRequested, isUnverified) = (nil, false, !ended.isClean || counts.pending > 0)
      failedPasses = isUnverified ? failedPasses + 1 : 0
      lastFailure = isUnverified ? (ended, now) : nil
    }
    if pass == nil, isRequested || isUnverified && isPauseOver { pass = Pass(began: now, countsAtStart: counts) }
    let isStalled = keepsFailing || counts.pending > 0 && !hasRepaired
    unrepairedSince = isStalled ? unrepairedSince ?? now : nil
  }

  /// Whether the next pass may begin; damage that cannot be repaired must not keep the disk busy all the time.
  private var isPauseOver: Bool {
    guard let (failed, ended) = lastFailure else { return true }
    let duration = max(pause, ended.nanoseconds(since: failed.began))
    return now.nanoseconds(since: ended) >= (counts == failed.countsAtStart ? Self.pauseFactor * duration : pause)
  }
}
