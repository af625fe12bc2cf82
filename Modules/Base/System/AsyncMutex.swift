/// An asynchronous mutex that tasks acquire in FIFO order.
package final class AsyncMutex: Sendable {
  private let state = Guarded((isBusy: false, queue: [CheckedContinuation<Void, Never>]()))

  package init() {}
  /// Whether a task holds the mutex.
  package var isBusy: Bool { state.withLock { $0.isBusy } }

  package func run<T, Failure>(_ body: () async throws(Failure) -> T) async throws(Failure) -> T {
    await withCheckedContinuation { continuation in
      let isFree = state.withLock { state in
        if state.isBusy { state.queue.append(continuation) }
        return !exchange(&state.isBusy, with: true)
      }
      if isFree { continuation.resume() }
    }
    defer {
      let next = state.withLock { state in
        state.isBusy = !state.queue.isEmpty
        return state.isBusy ? state.queue.removeFirst() : nil
      }
      next?.resume()
    }
    return try await body()
  }
}
