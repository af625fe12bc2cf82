#if RADOS
  import BorealisSystem
  import CBorealisRADOS

  /// Prevents the threads of librados from crashing the process during `exit`.
  ///
  /// `exit` destroys the static objects of librados, and a thread of it that runs then crashes the process. A
  /// connection that is being shut down nearly always does; one that is idle does when one of its timers is due just
  /// then.
  package enum RADOSExit {
    private struct State: Sendable {
      var isWatched = false
      var isExiting = false
      var skipsDestructors = false
      var shutdowns = 0
    }
    private static let state = Guarded(State())
    /// How long `exit` waits for connections that are being shut down, which takes milliseconds.
    private static let timeoutMilliseconds = 5000

    /// Makes `exit` flush output and skip the exit handlers that were registered before the first connection.
    ///
    /// That is safe also with connections that are open, and is for programs that know that they need no such handler.
    package static func skipDestructors() { state.withLock { $0.skipsDestructors = true } }

    /// To be called after connecting: handlers run last to first, and this one has to run before those of librados.
    static func watch() {
      state.withLock { state in
        if !state.isWatched { on_exit({ status, _ in RADOSExit.prepare(status) }, nil) }
        state.isWatched = true
      }
    }

    /// Shuts a connection down on a thread of its own, unless the process is ending.
    ///
    /// The shutdown waits for the threads of librados, and the caller may be one of them or belong to Swift's pool.
    static func shutDown(_ cluster: rados_t) {
      let address = UInt(bitPattern: cluster)
      state.withLock { state in
        guard !state.isExiting else { return }
        state.shutdowns += 1
        _ = WorkerThread("ceph end") {
          rados_shutdown(rados_t(bitPattern: address))
          Self.state.withLock { $0.shutdowns -= 1 }
        }
      }
    }

    private static func prepare(_ status: Int32) {
      state.withLock { $0.isExiting = true }
      if state.withLock({ $0.skipsDestructors }) { borealis_rados_exit(status) }
      for _ in 0..<timeoutMilliseconds where state.withLock({ $0.shutdowns > 0 }) { usleep(1000) }
    }
  }
#endif
