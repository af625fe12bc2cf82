import BorealisTransport

/// Hands messages on to an instance without keeping it alive: who drops a volume without closing it has closed it.
///
/// For receivers that do all their work in `receive`.
final class WeakReceiver: MessageReceiver {
  private let receiver: @Sendable () -> (any MessageReceiver)?

  init(_ receiver: @escaping @Sendable () -> (any MessageReceiver)?) { self.receiver = receiver }

  func receive(_ bytes: [UInt8]) { receiver()?.receive(bytes) }
}
