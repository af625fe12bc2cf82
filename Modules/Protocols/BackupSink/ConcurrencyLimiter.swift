import Synchronization

/// Limits the number of concurrent calls, and queues the others in FIFO order.
///
/// A sink must accept any number of calls, but the threads, files and connections of a process are limited.
package final class ConcurrencyLimiter: Sendable {
  private struct State {
    var free: Int
    var tickets: UInt64 = 0
    var waiting: [(ticket: UInt64, continuation: CheckedContinuation<Bool, Never>)] = []
  }
  private let state: Mutex<State>

  package init(admitting count: Int) { state = Mutex(State(free: count)) }

  /// Runs `body` once the limit allows it, or throws `.unavailable` if the task is cancelled while it waits.
  package func pass<Value>(
    for name: String, _ body: () async throws(BackupSinkError) -> Value
  ) async throws(BackupSinkError) -> Value {
    guard await enter() else { throw .cancelled(name) }
    defer { leave() }
    return try await body()
  }

  private func enter() async -> Bool {
    let ticket = state.withLock { state in
      state.tickets += 1
      return state.tickets
    }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        state.withLock { state in
          if state.free > 0 {
            state.free -= 1
            continuation.resume(returning: true)
          } else if Task.isCancelled {
            continuation.resume(returning: false)
          } else {
            state.waiting.append((ticket, continuation))
          }
        }
      }
    } onCancel: {
      let waiter = state.withLock { state in
        state.waiting.firstIndex { $0.ticket == ticket }.map { state.waiting.remove(at: $0) }
      }
      waiter?.continuation.resume(returning: false)
    }
  }

  private func leave() {
    let next = state.withLock { state -> CheckedContinuation<Bool, Never>? in
      guard state.waiting.isEmpty else { return state.waiting.removeFirst().continuation }
      state.free += 1
      return nil
    }
    next?.resume(returning: true)
  }
}

extension BackupSinkError {
  /// The error of a call whose task was cancelled.
  package static func cancelled(_ name: String) -> BackupSinkError {
    BackupSinkError(.unavailable, name, "the call was cancelled")
  }
}
