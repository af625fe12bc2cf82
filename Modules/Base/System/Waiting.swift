import Synchronization

/// Runs `body`, which may block, on a thread of its own.
package func onThread<T: Sendable>(_ body: @escaping @Sendable () -> T) async -> T {
  await withCheckedContinuation { continuation in _ = WorkerThread { continuation.resume(returning: body()) } }
}

/// Runs `body`, which may block or throw, on a new thread.
package func onThread<T: Sendable, Failure>(throwing body: @escaping @Sendable () throws(Failure) -> T)
  async throws(Failure) -> T
{
  try await onThread { Result(catching: body) }.get()
}

/// Runs `body` as a task, and blocks until it has finished.
///
/// It must not be called on Swift's cooperative thread pool, because it would block a thread that the task may need.
package func blocking<T: Sendable, Failure>(on body: @escaping @Sendable () async throws(Failure) -> T) throws(Failure)
  -> T
{
  let (outcome, done) = (Guarded<Result<T, Failure>?>(nil), ThreadSignal())
  Task {
    let result: Result<T, Failure>
    do throws(Failure) { result = .success(try await body()) } catch { result = .failure(error) }
    outcome.withLock { $0 = result }
    done.raise()
  }
  while true {
    done.wait()
    if let result = outcome.withLock({ $0 }) { return try result.get() }
  }
}

/// Returns the result of `body`, or nil after the timeout, in which case `body` keeps running.
package func withTimeout<T: Sendable>(
  milliseconds: UInt64, _ body: @escaping @Sendable () async -> T
) async -> T? {
  await withCheckedContinuation { (continuation: CheckedContinuation<T?, Never>) in
    let once = Once(continuation)
    let timer = Task {
      try? await Task.sleep(for: .milliseconds(milliseconds))
      once.resume(nil)
    }
    Task {
      once.resume(await body())
      timer.cancel()
    }
  }
}

/// Resumes a continuation on the first call, and ignores later calls.
private final class Once<T: Sendable>: Sendable {
  private let continuation: Mutex<CheckedContinuation<T?, Never>?>
  init(_ continuation: CheckedContinuation<T?, Never>) { self.continuation = Mutex(continuation) }
  func resume(_ value: T?) {
    let waiting = continuation.withLock { waiting in
      defer { waiting = nil }
      return waiting
    }
    waiting?.resume(returning: value)
  }
}
