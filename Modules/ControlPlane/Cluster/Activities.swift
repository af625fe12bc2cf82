import BorealisClusterModel
import BorealisCore
import BorealisSystem
import Synchronization

/// Records the operations in progress in a cluster and what they wait for, for the status and for error messages.
final class Activities: Sendable {
  private struct Entry: Sendable {
    var text: String
    var since: Instant
  }
  private struct State: Sendable {
    var change: Entry?
    var step: Entry?
    /// The waiting instances, in the order in which they started to wait.
    var waiting: [(instance: InstanceIdentifier, entry: Entry)] = []
  }
  private let state = Mutex(State())

  /// The description of the change that is in progress, such as a failover; a cluster runs one change at a time.
  var change: String? {
    get { state.withLock { $0.change?.text } }
    set { state.withLock { $0.change = newValue.map { Entry(text: $0, since: SystemClock.now) } } }
  }
  /// The current step of an operation that consists of several changes, such as patching the instances one by one.
  var step: String? {
    get { state.withLock { $0.step?.text } }
    set { state.withLock { $0.step = newValue.map { Entry(text: $0, since: SystemClock.now) } } }
  }
  /// Returns what an instance is waiting for, or nil if it has reported nothing.
  func reason(of instance: InstanceIdentifier) -> String? {
    state.withLock { state in state.waiting.first { $0.instance == instance }?.entry.text }
  }
  /// Records what an instance is waiting for, and returns whether the reason is new.
  func begin(_ instance: InstanceIdentifier, _ reason: String) -> Bool {
    state.withLock { state in
      if let i = state.waiting.firstIndex(where: { $0.instance == instance }) {
        guard state.waiting[i].entry.text != reason else { return false }
        state.waiting.remove(at: i)
      }
      state.waiting.append((instance, Entry(text: reason, since: SystemClock.now)))
      return true
    }
  }
  /// Records that an instance is no longer waiting.
  func end(_ instance: InstanceIdentifier) {
    state.withLock { state in state.waiting.removeAll { $0.instance == instance } }
  }
  /// A description of each activity, with its duration so far.
  var list: [(text: String, seconds: UInt64)] {
    let now = SystemClock.now
    return state.withLock { state in
      let all =
        [state.change, state.step].compactMap(\.self)
        + state.waiting.map { Entry(text: "\($0.instance) waits for \($0.entry.text)", since: $0.entry.since) }
      return all.map { ($0.text, now.nanoseconds(since: $0.since) / 1_000_000_000) }
    }
  }
}
