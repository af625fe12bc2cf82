import CBorealisSystem
import Synchronization

/// Reads the CPU time of other threads and processes, on Linux only.
package enum ProcessorTime {
  /// Returns the CPU time of all threads of a process in nanoseconds, or nil if it has exited.
  package static func ofProcess(_ process: Int32) -> UInt64? { read(process, kind: 2) }
  /// Returns the CPU time of a thread of this process in nanoseconds, or nil if it has exited.
  package static func ofThread(_ thread: Int32) -> UInt64? { read(thread, kind: 6) }

  /// Reads the clock that clock_getcpuclockid(3) and pthread_getcpuclockid(3) would name.
  ///
  /// Linux encodes that clock's ID as the inverted process or thread ID, followed by three bits for its kind: 2 for a
  /// process, and 6 for a thread.
  private static func read(_ number: Int32, kind: Int32) -> UInt64? {
    #if os(Linux)
      var time = timespec()
      guard number > 0, clock_gettime(~number << 3 | kind, &time) == 0 else { return nil }
      return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    #else
      return nil
    #endif
  }
}

/// Sums the CPU time of a changing set of threads.
///
/// Each access to `nanoseconds` reads the threads' clocks. The total therefore includes work that is still in progress,
/// and the threads do not have to time each piece of work.
package final class ThreadAccount: Sendable {
  private let state = Mutex<(threads: Set<Int32>, ended: UInt64)>(([], 0))

  package init() {}

  /// Adds the calling thread to the set, including the CPU time that it has already used.
  package func enter() { state.withLock { _ = $0.threads.insert(borealis_thread_number()) } }
  /// Adds the CPU time of the calling thread, which is about to exit, to the total.
  package func leave() {
    let thread = borealis_thread_number()
    state.withLock { if $0.threads.remove(thread) != nil { $0.ended += ProcessorTime.ofThread(thread) ?? 0 } }
  }
  /// The total CPU time of all threads that have called `enter`, in nanoseconds.
  package var nanoseconds: UInt64 {
    state.withLock { state in state.threads.reduce(state.ended) { $0 + (ProcessorTime.ofThread($1) ?? 0) } }
  }
}
