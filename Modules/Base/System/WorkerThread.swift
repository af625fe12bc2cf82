import CBorealisSystem

/// A dedicated thread for blocking work, which must not run on Swift's cooperative pool.
package final class WorkerThread: @unchecked Sendable {
  // @unchecked: `handle` is written only in `init`, before the object is shared. `join` is called at most once, and
  // never during `deinit`.
  #if canImport(Darwin)
    private var handle: pthread_t?
  #else
    private var handle = pthread_t()
  #endif
  private var isJoined = false

  private final class Body {
    let name: String
    let run: @Sendable () -> Void
    init(_ name: String, _ run: @escaping @Sendable () -> Void) {
      self.name = name
      self.run = run
    }
    func begin() {
      borealis_name_thread(name)
      // A thread inherits the CPU affinity of its creator, which may be pinned to one CPU at the moment. Passing -1
      // gives this thread the affinity of the process instead.
      _ = borealis_set_processor(0, -1)
      run()
    }
  }

  /// Starts a thread; `name` is what `top -H` and debuggers show.
  package init(_ name: String = "borealis", _ body: @escaping @Sendable () -> Void) {
    let retained = Unmanaged.passRetained(Body(name, body)).toOpaque()
    #if canImport(Darwin)
      let code = pthread_create(
        &handle, nil,
        {
          Unmanaged<Body>.fromOpaque($0).takeRetainedValue().begin(); return nil
        }, retained)
    #else
      let code = pthread_create(
        &handle, nil,
        { argument in
          if let argument { Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().begin() }
          return nil
        }, retained)
    #endif
    precondition(code == 0, "could not create a thread: \(String(cString: strerror(code)))")
  }

  /// Prevents the calling thread from preempting the thread that wakes it, on Linux only.
  ///
  /// If six storage nodes run in the writer's process, the thread that sends a batch wakes the flush thread of each. If
  /// the first flush threads preempt the sender, the remaining flush threads are woken late. In a measurement on two
  /// cores, this setting reduced the time to send a batch from 90 to 44 us, and a single client's commit latency by
  /// about a tenth.
  package static func useBatchScheduling() {
    // A failure is ignored, because the setting only affects speed.
    _ = borealis_schedule_as_batch()
  }

  /// Detaches a thread that was not joined, so that its stack is freed when it exits.
  ///
  /// Otherwise each thread would leak 8 MiB of address space and about 100 KiB of memory, until no further thread can
  /// be created.
  deinit {
    if isJoined { return }
    #if canImport(Darwin)
      if let handle { pthread_detach(handle) }
    #else
      pthread_detach(handle)
    #endif
  }

  /// Waits until the body has returned; call it at most once.
  package func join() {
    isJoined = true
    #if canImport(Darwin)
      if let handle { pthread_join(handle, nil) }
    #else
      pthread_join(handle, nil)
    #endif
  }
}
