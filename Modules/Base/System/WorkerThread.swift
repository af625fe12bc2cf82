import CBorealisSystem

/// A thread of our own, for what may block: never Swift's cooperative pool.
package final class WorkerThread: @unchecked Sendable {
  // @unchecked: `handle` is written once in `init`, before anybody else has the object; `join` is called once at most,
  // and nobody calls it while `deinit` runs.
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
      // Who starts it may be kept on one processor for a while, which a thread takes over.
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

  /// Has the calling thread never interrupt the one that wakes it.
  ///
  /// For threads that flush: six of them are woken for each batch, and where the first ones took the processor from the
  /// sender, the last nodes had their wake-up late (measured on two cores: the sender was done after 44 instead of 90
  /// us, one client's commit took 1.14-1.34 instead of 1.29-1.43 times the limit). Linux only; elsewhere nothing
  /// happens.
  package static func letOthersFinish() {
    // A failure costs speed only.
    _ = borealis_schedule_as_batch()
  }

  /// A thread that nobody waits for gives its stack back by itself when it ends.
  ///
  /// Without this each one left 8 MiB of addresses behind, and some 100 KiB of memory: after 20 minutes with a thread
  /// for each health check no new one could be made (found by `borealis soak`).
  deinit {
    if isJoined { return }
    #if canImport(Darwin)
      if let handle { pthread_detach(handle) }
    #else
      pthread_detach(handle)
    #endif
  }

  /// Waits until the body has returned; once at most.
  package func join() {
    isJoined = true
    #if canImport(Darwin)
      if let handle { pthread_join(handle, nil) }
    #else
      pthread_join(handle, nil)
    #endif
  }
}
