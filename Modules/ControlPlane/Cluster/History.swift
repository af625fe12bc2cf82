import Synchronization

/// Keeps the last entries, and hands each to everybody who listens.
final class History<Entry: Sendable>: Sendable {
  /// How many are kept for those who ask later, and for each listener who is slow: then the oldest are dropped.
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
      // Not one by one: a server's log can be thousands of lines a second.
      if state.recent.count >= 2 * Self.kept { state.recent.removeFirst(state.recent.count - Self.kept) }
      return state.listeners
    }
    for listener in listeners { listener.continuation.yield(entry) }
  }
  var recent: [Entry] { state.withLock { $0.recent.suffix(Self.kept) } }

  /// Everything from now on, after the recent entries where `withRecent` is set; ends with `finish`.
  func stream(withRecent: Bool = false) -> AsyncStream<Entry> {
    let (stream, continuation) = AsyncStream.makeStream(of: Entry.self, bufferingPolicy: .bufferingNewest(Self.kept))
    let id = state.withLock { state -> UInt64? in
      // Within the lock: what is added meanwhile comes after them, and once.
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
