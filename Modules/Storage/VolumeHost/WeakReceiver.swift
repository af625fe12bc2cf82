import BorealisTransport

/// Forwards messages to a receiver without retaining it.
///
/// A transport retains its receivers. Without this wrapper, it would keep a volume open after the caller has released
/// its last reference to that volume.
///
/// Only `receive` is forwarded. The wrapped receiver gets no call of `MessageReceiver.endOfBurst`, with which a
/// transport signals that it has delivered all messages that were sent together.
final class WeakReceiver: MessageReceiver {
  private let receiver: @Sendable () -> (any MessageReceiver)?

  init(_ receiver: @escaping @Sendable () -> (any MessageReceiver)?) { self.receiver = receiver }

  func receive(_ bytes: [UInt8]) { receiver()?.receive(bytes) }
}
