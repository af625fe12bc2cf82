import BorealisCore
import BorealisSystem
import CBorealisTCP

/// The common name of a certificate, which consists of a role, a space and a display name.
///
/// The roles are `node`, `host` and `application`. A name without a role, such as one from a user's own authority, has
/// the rights of a host.
struct CertificateName: Sendable {
  static let applicationPrefix = "application "
  private let bytes: [UInt8]

  fileprivate init(of certificate: OpaquePointer?) {
    var name = [UInt8](repeating: 0, count: 128)
    let count = borealis_tls_name(certificate, &name, Int32(name.count))
    bytes = Array(name.prefix(max(0, Int(count))))
  }
  var text: String { Connection.printable(bytes) }
  var isNode: Bool { bytes.starts(with: (ClusterAuthority.Role.node.rawValue + " ").utf8) }
  /// The name of the application, or nil for any other role.
  ///
  /// Swift compares strings by Unicode characters, but the C function `borealis_tls_verify` checks the same prefix by
  /// bytes. Bytes are compared here too, so that both agree on which certificates belong to applications.
  var application: String? {
    guard bytes.starts(with: Self.applicationPrefix.utf8) else { return nil }
    return Connection.printable(Array(bytes.dropFirst(Self.applicationPrefix.utf8.count)))
  }
}

/// The bundle of a process, which is read again when its file changes.
final class TLSBundle: Sendable {
  private struct State: Sendable {
    var context: TLSContext
    var version: Files.Version?
    /// The version of the file that was last reported as unusable.
    var rejected: Files.Version?
    var nextCheck = Instant.zero
  }
  private let path: String
  private let state: Guarded<State>

  init(at path: String) throws(TCPError) {
    let version = Files.version(of: path)
    (self.path, state) = (path, Guarded(State(context: try TLSContext(bundle: path), version: version)))
  }

  /// The context that was read last.
  var context: TLSContext { state.withLock { $0.context } }

  /// Returns the context after looking for a new file, which it does at most once a second.
  ///
  /// A file that is incomplete, invalid or for an unsuitable role leaves the context as it is, and causes a warning. A
  /// node's bundle can be replaced only by a node's, an application's only by an application's, and a host's by a
  /// host's or a node's.
  func refreshed() -> TLSContext {
    let now = SystemClock.now
    let (old, known, isDue) = state.withLock { state in
      let isDue = now >= state.nextCheck
      if isDue { state.nextCheck = now.advanced(byMilliseconds: 1000) }
      return (state.context, state.version, isDue)
    }
    guard isDue, let version = Files.version(of: path), version != known else { return old }
    do throws(TCPError) {
      let new = try TLSContext(bundle: path)
      guard new.name.isNode || !old.name.isNode, (new.name.application == nil) == (old.name.application == nil) else {
        throw TCPError(.certificates, path, "the bundle is for another role; use one with the role of this process")
      }
      state.withLock { ($0.context, $0.version) = (new, version) }
      return new
    } catch {
      warn(of: error, in: version)
      return old
    }
  }
  /// Writes a warning to standard error, once for each version of the file.
  private func warn(of error: TCPError, in version: Files.Version) {
    let isNew = state.withLock { state in
      defer { state.rejected = version }
      return state.rejected != version
    }
    guard isNew else { return }
    let line = "warning: the new bundle and its revocations are ignored, and the previous one stays in use: \(error)\n"
    // Write on another thread, because standard error can block, and the caller is the thread of a connection.
    _ = WorkerThread("bundle-warning") { _ = write(STDERR_FILENO, line, line.utf8.count) }
  }
}

/// A process's key and certificate, the authorities whose certificates it accepts, and their revocation lists.
final class TLSContext: @unchecked Sendable {
  // The class is `@unchecked Sendable` because OpenSSL lets any thread use a context that is no longer modified.
  fileprivate let context: OpaquePointer
  let name: CertificateName
  /// The time at which the certificate or its authority expires, in seconds since 1970.
  let expiry: Int64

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
    var (start, end) = (Int64.min, Int64.max)
    borealis_tls_validity(context, &start, &end)
    if let problem = Self.problem(from: start, until: end) {
      SSL_CTX_free(context)
      throw TCPError(.certificates, bundle, problem)
    }
    (self.context, name, expiry) = (context, CertificateName(of: SSL_CTX_get0_certificate(context)), end)
  }
  deinit { SSL_CTX_free(context) }

  /// Why a period of validity does not contain the present, or nil if it does.
  private static func problem(from start: Int64, until end: Int64) -> String? {
    let now = Int64(SystemClock.wallClock / 1_000_000_000)
    if now < start {
      return "the certificate is not valid before \(Certificate.date(start)), and this machine's clock shows "
        + "\(Certificate.date(now)); correct the clock here, or on the machine that issued the certificate"
    }
    guard now > end else { return nil }
    return "the certificate or its authority expired on \(Certificate.date(end)), and this machine's clock shows "
      + "\(Certificate.date(now)); correct the clock, or issue a new bundle with `borealis certs`"
  }
}

/// One end of a TLS connection, which operates on memory buffers and therefore never blocks.
final class TLSSession: @unchecked Sendable {
  // The class is `@unchecked Sendable` because its connection encrypts and decrypts only under a lock.
  private let session: OpaquePointer
  private let buffers: UnsafeMutablePointer<TLSBuffers>
  /// The plaintext of one TLS record.
  private let part: UnsafeMutableRawBufferPointer
  private let isApplication: Bool

  init?(_ context: TLSContext, isServer: Bool) {
    guard let session = SSL_new(context.context) else { return nil }
    self.session = session
    isApplication = context.name.application != nil
    part = .allocate(byteCount: 16 << 10, alignment: 16)
    buffers = .allocate(capacity: 1)
    buffers.initialize(to: TLSBuffers())
    guard let bio = TLSBuffers.makeBIO(buffers) else { return nil }
    SSL_set_bio(session, bio, bio)
    if isServer { SSL_set_accept_state(session) } else { SSL_set_connect_state(session) }
  }
  deinit {
    SSL_free(session)
    part.deallocate()
    buffers.deinitialize(count: 1).deallocate()
  }

  /// The name in the other end's certificate; nil before the handshake has ended.
  var peerName: CertificateName? {
    SSL_is_init_finished(session) == 1 ? CertificateName(of: SSL_get0_peer_certificate(session)) : nil
  }

  /// Returns why the context of a reloaded bundle rejects the other end's certificate, or nil; call it after the
  /// handshake.
  func objection(of context: TLSContext) -> String? {
    borealis_tls_objection(context.context, SSL_get0_peer_certificate(session)).map { String(cString: $0) }
  }

  /// Consumes bytes from the socket, advances the handshake, and passes the plaintext to `reader`.
  ///
  /// - Parameter outbox: Receives the TLS records for the other end, even if the call throws.
  func decrypt(_ bytes: UnsafeRawBufferPointer, into reader: inout FrameReader, outbox: inout [UInt8])
    throws(FrameError)
  {
    swap(&outbox, &buffers.pointee.output)
    buffers.pointee.input = bytes
    defer {
      swap(&outbox, &buffers.pointee.output)
      buffers.pointee.input = UnsafeRawBufferPointer(start: nil, count: 0)
    }
    ERR_clear_error()
    while true {
      let count = SSL_read(session, part.baseAddress, Int32(part.count))
      guard count > 0 else {
        if SSL_get_error(session, count) == SSL_ERROR_WANT_READ, buffers.pointee.input.isEmpty { return }
        throw FrameError(
          reason:
            "TLS failed (\(String(cString: borealis_tls_reason(session)))); both ends need bundles from the same certificate authority"
            + (isApplication ? ", and release 0.2.0 does not accept an application's bundle" : "")
        )
      }
      reader.add(UnsafeRawBufferPointer(rebasing: part[..<Int(count)]))
      if buffers.pointee.input.isEmpty, SSL_has_pending(session) == 0 { return }
    }
  }

  /// Encrypts bytes and appends them to the outbox, or returns false if the session has failed.
  func encrypt(_ bytes: UnsafeRawBufferPointer, into outbox: inout [UInt8]) -> Bool {
    swap(&outbox, &buffers.pointee.output)
    defer { swap(&outbox, &buffers.pointee.output) }
    return bytes.isEmpty || SSL_write(session, bytes.baseAddress, Int32(bytes.count)) == bytes.count
  }
}
