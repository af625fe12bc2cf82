import BorealisClusterModel
import BorealisCore
import BorealisSystem
import Synchronization

/// What is under way in a cluster, and what it waits for: for those who wait for it in turn.
final class Activities: Sendable {
  private struct Entry: Sendable {
    var text: String
    var since: Instant
  }
  private struct State: Sendable {
    var change: Entry?
    var step: Entry?
    /// Instances that wait for something, in the order in which they began to.
    var waiting: [(instance: InstanceIdentifier, entry: Entry)] = []
  }
  private let state = Mutex(State())

  /// The change that others wait for; nil: there is none.
  var change: String? {
    get { state.withLock { $0.change?.text } }
    set { state.withLock { $0.change = newValue.map { Entry(text: $0, since: SystemClock.now) } } }
  }
  /// The current step of an operation that consists of several changes.
  var step: String? {
    get { state.withLock { $0.step?.text } }
    set { state.withLock { $0.step = newValue.map { Entry(text: $0, since: SystemClock.now) } } }
  }
  /// What an instance waits for; nil: for nothing that it has told.
  func reason(of instance: InstanceIdentifier) -> String? {
    state.withLock { state in state.waiting.first { $0.instance == instance }?.entry.text }
  }
  /// Notes what an instance waits for; whether that is new.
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
  /// An instance waits for nothing any more.
  func end(_ instance: InstanceIdentifier) {
    state.withLock { state in state.waiting.removeAll { $0.instance == instance } }
  }
  /// All of it, for people: what, and for how many seconds.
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
