import BorealisSystem
import Synchronization

/// The thread of an engine's connection: what tasks ask for runs there, one thing after the other.
///
/// The session never leaves the thread.
package final class SessionQueue<Session>: Sendable {
  /// Is given nothing where the connection was closed.
  package typealias Job = @Sendable (Session?) -> Void
  private struct State: Sendable {
    var jobs: [Job] = []
    var isClosed = false
  }
  private let state = Mutex(State())
  private let signal = ThreadSignal()

  package init() {}

  /// Begins: `open` runs first, on the thread, and `end` last.
  package func start<Failure: Error>(
    _ open: @escaping @Sendable () throws(Failure) -> Session, end: @escaping @Sendable (Session) -> Void
  ) async throws(Failure) {
    let opened: Result<Void, Failure> = await withCheckedContinuation { continuation in
      _ = WorkerThread("connection") { [self] in
        do throws(Failure) {
          let session = try open()
          continuation.resume(returning: .success(()))
          run(session)
          end(session)
        } catch {
          close()
          run(nil)
          continuation.resume(returning: .failure(error))
        }
      }
    }
    try opened.get()
  }

  /// Has `job` run on the thread.
  package func add(_ job: @escaping Job) {
    let isClosed = state.withLock { state in
      if !state.isClosed { state.jobs.append(job) }
      return state.isClosed
    }
    if isClosed { job(nil) } else { signal.raise() }
  }
  /// Runs `body` on the thread, and gives what it gives.
  ///
  /// - Parameters:
  ///   - closed: what is thrown where the connection was closed.
  ///   - cancelled: what is thrown where the task is cancelled before its turn.
  ///   - interruption: ends `body` when the task is cancelled.
  package func perform<T: Sendable>(
    closed: any Error, cancelled: any Error, _ interruption: Interruption,
    _ body: @escaping @Sendable (Session) throws -> T
  ) async throws -> T {
    try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { continuation in
        guard interruption.wait(refuse: { continuation.resume(throwing: cancelled) }) else {
          return continuation.resume(throwing: cancelled)
        }
        add { session in
          guard interruption.begin() else { return }
          let result = Result {
            guard let session else { throw closed }
            return try body(session)
          }
          interruption.end()
          continuation.resume(with: result)
        }
      }
    } onCancel: {
      interruption.cancel()
    }
  }
  /// Whether something waits for what runs now to end.
  var isAwaited: Bool { state.withLock { !$0.jobs.isEmpty } }
  /// Ends the connection after what was asked before.
  package func close() {
    state.withLock { $0.isClosed = true }
    signal.raise()
  }

  private func run(_ session: Session?) {
    while true {
      let (job, isClosed) = state.withLock { state -> (Job?, Bool) in
        (state.jobs.isEmpty ? nil : state.jobs.removeFirst(), state.isClosed)
      }
      if let job {
        job(session)
      } else {
        if isClosed { return }
        signal.wait()
      }
    }
  }
}
