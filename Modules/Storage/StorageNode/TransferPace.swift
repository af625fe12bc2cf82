import BorealisCore

/// The size and the timeout of a segment's requests for records or pages, which follow the measured response time.
///
/// If a request is repeated while its reply is still arriving, the duplicate reply delays the next one. With a fixed
/// timeout, every request over a slow link could then time out, and the transfer would never finish. A transfer
/// therefore starts with small replies, and doubles their size while they arrive quickly. As in TCP, the timeout
/// doubles each time that it expires, and the response time of a repeated request is not measured, because the reply
/// could belong to either attempt.
struct TransferPace: Sendable, Equatable {
  private static let (bytesMin, firstBytes) = (16 << 10, 64 << 10)
  /// The reply size in bytes for which one `requestTimeout` of the node is allowed; `timeout` has the whole formula.
  private static let bytesPerTimeout = 256 << 10
  /// The longest timeout, as a multiple of `requestTimeout`.
  ///
  /// The source of a page copy keeps its log for the receiver only for a limited time after each request
  /// (`baselineHold`). With the default settings, even the longest timeout repeats the request within that time.
  private static let timeoutsMax: UInt64 = 32

  /// The size to request for the next reply, in bytes.
  private(set) var bytes: Int
  private let bytesMax: Int
  /// The node's `requestTimeout`.
  private let base: UInt64
  /// The highest recent response time in nanoseconds, unless `timedOut` has replaced it to extend the timeout.
  private var latency: UInt64 = 0
  /// When the outstanding request was sent; nil if there is none, or if it repeats one that timed out.
  private var sentAt: Instant?
  private var isRepeating = false
  private var lastDeadline = Instant.zero

  init(_ configuration: StorageNodeConfiguration) {
    self.init(base: configuration.requestTimeout, bytesMax: configuration.limits.baselineBytes)
  }
  private init(base: UInt64, bytesMax: Int) {
    (self.base, self.bytesMax, bytes) = (base, bytesMax, min(Self.firstBytes, bytesMax))
  }

  var timeout: UInt64 {
    min(Self.timeoutsMax * base, max(base * UInt64(max(1, bytes / Self.bytesPerTimeout)), 4 * latency))
  }

  /// Notes that a request is sent, and returns its deadline.
  mutating func send(now: Instant) -> Instant {
    // A request that comes long after the last deadline begins a new transfer, to which the old measurements do not
    // apply.
    if now > lastDeadline.advanced(byNanoseconds: 4 * base) { self = TransferPace(base: base, bytesMax: bytesMax) }
    sentAt = isRepeating ? nil : now
    lastDeadline = now.advanced(byNanoseconds: timeout)
    return lastDeadline
  }

  mutating func received(bytes count: Int, now: Instant) {
    isRepeating = false
    guard let sent = sentAt.take() else { return }
    let elapsed = now.nanoseconds(since: sent)
    latency = max(elapsed, latency - latency / 8)
    if elapsed > 8 * base {
      bytes = max(min(Self.bytesMin, bytesMax), bytes / 2)
    } else if elapsed < 2 * base, count >= bytes / 2 {
      bytes = min(bytesMax, bytes * 2)
    }
  }

  mutating func timedOut() {
    // `timeout` is at least four times `latency`, so this doubles it, within the limit of `timeoutsMax`.
    latency = timeout / 2
    bytes = max(min(Self.bytesMin, bytesMax), bytes / 2)
    (sentAt, isRepeating) = (nil, true)
  }
}
