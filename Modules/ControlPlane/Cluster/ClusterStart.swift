import BorealisCore
import BorealisSystem
import Synchronization

/// A start of a cluster, for whoever waits for it: what is being done, what has happened, and how to give it up.
///
///     let start = ClusterStart()
///     async let cluster = Cluster.start(configuration, observedBy: start)
///     for await event in start.events { print(event) }
///
/// For one cluster; where `Cluster.start` has thrown because the storage was `.locked`, it can be used for the next
/// try.
public final class ClusterStart: Sendable {
  private struct State: Sendable {
    var step = "opening the storage nodes"
    var stepAt = SystemClock.now
    var isOver = false
    var hasInstances = false
    var isGivenUp = false
    var cluster: Cluster?
  }
  let log = History<ClusterEvent>()
  private let state = Mutex(State())
  private let begin = SystemClock.now

  /// Nothing begins yet.
  public init() {}

  /// What is being done, for people: "recovery of PostgreSQL".
  public var step: String { state.withLock { $0.step } }
  /// For how long, in milliseconds.
  public var stepMilliseconds: UInt64 { SystemClock.now.nanoseconds(since: state.withLock { $0.stepAt }) / 1_000_000 }
  /// How long the whole start has taken so far, in milliseconds.
  public var milliseconds: UInt64 { SystemClock.now.nanoseconds(since: begin) / 1_000_000 }
  /// Whether instances have been begun to be started: before that, the end of the process leaves nothing behind.
  public var hasInstances: Bool { state.withLock { $0.hasInstances } }
  /// Whether somebody has given it up.
  public var isGivenUp: Bool { state.withLock { $0.isGivenUp } }
  /// What happens from now on, as of `Cluster.events`: also what happens before there is a cluster to ask.
  public var events: AsyncStream<ClusterEvent> { log.stream() }
  /// The last thousand events.
  public var recentEvents: [ClusterEvent] { log.recent }

  /// Ends the start, and the cluster where it runs already; returns when nothing of it is left.
  ///
  /// `Cluster.start` throws `.stopped`. Where the volume waits for storage nodes, that takes up to half a minute.
  public func giveUp() async {
    let cluster = state.withLock { state in
      state.isGivenUp = true
      return state.cluster
    }
    await cluster?.stop()
  }

  /// Ends `events`: no cluster comes of it, or it has ended.
  public func finish() { log.finish() }
  /// Says what is done from now on; after the start nobody asks.
  public func enter(_ step: String) {
    state.withLock { state in
      guard !state.isOver, state.step != step else { return }
      (state.step, state.stepAt) = (step, SystemClock.now)
    }
  }
  func enterInstance(_ step: String) {
    state.withLock { $0.hasInstances = true }
    enter(step)
  }
  /// There is a cluster to stop; false: the start was given up before.
  func take(_ cluster: Cluster) -> Bool {
    state.withLock { state in
      state.cluster = cluster
      return !state.isGivenUp
    }
  }
  /// The cluster runs, or has ended: it is no business of this one any more.
  func end() {
    state.withLock { state in
      state.isOver = true
      state.cluster = nil
    }
  }
}
