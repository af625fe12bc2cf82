import CBorealisTCP

/// The server's end of a TLS connection from a database client, on bytes in memory.
///
/// It does not ask for a client certificate. One thread at a time may use it.
package final class ServerTLSSession {
  private let session: OpaquePointer

  /// Reads a certificate and its key from PEM files, and returns nil if they are not usable; blocks.
  package init?(certificate: String, key: String) {
    guard let context = SSL_CTX_new(TLS_server_method()) else { return nil }
    // The session keeps a reference of its own.
    defer { SSL_CTX_free(context) }
    defer { ERR_clear_error() }
    guard SSL_CTX_use_certificate_chain_file(context, certificate) == 1,
      SSL_CTX_use_PrivateKey_file(context, key, X509_FILETYPE_PEM) == 1, let session = borealis_tls_session(context, 1)
    else { return nil }
    self.session = session
  }
  deinit { SSL_free(session) }

  /// Continues the handshake with bytes from the client, and returns the data in them; nil if TLS has failed.
  package func decrypt(_ bytes: [UInt8]) -> [UInt8]? {
    ERR_clear_error()
    defer { ERR_clear_error() }
    BIO_write(SSL_get_rbio(session), bytes, Int32(bytes.count))
    var (plain, part) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
    while true {
      let count = SSL_read(session, &part, 4096)
      guard count > 0 else { return SSL_get_error(session, count) == SSL_ERROR_WANT_READ ? plain : nil }
      plain += part[..<Int(count)]
    }
  }
  /// Encrypts data, and returns it after everything else that the client has yet to receive.
  package func encrypt(_ bytes: [UInt8]) -> [UInt8] {
    if !bytes.isEmpty { SSL_write(session, bytes, Int32(bytes.count)) }
    var (output, part) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
    while case let count = BIO_read(SSL_get_wbio(session), &part, 4096), count > 0 { output += part[..<Int(count)] }
    return output
  }
}
