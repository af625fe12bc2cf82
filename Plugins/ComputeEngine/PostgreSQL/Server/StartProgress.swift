import BorealisCore
import BorealisSystem

/// Sees whether a server that starts goes on.
///
/// On a machine that has no time for anybody that takes minutes, and a server that is ended for it begins at the same
/// place.
struct StartProgress {
  /// Time between two looks; a start that is quick is not looked at.
  private static let pauseMilliseconds: UInt64 = 1000
  private let server: pid_t
  /// What the titles of its processes begin with.
  private let title: String
  private var ticks: UInt64 = 0
  private var nextAt: Instant
  /// When it was last seen to have done something.
  private(set) var at: Instant

  init(of server: pid_t, named name: String, _ now: Instant) {
    self.server = server
    title = "postgres: \(name): "
    at = now
    nextAt = now.advanced(byMilliseconds: Self.pauseMilliseconds)
  }
  mutating func look(_ now: Instant) {
    guard now >= nextAt else { return }
    nextAt = now.advanced(byMilliseconds: Self.pauseMilliseconds)
    let new = work
    if new != ticks { at = now }
    ticks = new
  }
  /// Processor time of those who have a part in the start: clients that come too early have the first process work,
  /// too.
  private var work: UInt64 {
    let helpers = ProcessTree.children(of: server) {
      $0.hasPrefix(title + "startup") || $0.hasPrefix(title + "checkpointer")
    }
    return (helpers.isEmpty ? [server] : helpers).reduce(0) { $0 + ProcessTree.processorTicks(of: $1) }
  }
}
