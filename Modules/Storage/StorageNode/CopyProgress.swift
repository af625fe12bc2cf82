import BorealisCore
import BorealisWire

/// The progress of a node that fetches pages or log records from its peers.
package struct CopyProgress: Sendable, Hashable, Codable {
  /// The bytes received so far.
  package var copiedBytes: UInt64
  /// An estimate of the bytes that are still to be copied, or to be skipped because the node already has them.
  package var remainingBytes: UInt64
  /// The recent rate at which bytes were received.
  package var bytesPerSecond: UInt64
  /// An estimate of the remaining time; nil while the copy advances by less than 1 KiB per second.
  package var secondsLeft: UInt64?
  /// The groups whose segments serve no pages until their page copies end; nil if none, or from an earlier release.
  package var incompleteGroups: [UInt32]?
}

/// Measures how fast a node's segments catch up with their peers, and starts over when all have caught up.
struct CopyMeter: Sendable {
  private static let interval: UInt64 = 1_000_000_000

  private(set) var progress: CopyProgress?
  /// The bytes that peers have sent (`received`), and the bytes that have been brought up to date (`covered`).
  ///
  /// `covered` includes the pages that a peer did not have to send, because this node already had them.
  private var (received, covered): (UInt64, UInt64) = (0, 0)
  /// The time and the totals of the last sample; nil while nothing is copied.
  private var last: (at: Instant, received: UInt64, covered: UInt64)?
  /// Smoothed rates, in bytes per second.
  private var rates: (received: Double, covered: Double)?

  mutating func add(received: Int = 0, covered: Int = 0, now: Instant) {
    if last == nil { last = (now, 0, 0) }
    self.received += UInt64(received)
    self.covered += UInt64(covered)
  }

  func isDue(now: Instant) -> Bool { last.map { now.nanoseconds(since: $0.at) >= Self.interval } ?? false }

  mutating func sample(remaining: UInt64, now: Instant) {
    guard let last, remaining > 0 else { return self = CopyMeter() }
    let seconds = Double(now.nanoseconds(since: last.at)) / 1e9
    let new = (received: Double(received - last.received) / seconds, covered: Double(covered - last.covered) / seconds)
    let old = rates ?? new
    let mean = (received: 0.75 * old.received + 0.25 * new.received, covered: 0.75 * old.covered + 0.25 * new.covered)
    (rates, self.last) = (mean, (now, received, covered))
    progress = CopyProgress(
      copiedBytes: received, remainingBytes: remaining, bytesPerSecond: UInt64(mean.received),
      secondsLeft: mean.covered < 1024 ? nil : UInt64((Double(remaining) / mean.covered).rounded(.up)))
  }
}
