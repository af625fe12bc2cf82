import BorealisCore
import BorealisSystem
import Synchronization

/// This process's share of the CPU beside the servers that it runs.
///
/// Linux divides the CPU among process sessions (setsid(2)) first, if `sched_autogroup` is on, and each PostgreSQL
/// process has its own session. With 32 clients, this process would get one share in 33, although it serves the I/O of
/// all 32 backends. A negative nice value for the session of this process increases the share.
///
/// However, with a negative nice value, Linux 6.18 can delay threads for up to a second if other programs are busy in
/// the same session. The nice value is therefore reset to 0 when a server's health check times out.
package final class ProcessorShare: Sendable {
  /// The share of this process.
  package static let own = ProcessorShare { nice in
    #if os(Linux)
      let file = open("/proc/self/autogroup", O_WRONLY | O_CLOEXEC)
      guard file >= 0 else { return }
      let text = "\(nice)"
      _ = write(file, text, text.utf8.count)
      close(file)
    #endif
  }
  /// How long the share stays reset.
  private static let pauseMilliseconds: UInt64 = 600_000
  private struct State {
    /// The last value that was written.
    var nice: Int?
    var pausedUntil = Instant.zero
  }
  private let state = Mutex(State())
  private let setNice: @Sendable (_ nice: Int) -> Void

  /// Creates a share that calls `setNice` to set the session's nice value, if that is possible.
  package init(setNice: @escaping @Sendable (_ nice: Int) -> Void) { self.setNice = setNice }

  /// Sets the session's nice value, except that a negative value is ignored for ten minutes after a reset.
  package func set(_ nice: Int, now: Instant = SystemClock.now) {
    state.withLock { state in
      guard state.nice != nice, nice >= 0 || now >= state.pausedUntil else { return }
      state.nice = nice
      setNice(nice)
    }
  }
  /// Resets a negative nice value to 0 for ten minutes; it is called when a server's health check times out.
  package func reset(now: Instant = SystemClock.now) {
    state.withLock { state in
      guard let nice = state.nice, nice < 0 else { return }
      state.nice = 0
      state.pausedUntil = now.advanced(byMilliseconds: Self.pauseMilliseconds)
      setNice(0)
    }
  }
}
