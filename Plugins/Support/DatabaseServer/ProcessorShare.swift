import BorealisCore
import BorealisSystem
import Synchronization

/// What this process gets of the processors beside the servers that it runs.
///
/// Linux shares the processors among sessions first (`sched_autogroup`), and PostgreSQL makes each of its processes a
/// session of its own. So with 32 clients this process, which holds the storage that all of them wait for, would get
/// one share in 33: its threads waited 0.15 to 0.25 ms each time that a commit needed them.
///
/// But where other programs work without a pause in this process's session, Linux 6.18 lets threads of other sessions,
/// its own included, wait for up to a second as soon as the session has more than one share (seen at -1 and at -5, not
/// at 0). So the share is given back when a server gives no answer.
package final class ProcessorShare: Sendable {
  /// Of this process.
  package static let own = ProcessorShare { nice in
    #if os(Linux)
      let file = open("/proc/self/autogroup", O_WRONLY | O_CLOEXEC)
      guard file >= 0 else { return }
      let text = "\(nice)"
      _ = write(file, text, text.utf8.count)
      close(file)
    #endif
  }
  /// How long the share stays given back.
  private static let pauseMilliseconds: UInt64 = 600_000
  private struct State {
    /// What was written last.
    var nice: Int?
    var pausedUntil = Instant.zero
  }
  private let state = Mutex(State())
  private let tell: @Sendable (_ nice: Int) -> Void

  /// - Parameter tell: gives the session a nice value, where that is possible.
  package init(tell: @escaping @Sendable (_ nice: Int) -> Void) { self.tell = tell }

  /// Gives the session a nice value, unless it has it already or had to give back a greater share lately.
  package func set(_ nice: Int, now: Instant = SystemClock.now) {
    state.withLock { state in
      guard state.nice != nice, nice >= 0 || now >= state.pausedUntil else { return }
      state.nice = nice
      tell(nice)
    }
  }
  /// A server gives no answer: the session has no more than any other for a while.
  package func giveBack(now: Instant = SystemClock.now) {
    state.withLock { state in
      guard let nice = state.nice, nice < 0 else { return }
      state.nice = 0
      state.pausedUntil = now.advanced(byMilliseconds: Self.pauseMilliseconds)
      tell(0)
    }
  }
}
