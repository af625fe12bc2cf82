import Borealis
import BorealisClusterDirectory
import Foundation

/// Waits for conditions, and prints what it is waiting for on standard error.
///
/// All calls of `until` share one deadline, which is set when this value is created.
package struct ProgressWait {
  private let deadline: ContinuousClock.Instant

  package init(timeout: Duration) { deadline = .now + min(timeout, .days(365)) }

  /// Polls `obstacles`, which returns the reasons to keep waiting, until there are none or the deadline passes; blocks.
  ///
  /// The result is the last list of reasons.
  package func until(_ obstacles: () throws(ControlError) -> [String]) throws(ControlError) -> [String] {
    var (shown, shownAt) = ([String](), ContinuousClock.now)
    while true {
      let found = try obstacles()
      if found.isEmpty || .now >= deadline { return found }
      // If the reasons are unchanged apart from the numbers in them, they are printed again only every ten seconds.
      let kinds = found.map { $0.filter { !$0.isNumber } }
      if kinds != shown || .now >= shownAt + .seconds(10) {
        for obstacle in found { printToStderr("waiting: \(printable(obstacle))") }
        shown = kinds
        shownAt = .now
      }
      Thread.sleep(forTimeInterval: 0.5)
    }
  }
}
