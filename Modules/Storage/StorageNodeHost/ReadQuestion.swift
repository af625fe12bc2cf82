import BorealisStorageNode
import BorealisWire

/// What tells a `readPage` from another one, and is the same when it is repeated.
struct ReadQuestion: Sendable {
  /// Made of the sender and of its number for the request.
  let number: UInt64

  /// nil for other messages.
  init?(_ message: [UInt8]) {
    guard Message.isRead(message), message.count >= MessageHeader.encodedSize + 8 else { return nil }
    number = message.withUnsafeBytes {
      let sender = $0.loadUnaligned(fromByteOffset: 24, as: UInt64.self)
      let request = $0.loadUnaligned(fromByteOffset: MessageHeader.encodedSize, as: UInt64.self)
      return sender &* 0x9E37_79B9_7F4A_7C15 &+ request
    }
  }

  /// The question that a job reads for; nil for other jobs.
  init?(_ job: ReadJob) {
    guard case .answer(let message) = job.purpose else { return nil }
    self.init(message)
  }
}
