import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// What the successive starts of a standby's server share.
struct StandbyStarts: Sendable {
  private static let delayMillisecondsMax: UInt64 = 30_000
  /// The time between two starts after which a failure counts as the first one again.
  private static let forgettingMilliseconds: UInt64 = 120_000

  /// Whether a promotion has written its record and not yet reached its commit point, which a start would undo.
  var isPromoting: Bool = false
  private var last: (log: Guarded<StandbyLog>, at: Instant)?
  private var failures: UInt64 = 0

  mutating func noteLaunch(_ log: Guarded<StandbyLog>, at now: Instant) { last = (log, now) }
  /// Returns the milliseconds for which the next start waits, which double while replay keeps failing.
  mutating func delay(at now: Instant) -> UInt64 {
    let hasFailed: Bool =
      last.take().map {
        $0.log.withLock(\.hasFailedReplay) && now < $0.at.advanced(byMilliseconds: Self.forgettingMilliseconds)
      } ?? false
    failures = hasFailed ? failures + 1 : 0
    return failures < 2 ? 0 : min(Self.delayMillisecondsMax, 250 << min(failures, 8))
  }
}

extension ServerStarter {
  /// Waits until a promotion that is being recorded has succeeded or failed; blocks.
  func awaitPromotion() {
    while engine.standbyStarts.withLock(\.isPromoting) { ThreadSignal().wait(milliseconds: 10) }
  }
  /// Delays the start of a standby whose replay keeps failing; blocks.
  func delayRestart(on storage: EngineStorage) throws(ServerError) {
    let delay: UInt64 = engine.standbyStarts.withLock { $0.delay(at: SystemClock.now) }
    guard delay > 0 else { return }
    onWait("\(delay / 1000) s to pass, because replay keeps failing; `borealis events` shows why")
    defer { onWait("") }
    let end: Instant = SystemClock.now.advanced(byMilliseconds: delay)
    while SystemClock.now < end {
      guard !storage.hasEnded, engine.standby.withLock({ $0 != nil }) else {
        throw ServerError(.notStarted, "the standby", "was stopped or promoted before its restart")
      }
      ThreadSignal().wait(milliseconds: 50)
    }
  }
}
