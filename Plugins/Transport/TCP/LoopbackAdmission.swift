import BorealisSystem
import CBorealisTCP

/// Authenticates connections without TLS (`Security.loopback`): the other process must run as the same user or as root.
///
/// Both ends check before they send or read anything, so another user who listens on the expected port receives no
/// data.
enum LoopbackAdmission {
  private static let pollMilliseconds: UInt64 = 50

  /// Checks the user of the other end's socket, which the kernel knows only once the connection has been accepted.
  ///
  /// - Returns: Nil if the peer is admitted, or the reason why the connection was lost before that.
  /// - Throws: The reason for refusing the peer.
  static func check(_ socket: Int32, isListener: Bool, timeoutMilliseconds: UInt64) throws(FrameError) -> String? {
    var wait = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
    for _ in 0...timeoutMilliseconds / pollMilliseconds {
      let result = borealis_tcp_peer_user(socket)
      if let user = uid_t(exactly: result) {
        if user == geteuid() || user == 0 { return nil }
        let (listener, client) = isListener ? (geteuid(), user) : (user, geteuid())
        throw FrameError(
          reason: "the listening process runs as user \(name(of: listener)), and the connecting process as user "
            + "\(name(of: client)); run both as the same user, or give both a certificate bundle (--bundle)")
      }
      switch Int32(-result) {
      // EAGAIN means that the other end is not accepted yet, or is already closed. A close makes `poll` report an
      // event, so without an event, the loop waits for the connection to be accepted. After an event, the next case
      // treats the connection as closed.
      case EAGAIN where wait.revents == 0: poll(&wait, 1, Int32(pollMilliseconds))
      case EAGAIN, ENOTCONN: return "the peer closed the connection"
      case EMFILE, ENFILE, ENOMEM, ENOBUFS: return Files.reason(Int32(-result))
      case let code:
        throw FrameError(
          reason: "the user of the other process cannot be determined (sock_diag: \(Files.reason(code))); give both "
            + "processes a certificate bundle (--bundle), or admit all users (--insecure)")
      }
    }
    return "the peer sent no heartbeat for \(timeoutMilliseconds) ms"
  }

  private static func name(of user: uid_t) -> String {
    var (record, buffer) = (passwd(), [CChar](repeating: 0, count: 16 << 10))
    var found: UnsafeMutablePointer<passwd>?
    return buffer.withUnsafeMutableBufferPointer { buffer in
      guard let start = buffer.baseAddress, getpwuid_r(user, &record, start, buffer.count, &found) == 0, found != nil
      else { return "\(user)" }
      return String(cString: record.pw_name)
    }
  }
}
