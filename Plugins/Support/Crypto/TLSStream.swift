import CBorealisCrypto

/// One end of a TLS connection without client certificates, which performs no I/O: the caller moves the bytes.
///
/// One thread at a time may use it.
package final class TLSStream {
  /// A server's TLS identity, or the certificate authorities that a client trusts.
  package final class Context: @unchecked Sendable {
    // @unchecked: OpenSSL lets any thread create sessions of a context that no longer changes.
    fileprivate let context: OpaquePointer
    fileprivate let isServer: Bool

    /// Reads a server's certificate and its key from PEM files, and returns nil if they are not usable; blocks.
    ///
    /// The server agrees to `protocolName` if a client offers it with ALPN.
    package convenience init?(certificate: String, key: String, protocolName: StaticString? = nil) {
      self.init(isServer: true) {
        if let protocolName { borealis_stream_accept_protocol($0, protocolName.utf8Start) }
        return SSL_CTX_use_certificate_chain_file($0, certificate) == 1
          && SSL_CTX_use_PrivateKey_file($0, key, X509_FILETYPE_PEM) == 1
      }
    }
    /// Creates the context of a client that accepts any certificate issued by the authorities in a PEM file; blocks.
    package convenience init?(authority: String) {
      self.init(isServer: false) {
        SSL_CTX_set_verify($0, SSL_VERIFY_PEER, nil)
        return SSL_CTX_load_verify_locations($0, authority, nil) == 1
      }
    }
    private init?(isServer: Bool, load: (OpaquePointer) -> Bool) {
      defer { ERR_clear_error() }
      guard Crypto.isReady, let context = borealis_stream_context() else { return nil }
      (self.context, self.isServer) = (context, isServer)
      guard load(context) else { return nil }
    }
    deinit { SSL_CTX_free(context) }
  }

  /// The first byte of a TLS connection.
  package static let handshakeByte: UInt8 = 0x16
  private static let recordBytes = 16 << 10
  private let session: OpaquePointer

  /// Creates a stream whose handshake begins with the first call of `decrypt`, or returns nil if memory runs out.
  package init?(_ context: Context) {
    guard let session = SSL_new(context.context) else { return nil }
    self.session = session
    SSL_set_bio(session, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()))
    if context.isServer { SSL_set_accept_state(session) } else { SSL_set_connect_state(session) }
  }
  /// Creates a server's end from PEM files, and returns nil if they are not usable; blocks.
  package convenience init?(certificate: String, key: String, protocolName: StaticString? = nil) {
    guard let context = Context(certificate: certificate, key: key, protocolName: protocolName) else { return nil }
    self.init(context)
  }
  deinit { SSL_free(session) }

  /// Whether the handshake is complete.
  package var isEstablished: Bool { SSL_is_init_finished(session) == 1 }
  /// Whether the two ends have agreed on a protocol with ALPN.
  package var hasAgreedOnProtocol: Bool {
    var (name, length): (UnsafePointer<UInt8>?, UInt32) = (nil, 0)
    SSL_get0_alpn_selected(session, &name, &length)
    return length > 0
  }

  /// Consumes bytes from the peer and returns their plaintext, or nil if TLS has failed or ended.
  package func decrypt(_ bytes: [UInt8]) -> [UInt8]? {
    ERR_clear_error()
    defer { ERR_clear_error() }
    BIO_write(SSL_get_rbio(session), bytes, Int32(bytes.count))
    var plain: [UInt8] = []
    let last = collect(into: &plain) { SSL_read(session, $0, $1) }
    return plain.isEmpty && SSL_get_error(session, last) != SSL_ERROR_WANT_READ ? nil : plain
  }
  /// Returns the bytes to send to the peer: any pending handshake messages or alerts, followed by `bytes` encrypted.
  package func encrypt(_ bytes: [UInt8]) -> [UInt8] {
    if !bytes.isEmpty { SSL_write(session, bytes, Int32(bytes.count)) }
    var output: [UInt8] = []
    _ = collect(into: &output) { BIO_read(SSL_get_wbio(session), $0, $1) }
    return output
  }
  /// Appends what `read` produces, and returns its first result that is not positive.
  private func collect(into bytes: inout [UInt8], _ read: (UnsafeMutableRawPointer?, Int32) -> Int32) -> Int32 {
    withUnsafeTemporaryAllocation(byteCount: Self.recordBytes, alignment: 1) { part in
      while true {
        let count = read(part.baseAddress, Int32(part.count))
        guard count > 0 else { return count }
        bytes += part[..<Int(count)]
      }
    }
  }
}
