#if RADOS
  import BorealisSystem
  import CBorealisRADOS

  /// Prevents the threads of librados from crashing the process during `exit`.
  ///
  /// `exit` destroys the static objects of librados, and any librados thread that runs afterward crashes the process.
  /// The crash is nearly certain if a connection is being shut down during `exit`. An idle connection causes the crash
  /// only if one of its timers fires at that moment.
  ///
  /// An exit handler therefore waits for the shutdowns in progress and prevents new ones. To be safe from idle
  /// connections too, a program must call `skipDestructors`.
  package enum RADOSExit {
    private struct State: Sendable {
      var isWatched = false
      var isExiting = false
      var skipsDestructors = false
      var shutdowns = 0
    }
    private static let state = Guarded(State())
    /// The longest time for which `exit` waits for connections to shut down; a shutdown normally takes milliseconds.
    private static let timeoutMilliseconds = 5000

    /// Makes `exit` flush output and skip the exit handlers that were registered before the first connection.
    ///
    /// Those handlers include the destructors of librados, so this prevents the crash even while connections are open.
    /// Use it only in a program that needs none of those handlers.
    package static func skipDestructors() { state.withLock { $0.skipsDestructors = true } }

    /// Registers this type's exit handler.
    ///
    /// Call it after connecting. Exit handlers run in reverse order of registration, and this one must run before those
    /// of librados.
    static func watch() {
      state.withLock { state in
        if !state.isWatched { on_exit({ status, _ in RADOSExit.prepare(status) }, nil) }
        state.isWatched = true
      }
    }

    /// Shuts a connection down on a thread of its own, unless the process is ending.
    ///
    /// The shutdown waits for the threads of librados, and the caller may be one of them or a thread of Swift's
    /// cooperative pool, which must not block.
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
