import BorealisCore
import BorealisSystem
import Synchronization

/// Reports the progress and the events of a cluster's start, and can cancel it.
///
///     let start = ClusterStart()
///     async let cluster = Cluster.start(configuration, observedBy: start)
///     for await event in start.events { print(event) }
///
/// Use one object for one cluster. If `Cluster.start` threw because another process had the storage open (`.locked`),
/// the object can be reused for the next attempt.
public final class ClusterStart: Sendable {
  private struct State: Sendable {
    var step = "opening the storage nodes"
    var stepAt = SystemClock.now
    var isOver = false
    var hasInstances = false
    var isGivenUp = false
    var cluster: Cluster?
    var isOpeningCancelled = false
    var hasOpenedVolume = false
  }
  let log = History<ClusterEvent>()
  private let state = Mutex(State())
  private let begin = SystemClock.now

  /// Creates an observer without starting anything.
  public init() {}

  /// A description of the current step, such as "recovery of PostgreSQL".
  public var step: String { state.withLock { $0.step } }
  /// The duration of the current step so far, in milliseconds.
  public var stepMilliseconds: UInt64 { SystemClock.now.nanoseconds(since: state.withLock { $0.stepAt }) / 1_000_000 }
  /// The duration of the whole start so far, in milliseconds.
  public var milliseconds: UInt64 { SystemClock.now.nanoseconds(since: begin) / 1_000_000 }
  /// Whether any instance has begun to start; until then, ending the process leaves no database server or mount behind.
  public var hasInstances: Bool { state.withLock { $0.hasInstances } }
  /// Whether `giveUp()` was called.
  public var isGivenUp: Bool { state.withLock { $0.isGivenUp } }
  /// The cluster that is starting, from the opening of its storage nodes until the start is over.
  package var cluster: Cluster? { state.withLock { $0.cluster } }
  /// The events from now on, like `Cluster.events`, including those that occur before the start returns.
  public var events: AsyncStream<ClusterEvent> { log.stream() }
  /// The last thousand events.
  public var recentEvents: [ClusterEvent] { log.recent }

  /// Cancels the start, so that `Cluster.start` throws `.stopped`.
  ///
  /// While the start is still opening the storage nodes, this call returns at once, and `Cluster.start` stops the nodes
  /// after it has opened them. Later in the start, this call returns when the cluster has stopped. It does not stop a
  /// cluster whose start has finished. Cancelling the task that runs the start has the same effect.
  public func giveUp() async { await markGivenUp()?.stop() }
  /// Records the cancellation, and returns the cluster that has to be stopped.
  func markGivenUp() -> Cluster? {
    state.withLock { state in
      state.isGivenUp = true
      return state.cluster
    }
  }
  /// Whether the cluster was stopped before it had ever opened the volume.
  var isOpeningCancelled: Bool {
    get { state.withLock { $0.isOpeningCancelled } }
    set { state.withLock { $0.isOpeningCancelled = newValue } }
  }
  /// Whether a start that has failed had already created or opened the volume.
  var hasOpenedVolume: Bool {
    get { state.withLock { $0.hasOpenedVolume } }
    set { state.withLock { $0.hasOpenedVolume = newValue } }
  }

  /// Finishes `events`, for use when the start has failed or the cluster has stopped.
  public func finish() { log.finish() }
  /// Sets the current step, and has no effect once the start is over.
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
  /// Registers the cluster that `giveUp()` has to stop, and returns false if the start has already been canceled.
  func take(_ cluster: Cluster) -> Bool {
    state.withLock { state in
      state.cluster = cluster
      state.isOpeningCancelled = false
      return !state.isGivenUp
    }
  }
  /// Marks the start as finished, whether or not it succeeded, and releases the cluster.
  func end() {
    state.withLock { state in
      state.isOver = true
      state.cluster = nil
    }
  }
}
