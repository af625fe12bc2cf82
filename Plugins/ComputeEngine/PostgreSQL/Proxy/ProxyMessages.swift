#if Router
  import NIOCore

  /// The type of a message of PostgreSQL's protocol, which has a different meaning in each direction.
  typealias MessageType = Unicode.Scalar

  extension ByteBuffer {
    /// The type and the total length of the next message, once its first five bytes have arrived.
    ///
    /// The length is less than five if the message is malformed.
    var messageHeader: (type: MessageType, length: Int)? {
      guard let length = getInteger(at: readerIndex + 1, as: Int32.self),
        let type = getInteger(at: readerIndex, as: UInt8.self)
      else { return nil }
      return (MessageType(type), Int(length) + 1)
    }
    /// Returns as much of the next message's contents as has arrived, without consuming it.
    func messageBody(length: Int) -> ByteBuffer {
      getSlice(at: readerIndex + 5, length: Swift.min(length, readableBytes) - 5) ?? ByteBuffer()
    }
    /// Reads a string that ends with a zero byte, and returns it as bytes because it need not be valid UTF-8.
    mutating func readTerminated() -> [UInt8]? {
      guard let end = readableBytesView.firstIndex(of: 0) else { return nil }
      defer { moveReaderIndex(to: end + 1) }
      return getBytes(at: readerIndex, length: end - readerIndex)
    }
    /// Reads the name of a prepared statement, and returns the part of it that the server compares.
    mutating func readStatementName() -> [UInt8]? {
      readTerminated().map { $0.count > StatementNames.lengthMax ? Array($0[..<StatementNames.lengthMax]) : $0 }
    }
    mutating func writeTerminated(_ bytes: some Sequence<UInt8>) {
      writeBytes(bytes)
      writeInteger(UInt8(0))
    }
    /// Appends a message; `type` is nil for the first message of a connection, which has no type byte.
    mutating func writeMessage(_ type: MessageType?, _ body: (inout ByteBuffer) -> Void = { _ in }) {
      if let type { writeInteger(UInt8(ascii: type)) }
      let start = writerIndex
      writeInteger(Int32(0))
      body(&self)
      setInteger(Int32(truncatingIfNeeded: writerIndex - start), at: start)
    }
    /// Appends a Close or a Describe message for a prepared statement.
    mutating func writeMessage(_ type: MessageType, statement name: [UInt8]) {
      writeMessage(type) {
        $0.writeInteger(UInt8(ascii: "S"))
        $0.writeTerminated(name)
      }
    }
    mutating func writeError(_ severity: String, _ state: String, _ message: String, routine: String? = nil) {
      writeMessage("E") { body in
        let fields = ["S" + severity, "V" + severity, "C" + state, "M" + message] + (routine.map { ["R" + $0] } ?? [])
        for field in fields + [""] { body.writeTerminated(field.utf8) }
      }
    }
    /// Returns a field of the contents of an ErrorResponse, such as `C` for the SQLSTATE.
    func errorField(_ code: MessageType) -> String {
      var fields = self
      while let field = fields.readTerminated(), let first = field.first {
        if MessageType(first) == code { return String(decoding: field.dropFirst(), as: UTF8.self) }
      }
      return ""
    }
  }

  /// The numbers with which the first message of a connection begins.
  enum StartupCode {
    static let version: UInt32 = 3 << 16
    static let cancel: UInt32 = 80_877_102
    static let tls: UInt32 = 80_877_103
    static let gss: UInt32 = 80_877_104
  }

  /// The numbers with which an authentication request begins.
  enum AuthenticationStep: Int32 {
    case complete = 0
    case cleartext = 3
    case sasl = 10
    case saslContinue = 11
    case saslFinal = 12
  }
#endif
