import BorealisCore
import BorealisSystem
import Synchronization

/// This process's share of the CPU beside the servers that it runs.
///
/// Linux divides the CPU among sessions first (`sched_autogroup`), and each PostgreSQL process is a session. With 32
/// clients, this process would get one share in 33, although all of them wait for its storage.
///
/// However, if other programs are busy in this process's session, Linux 6.18 can delay threads for up to a second once
/// the session has a negative nice value. The share is therefore reset when a server does not answer.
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
  private let tell: @Sendable (_ nice: Int) -> Void

  /// - Parameter tell: Sets the session's nice value, if that is possible.
  package init(tell: @escaping @Sendable (_ nice: Int) -> Void) { self.tell = tell }

  /// Sets the session's nice value, unless it is unchanged or was recently reset.
  package func set(_ nice: Int, now: Instant = SystemClock.now) {
    state.withLock { state in
      guard state.nice != nice, nice >= 0 || now >= state.pausedUntil else { return }
      state.nice = nice
      tell(nice)
    }
  }
  /// Resets the share for a while, because a server does not answer.
  package func giveBack(now: Instant = SystemClock.now) {
    state.withLock { state in
      guard let nice = state.nice, nice < 0 else { return }
      state.nice = 0
      state.pausedUntil = now.advanced(byMilliseconds: Self.pauseMilliseconds)
      tell(0)
    }
  }
}
