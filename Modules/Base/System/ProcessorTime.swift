import CBorealisSystem
import Synchronization

/// The processor time of threads and processes, read from outside; only Linux tells it.
package enum ProcessorTime {
  /// Nanoseconds of a process with all its threads; nil where it is gone.
  package static func ofProcess(_ process: Int32) -> UInt64? { read(process, kind: 2) }
  /// Nanoseconds of a thread of this process; nil where it is gone.
  package static func ofThread(_ thread: Int32) -> UInt64? { read(thread, kind: 6) }

  /// Reads the clock that clock_getcpuclockid(3) and pthread_getcpuclockid(3) would name.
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

/// Adds up the processor time of threads that come and go.
///
/// A long piece of work counts while it runs, and a short one pays nothing for being counted.
package final class ThreadAccount: Sendable {
  private let state = Mutex<(threads: Set<Int32>, ended: UInt64)>(([], 0))

  package init() {}

  /// Counts the calling thread from its beginning.
  package func enter() { state.withLock { _ = $0.threads.insert(borealis_thread_number()) } }
  /// Keeps what the calling thread has taken, which is about to end.
  package func leave() {
    let thread = borealis_thread_number()
    state.withLock { if $0.threads.remove(thread) != nil { $0.ended += ProcessorTime.ofThread(thread) ?? 0 } }
  }
  /// Nanoseconds of all threads that have entered.
  package var nanoseconds: UInt64 {
    state.withLock { state in state.threads.reduce(state.ended) { $0 + (ProcessorTime.ofThread($1) ?? 0) } }
  }
}
