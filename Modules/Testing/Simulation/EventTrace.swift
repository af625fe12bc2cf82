import BorealisCore

/// A readable trace of the most recent notable events, or of all events and messages in a verbose run.
struct EventTrace {
  /// Whether details are recorded and the capacity is ignored.
  let isVerbose: Bool
  private let capacity: Int
  private var ring: [String] = []
  private var next = 0
  private(set) var forgotten = 0

  init(capacity: Int, isVerbose: Bool) {
    self.capacity = max(1, capacity)
    self.isVerbose = isVerbose
  }

  /// Records a notable event, such as a crash, a recovery or a fault.
  mutating func note(_ now: Instant, _ text: String) {
    let line = "\(now)  \(text)"
    guard !isVerbose, ring.count == capacity else { return ring.append(line) }
    ring[next] = line
    next = (next + 1) % capacity
    forgotten += 1
  }
  /// Records a frequent event if the trace is verbose.
  mutating func detail(_ now: Instant, _ text: @autoclosure () -> String) {
    if isVerbose { ring.append("\(now)  . \(text())") }
  }
  /// The lines, oldest first.
  var lines: [String] {
    let ordered = Array(ring[next...] + ring[..<next])
    return forgotten == 0 ? ordered : ["(\(forgotten) earlier events omitted)"] + ordered
  }
}
