public import BorealisCore

/// A message that a state machine asks its driver to send; several messages may share the same bytes.
public struct Outgoing: Sendable, Hashable {
  /// The recipient.
  public var to: PeerID
  /// The encoded message.
  public var bytes: [UInt8]
  /// Creates an outgoing message.
  public init(to: PeerID, bytes: [UInt8]) {
    self.to = to
    self.bytes = bytes
  }
}
