import Synchronization

/// Runs `body`, which may block, on a thread of its own.
package func onThread<T: Sendable>(_ body: @escaping @Sendable () -> T) async -> T {
  await withCheckedContinuation { continuation in _ = WorkerThread { continuation.resume(returning: body()) } }
}

/// The same for a `body` that throws.
package func onThread<T: Sendable, Failure>(throwing body: @escaping @Sendable () throws(Failure) -> T)
  async throws(Failure) -> T
{
  try await onThread { Result(catching: body) }.get()
}

/// Runs `body` as a task, and blocks this thread until it is over.
///
/// The thread must be none of Swift's pool.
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

/// What `body` gives, or nil when it takes longer; it is not waited for then.
package func withTimeLimit<T: Sendable>(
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

/// A continuation that the first of two resumes.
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
