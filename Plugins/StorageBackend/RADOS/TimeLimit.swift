#if RADOS
  import BorealisCore
  import BorealisSystem

  /// Runs `body` on a thread of its own, and waits for it, but not for longer than `limit`.
  ///
  /// Calls of librados wait for ever where an object's disks are away, and cannot be taken back.
  /// - Parameters:
  ///   - silence: what is thrown when the time is over.
  ///   - late: gets what `body` gives after that, to close it.
  func within<T: Sendable, Failure>(
    _ limit: Duration, or silence: Failure, late: @escaping @Sendable (T) -> Void = { _ in },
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
    return try (result ?? .failure(silence)).get()
  }
#endif
