#if MySQL && Router
  import BorealisRouter

  /// Sends a MySQL client an error with the reason for its refusal, in place of the server's greeting.
  package final class MySQLRefusal: RefusalDialogue {
    /// The error code.
    ///
    /// A client whose address is denied gets `ER_HOST_NOT_PRIVILEGED` (1130). Any other gets `ER_SERVER_SHUTDOWN`
    /// (1053), which clients treat as temporary.
    private let code: UInt16
    /// The longest message that the client libraries keep, in bytes.
    private static let messageBytesMax = 511
    private let message: String

    package init(message: String, isDenied: Bool = false) { (self.message, code) = (message, isDenied ? 1130 : 1053) }

    package func answer(_ bytes: [UInt8]) -> (reply: [UInt8], isOver: Bool) {
      // Before the handshake, an error packet has no SQLSTATE.
      var payload: [UInt8] = [0xFF, UInt8(code & 0xFF), UInt8(code >> 8)]
      payload += message.utf8.prefix(Self.messageBytesMax)
      // The header has the length in three bytes, and the sequence number 0.
      let header: [UInt8] = [UInt8(payload.count & 0xFF), UInt8(payload.count >> 8), 0, 0]
      return (header + payload, true)
    }
  }
#endif
