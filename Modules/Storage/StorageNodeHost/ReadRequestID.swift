import BorealisStorageNode
import BorealisWire

/// Identifies a `readPage` request, so that its retransmissions can be recognized.
struct ReadRequestID: Sendable {
  /// A hash of the sender and its request ID.
  let number: UInt64

  /// Returns nil if the message is not a page read.
  init?(_ message: [UInt8]) {
    guard Message.isRead(message), message.count >= MessageHeader.encodedSize + 8 else { return nil }
    number = message.withUnsafeBytes {
      let sender = $0.loadUnaligned(fromByteOffset: 24, as: UInt64.self)
      let request = $0.loadUnaligned(fromByteOffset: MessageHeader.encodedSize, as: UInt64.self)
      return sender &* 0x9E37_79B9_7F4A_7C15 &+ request
    }
  }

  /// Identifies the request that a job serves, or returns nil if it does not serve a page read.
  init?(_ job: ReadJob) {
    guard case .answer(let message) = job.purpose else { return nil }
    self.init(message)
  }
}
