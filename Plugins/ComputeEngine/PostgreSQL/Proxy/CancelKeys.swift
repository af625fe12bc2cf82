/// The keys of cancel requests, whose upper half is a client's process ID and whose lower half is a secret.
enum CancelKey {
  /// Linux gives no process a higher ID.
  private static let realProcessMax: UInt64 = 1 << 22

  /// Returns a key whose process ID no real process has, and no pooler with another `index` gives out.
  static func random(index: Int, of count: Int, using random: inout some RandomNumberGenerator) -> UInt64 {
    let count = UInt64(count)
    let multiple = UInt64.random(in: (realProcessMax / count + 1)..<(UInt64(Int32.max) / count), using: &random)
    return (multiple * count + UInt64(index)) << 32 | random.next() >> 32
  }
}

/// The cancel requests for clients of other poolers.
///
/// A cancel request needs no login, so this queue limits the work that unknown keys cause on the other hosts.
struct ForwardedCancels<Request> {
  static var runningMax: Int { 16 }
  static var waitingMax: Int { 10_000 }

  private var waiting: [Request] = []
  private var runningCount = 0

  /// Adds a request, and returns false if the queue is full.
  mutating func add(_ request: Request) -> Bool {
    guard waiting.count < Self.waitingMax else { return false }
    waiting.append(request)
    return true
  }
  /// Returns a request to forward now, after which the caller calls `finish`.
  mutating func next() -> Request? {
    guard runningCount < Self.runningMax, !waiting.isEmpty else { return nil }
    runningCount += 1
    return waiting.removeFirst()
  }
  mutating func finish() { runningCount -= 1 }
}
