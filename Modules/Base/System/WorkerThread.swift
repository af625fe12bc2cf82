import CBorealisSystem

/// A dedicated thread for blocking work, which must not run on Swift's cooperative pool.
package final class WorkerThread: @unchecked Sendable {
  // @unchecked: `handle` is written only in `init`, before the object is shared. `join` is called at most once.
  #if canImport(Darwin)
    private var handle: pthread_t?
  #else
    private var handle = pthread_t()
  #endif
  private var isJoined = false
  /// Whether the body has ended or this object has been released; whichever happens second frees the thread.
  private let isHalfDone: Guarded<Bool> = Guarded(false)

  private struct Work {
    let name: String
    let run: @Sendable () -> Void
    let isHalfDone: Guarded<Bool>
  }

  /// Starts a thread; `name` is what `top -H` and debuggers show.
  package init(_ name: String = "borealis", _ body: @escaping @Sendable () -> Void) {
    let work: UnsafeMutablePointer<Work> = .allocate(capacity: 1)
    work.initialize(to: Work(name: name, run: body, isHalfDone: isHalfDone))
    let code = pthread_create(&handle, nil, { WorkerThread.main($0) }, work)
    precondition(code == 0, "could not create a thread: \(String(cString: strerror(code)))")
  }
  private static func main(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
    guard let work = argument?.assumingMemoryBound(to: Work.self) else { return nil }
    borealis_name_thread(work.pointee.name)
    // A thread inherits the CPU affinity of its creator, which may be pinned to one CPU at the moment. Passing -1 gives
    // this thread the affinity of the process instead.
    _ = borealis_set_processor(0, -1)
    work.pointee.run()
    let isHalfDone: Guarded<Bool> = work.pointee.isHalfDone
    // The captured values are released first, so that `deinit` never waits for their deinitializers.
    work.deinitialize(count: 1).deallocate()
    if isHalfDone.withLock({ exchange(&$0, with: true) }) { pthread_detach(pthread_self()) }
    return nil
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

  /// Frees a thread that was not joined and has only to exit, or else lets the thread detach itself when it ends.
  ///
  /// Otherwise each thread would leak 8 MiB of address space and about 100 KiB of memory. Detaching another thread is
  /// unsafe, because glibc's `pthread_detach` reads from that thread's stack after allowing the thread to free it.
  deinit {
    if !isJoined, isHalfDone.withLock({ exchange(&$0, with: true) }) { join() }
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
