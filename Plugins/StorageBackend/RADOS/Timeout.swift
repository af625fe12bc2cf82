#if RADOS
  import BorealisCore
  import BorealisSystem

  /// Runs `body` on a new thread, and waits at most `limit` for its result.
  ///
  /// Calls of librados cannot be cancelled, and block indefinitely while an object's OSDs are unavailable. On a
  /// timeout, this function throws `timeoutError` and leaves `body` running. If `body` succeeds afterwards, its result
  /// is passed to `late` for cleanup.
  func within<T: Sendable, Failure>(
    _ limit: Duration, or timeoutError: Failure, late: @escaping @Sendable (T) -> Void = { _ in },
    _ body: @escaping @Sendable () throws(Failure) -> T
  ) throws(Failure) -> T {
    let state = Guarded<(result: Result<T, Failure>?, isAwaited: Bool)>((nil, true))
    let done = ThreadSignal()
    _ = WorkerThread("ceph call") {
      let result = Result(catching: body)
      let isAwaited = state.withLock { state in
        if state.isAwaited { state.result = result }
        return state.isAwaited
      }
      if isAwaited { done.raise() } else if case .success(let value) = result { late(value) }
    }
    done.wait(milliseconds: UInt64(limit / .milliseconds(1)))
    let result = state.withLock { state in
      state.isAwaited = false
      return state.result.take()
    }
    return try (result ?? .failure(timeoutError)).get()
  }
#endif
