import Synchronization

/// Keeps the most recent entries of a log, and delivers each new entry to all subscribers.
final class History<Entry: Sendable>: Sendable {
  /// The number of entries in the history and in each subscriber's buffer, beyond which the oldest are dropped.
  static var kept: Int { 1000 }
  private struct State: Sendable {
    var recent: [Entry] = []
    var listeners: [(id: UInt64, continuation: AsyncStream<Entry>.Continuation)] = []
    var next: UInt64 = 0
    var isOver = false
  }
  private let state = Mutex(State())

  func add(_ entry: Entry) {
    let listeners = state.withLock { state in
      state.recent.append(entry)
      // Trim in batches, because a server can log thousands of lines a second.
      if state.recent.count >= 2 * Self.kept { state.recent.removeFirst(state.recent.count - Self.kept) }
      return state.listeners
    }
    for listener in listeners { listener.continuation.yield(entry) }
  }
  var recent: [Entry] { state.withLock { $0.recent.suffix(Self.kept) } }

  /// Returns a stream of all entries until `finish`, which begins with the recent ones if `withRecent` is set.
  func stream(withRecent: Bool = false) -> AsyncStream<Entry> {
    let (stream, continuation) = AsyncStream.makeStream(of: Entry.self, bufferingPolicy: .bufferingNewest(Self.kept))
    let id = state.withLock { state -> UInt64? in
      // Yielding under the lock ensures that a concurrently added entry is delivered after these, and only once.
      if withRecent { for entry in state.recent.suffix(Self.kept) { continuation.yield(entry) } }
      guard !state.isOver else { return nil }
      state.next += 1
      state.listeners.append((state.next, continuation))
      return state.next
    }
    guard let id else {
      continuation.finish()
      return stream
    }
    continuation.onTermination = { [weak self] _ in
      self?.state.withLock { state in state.listeners.removeAll { $0.id == id } }
    }
    return stream
  }
  func finish() {
    let listeners = state.withLock { state in
      state.isOver = true
      defer { state.listeners = [] }
      return state.listeners
    }
    for listener in listeners { listener.continuation.finish() }
  }
}
