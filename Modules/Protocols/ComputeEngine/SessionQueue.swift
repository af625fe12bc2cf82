import BorealisSystem
import Synchronization

/// A serial queue that runs the jobs of one engine connection on a dedicated thread.
///
/// `Session` is the engine's state of the connection, which only that thread uses.
package final class SessionQueue<Session>: Sendable {
  /// A job, which receives nil if the connection is closed.
  package typealias Job = @Sendable (Session?) -> Void
  private struct State: Sendable {
    var jobs: [Job] = []
    var isClosed = false
  }
  private let state = Mutex(State())
  private let signal = ThreadSignal()

  package init() {}

  /// Starts the thread, which runs `open` before the first job and `end` after the last.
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

  /// Queues a job, or calls it immediately with nil if the connection is closed.
  package func add(_ job: @escaping Job) {
    let isClosed = state.withLock { state in
      if !state.isClosed { state.jobs.append(job) }
      return state.isClosed
    }
    if isClosed { job(nil) } else { signal.raise() }
  }
  /// Runs `body` on the thread, and returns its result.
  ///
  /// It throws `closed` if the connection is closed, and `cancelled` if the task is cancelled before `body` starts.
  /// `interruption` stops or abandons `body` if the task is cancelled later.
  package func perform<T: Sendable>(
    closed: any Error, cancelled: any Error, _ interruption: Interruption,
    _ body: @escaping @Sendable (Session) throws -> T
  ) async throws -> T {
    try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { continuation in
        let dismiss: Interruption.Dismissal = { (error: SQLError?) in
          if let error { continuation.resume(throwing: error) } else { continuation.resume(throwing: cancelled) }
        }
        guard interruption.wait(dismiss: dismiss) else { return continuation.resume(throwing: cancelled) }
        add { session in
          let result: Result<T, any Error>? = interruption.run {
            Result {
              guard let session else { throw closed }
              return try body(session)
            }
          }
          if let result { continuation.resume(with: result) }
        }
      }
    } onCancel: {
      interruption.cancel()
    }
  }
  /// Whether any job is waiting in the queue, not counting the job that is running.
  var isAwaited: Bool { state.withLock { !$0.jobs.isEmpty } }
  /// Closes the connection after the queued jobs have run.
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
