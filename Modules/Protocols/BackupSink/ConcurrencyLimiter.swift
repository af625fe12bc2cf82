import Synchronization

/// Lets a number of calls be under way at once, and has the others wait in the order in which they came.
///
/// A sink takes any number of calls, but a process has only so many threads, files and connections.
package final class ConcurrencyLimiter: Sendable {
  private struct State {
    var free: Int
    var tickets: UInt64 = 0
    var waiting: [(ticket: UInt64, continuation: CheckedContinuation<Bool, Never>)] = []
  }
  private let state: Mutex<State>

  package init(admitting count: Int) { state = Mutex(State(free: count)) }

  /// Runs `body` when its turn has come; a task that is cancelled while it waits gets `.unavailable` instead.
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
