#if Router
  import Borealis
  import BorealisCrypto
  import BorealisMachines
  import BorealisPostgreSQL
  import BorealisRouter
  import BorealisSystem

  /// Answers a PostgreSQL client's startup packet with an error that says why it is refused.
  ///
  /// A client whose address is denied gets the SQLSTATE 28000, and any other gets `cannot_connect_now` (57P03).
  ///
  /// libpq tries the next host of its list after 57P03, but not after a closed connection, a refusal of TLS, or an
  /// error in place of the TLS handshake. To let the client fail over, this class therefore completes the handshake
  /// before it sends the error, using the certificate of one of this host's servers. It never asks for a password.
  final class PostgreSQLRefusal: RefusalDialogue, @unchecked Sendable {
    // @unchecked: after its creation, only the client's event loop uses it.
    private static let (cancelRequest, sslRequest, gssRequest): (UInt32, UInt32, UInt32) = (
      80_877_102, 80_877_103, 80_877_104
    )
    /// PostgreSQL's own limit on a startup packet, and a limit on everything that a client may send.
    private static let (packetBytesMax, inputBytesMax) = (10_000, 64 << 10)

    private let message: String
    private let isDenied: Bool
    private let tls: TLSStream?
    private var isEncrypted = false
    private var input: [UInt8] = []
    private var received = 0

    init(message: String, tls: TLSStream?, isDenied: Bool) {
      self.message = message
      self.tls = tls
      self.isDenied = isDenied
    }

    func answer(_ bytes: [UInt8]) -> (reply: [UInt8], isOver: Bool) {
      // With `sslnegotiation=direct`, a client sends no SSLRequest.
      if received == 0, bytes.first == TLSStream.handshakeByte { isEncrypted = true }
      received += bytes.count
      guard received <= Self.inputBytesMax else { return ([], true) }
      guard isEncrypted, let tls else { return answer(plain: bytes) }
      guard let plain = tls.decrypt(bytes) else { return (tls.encrypt([]), true) }
      let (reply, isOver) = answer(plain: plain)
      return (tls.encrypt(reply), isOver)
    }

    private func answer(plain bytes: [UInt8]) -> (reply: [UInt8], isOver: Bool) {
      input += bytes
      guard input.count >= 8 else { return ([], false) }
      let (length, code) = (Int(number(at: 0)), number(at: 4))
      guard (8...Self.packetBytesMax).contains(length), input.count <= length else { return ([], true) }
      guard input.count == length else { return ([], false) }
      input = []
      switch code {
      case Self.gssRequest where !isEncrypted: return (Array("N".utf8), false)
      case Self.sslRequest where !isEncrypted && tls != nil:
        isEncrypted = true
        return (Array("S".utf8), false)
      case Self.cancelRequest, Self.sslRequest, Self.gssRequest: return ([], true)
      default: return (errorResponse, true)
      }
    }
    private func number(at offset: Int) -> UInt32 { input[offset..<offset + 4].reduce(0) { $0 << 8 | UInt32($1) } }

    private var errorResponse: [UInt8] {
      let (state, hint) = isDenied ? ("28000", ServerEngine.denialHint) : ("57P03", ServerEngine.refusalHint)
      let fields = Array("SFATAL\0VFATAL\0C\(state)\0M\(message)\0H\(hint)\0\0".utf8)
      let length: [UInt8] = withUnsafeBytes(of: UInt32(fields.count + 4).bigEndian) { Array($0) }
      return [UInt8(ascii: "E")] + length + fields
    }
  }
#endif
