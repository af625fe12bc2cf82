import BorealisCore
import BorealisSystem

/// Detects from CPU time whether a starting server is making progress.
///
/// A fixed timeout would not do, because startup can take minutes on an overloaded machine, and a server that is killed
/// for being slow would have to repeat its work.
struct StartProgress {
  /// The interval between samples, and the delay before the first one.
  private static let pauseMilliseconds: UInt64 = 1000
  private let server: pid_t
  /// The prefix of the server's process titles.
  private let title: String
  private var ticks: UInt64 = 0
  private var nextAt: Instant
  /// When progress was last observed.
  private(set) var at: Instant

  init(of server: pid_t, named name: String, _ now: Instant) {
    self.server = server
    title = "postgres: \(name): "
    at = now
    nextAt = now.advanced(byMilliseconds: Self.pauseMilliseconds)
  }
  mutating func sample(_ now: Instant) {
    guard now >= nextAt else { return }
    nextAt = now.advanced(byMilliseconds: Self.pauseMilliseconds)
    let new = work
    if new != ticks { at = now }
    ticks = new
  }
  /// The CPU ticks of the startup process and the checkpointer, or of the postmaster if neither exists.
  ///
  /// While either of those two exists, the postmaster is not counted, because it uses CPU time to refuse early clients
  /// even if the startup is stuck.
  private var work: UInt64 {
    let helpers = ProcessTree.children(of: server) {
      $0.hasPrefix(title + "startup") || $0.hasPrefix(title + "checkpointer")
    }
    return (helpers.isEmpty ? [server] : helpers).reduce(0) { $0 + ProcessTree.processorTicks(of: $1) }
  }
}
