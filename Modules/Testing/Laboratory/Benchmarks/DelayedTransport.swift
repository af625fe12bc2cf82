import Borealis
import BorealisSystem

/// A transport that delivers what is sent through it after a fixed delay, as a network between zones does.
///
/// Replies bypass this wrapper and are not delayed, so the delay stands for a whole round trip.
final class DelayedTransport: Transport {
  private let inner: any Transport
  private let delay: UInt64
  /// The messages that have not been delivered yet, in order; nil after `stop`.
  private let queue = Guarded<[(due: Instant, message: Outgoing)]?>([])
  private let changed = ThreadSignal()

  init(_ inner: any Transport, delayMicroseconds: UInt64) {
    (self.inner, delay) = (inner, delayMicroseconds * 1000)
    _ = WorkerThread("delay") { [self] in while let next = deliverDueMessages() { changed.wait(until: next) } }
  }
  func stop() {
    queue.withLock { $0 = nil }
    changed.raise()
  }

  func register(_ peer: PeerID, _ receiver: any MessageReceiver) { inner.register(peer, receiver) }
  func unregister(_ peer: PeerID) { inner.unregister(peer) }
  var statistics: TransportStatistics { inner.statistics }
  func send(_ bytes: [UInt8], to peer: PeerID) {
    queue.withLock { $0?.append((SystemClock.now.advanced(byNanoseconds: delay), Outgoing(to: peer, bytes: bytes))) }
    changed.raise()
  }

  /// Delivers the messages that are due, and returns the time at which to call again, or nil after `stop`.
  private func deliverDueMessages() -> Instant? {
    let now = SystemClock.now
    let due = queue.withLock { queue in
      let due = queue?.prefix { $0.due <= now }.map(\.message) ?? []
      queue?.removeFirst(due.count)
      return due
    }
    for message in due { inner.send(message.bytes, to: message.to) }
    return queue.withLock { $0.map { $0.first?.due ?? now.advanced(byMilliseconds: 1000) } }
  }
}
