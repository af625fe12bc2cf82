import Borealis
import BorealisParsing
import BorealisSystem
import Foundation
import Synchronization

/// Tells the terminal of `borealis up` what happens: while the cluster starts, what takes long and what goes wrong;
/// then all events but the everyday ones of the volume.
final class StartReport: Sendable {
  /// A step that takes longer is told, and again each time that so many seconds have passed.
  private static let (toldAfter, repeatedAfter): (UInt64, UInt64) = (1500, 15_000)

  /// When the cluster had begun to run, in nanoseconds since 1970.
  private let runningSince = Mutex<UInt64?>(nil)
  private let start: ClusterStart
  private let steps: Task<Void, Never>
  private let events = Mutex<Task<Void, Never>?>(nil)

  /// Begins to listen to a start.
  init(_ start: ClusterStart) {
    self.start = start
    steps = Task {
      var (told, next) = ("", Self.toldAfter)
      while (try? await Task.sleep(for: .milliseconds(200))) != nil {
        let (step, time) = (start.step, start.stepMilliseconds)
        if step != told { next = Self.toldAfter }
        guard time >= next else { continue }
        (told, next) = (step, time + Self.repeatedAfter)
        LineWriter.output.add("starting, \(start.milliseconds / 1000) s so far: \(step)")
      }
    }
    let stream = start.events
    events.withLock {
      $0 = Task { [weak self] in
        for await event in stream where self?.isTold(event) == true { LineWriter.output.add(line(event)) }
      }
    }
  }
  private func isTold(_ event: ClusterEvent) -> Bool {
    if event.level != .info { return true }
    if case .volume = event.kind { return false }
    return runningSince.withLock { since in since.map { event.time >= $0 } ?? false }
  }
  /// The cluster runs: `text` says so.
  func begun(_ text: String) async {
    steps.cancel()
    await steps.value
    LineWriter.output.add(text)
    runningSince.withLock { $0 = SystemClock.wallClock }
  }
  /// Nothing happens any more: waits until the last event is told.
  func finish() async {
    steps.cancel()
    start.finish()
    await events.withLock { $0 }?.value
  }
}

/// One line of an event, with its time.
package func line(_ event: ClusterEvent) -> String {
  line(time: event.time, level: event.level.rawValue, text: event.description)
}
package func line(time: UInt64, level: String, text: String, host: String? = nil) -> String {
  // The time is local, because that is how commands read a time without an offset.
  let seconds = Int(time / 1_000_000_000)
  let local = TimestampFormatter.dateAndTime(seconds, offset: TimeZoneRules.local.offset(seconds).seconds)
  let clock = String(local.suffix(8)) + String(format: ".%03d", Int(time / 1_000_000 % 1000))
  return "\(clock)  \(host.map { "[\(printable($0))] " } ?? "")\(level == "info" ? "" : level + ": ")\(printable(text))"
}
