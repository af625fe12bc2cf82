import BorealisSystem
import CBorealisTCP

/// A process's key and certificate, and the authority whose certificates it takes.
final class TLSContext: @unchecked Sendable {
  // @unchecked: OpenSSL lets any thread make sessions of a context that nobody changes.
  fileprivate let context: OpaquePointer

  init(bundle: String) throws(TCPError) {
    guard access(bundle, R_OK) == 0 else {
      throw TCPError(.certificates, bundle, "the bundle cannot be read: \(Files.reason())")
    }
    guard let context = borealis_tls_context(bundle) else {
      throw TCPError(
        .certificates, bundle,
        "the file does not contain a key, its certificate and a certificate authority (\(String(cString: borealis_tls_reason(nil)))); copy it again"
      )
    }
    self.context = context
  }
  deinit { SSL_CTX_free(context) }
}

/// One end of TLS between bytes in memory: it never touches a socket, and so never waits.
final class TLSSession: @unchecked Sendable {
  // @unchecked: its connection uses it under a lock.
  private let session: OpaquePointer
  private let part: UnsafeMutableRawBufferPointer

  init?(_ context: TLSContext, isServer: Bool) {
    guard let session = borealis_tls_session(context.context, isServer ? 1 : 0) else { return nil }
    self.session = session
    part = .allocate(byteCount: 32 << 10, alignment: 16)
  }
  deinit {
    SSL_free(session)
    part.deallocate()
  }

  /// The name in the other end's certificate; nil before the handshake has ended.
  var peerName: String? {
    guard SSL_is_init_finished(session) == 1 else { return nil }
    var name = [UInt8](repeating: 0, count: 128)
    let count = borealis_tls_peer_name(session, &name, Int32(name.count))
    return String(decoding: name.prefix(max(0, Int(count))), as: UTF8.self)
  }

  /// Takes bytes of the socket, goes on with the handshake, and gives `reader` what they say.
  ///
  /// - Parameter outbox: gets what the other end has to hear, also where this throws.
  func decrypt(_ bytes: UnsafeRawBufferPointer, into reader: inout FrameReader, outbox: inout [UInt8])
    throws(FrameError)
  {
    defer { drain(into: &outbox) }
    ERR_clear_error()
    BIO_write(SSL_get_rbio(session), bytes.baseAddress, Int32(bytes.count))
    while true {
      let count = SSL_read(session, part.baseAddress, Int32(part.count))
      guard count > 0 else {
        if SSL_get_error(session, count) == SSL_ERROR_WANT_READ { return }
        throw FrameError(
          reason:
            "TLS failed (\(String(cString: borealis_tls_reason(session)))); both ends need bundles from the same certificate authority"
        )
      }
      reader.add(UnsafeRawBufferPointer(rebasing: part[..<Int(count)]))
    }
  }

  /// Appends bytes to the outbox as the socket has to get them; false where the session has failed.
  func encrypt(_ bytes: UnsafeRawBufferPointer, into outbox: inout [UInt8]) -> Bool {
    for start in stride(from: 0, to: bytes.count, by: 64 << 10) {
      let count = Int32(min(64 << 10, bytes.count - start))
      guard SSL_write(session, bytes.baseAddress?.advanced(by: start), count) == count else { return false }
      drain(into: &outbox)
    }
    return true
  }
  private func drain(into outbox: inout [UInt8]) {
    while case let count = BIO_read(SSL_get_wbio(session), part.baseAddress, Int32(part.count)), count > 0 {
      outbox += part[..<Int(count)]
    }
  }
}
