import BorealisComputeEngine
import BorealisCore
import Synchronization
import BorealisSystem

/// Detects a hung postmaster, which accepts no new connections while existing sessions keep working.
///
/// At most once per second, the probe connects to the client port and half-closes the socket without data. A working
/// postmaster forks a backend, which then closes the connection. The probe takes no connection slot, and is logged only
/// with `log_connections`. It does not depend on locks, roles, passwords, databases or access rules. A server that
/// returns an error is considered alive.
final class PostmasterProbe: Sendable {
  private struct State {
    /// The time of the next probe, until which the last success remains valid.
    var nextAt = Instant.zero
    /// The start of the first unanswered probe, or nil if the server has responded since.
    var unresponsiveSince: Instant?
    /// Whether `postmaster.pid` reports that the server is shutting down.
    var isClosing = false
    var isReadingStatus = false
  }
  /// The time without a response before a failure is reported, which allows for a slow fork on a busy machine.
  private static let graceMilliseconds: UInt64 = 1000
  /// The timeout of one probe; until a probe is answered, each call of `acceptProblem` starts another one.
  private static let attemptMilliseconds = 10_000
  private let addresses: [ResolvedAddress]
  /// Returns whether the server reports that it accepts connections, or nil if its status is unknown.
  private let isReady: @Sendable () -> Bool?
  private let state = Mutex(State())

  /// Creates a probe, and blocks if the host name needs a DNS lookup.
  init(_ address: EngineAddress, isReady: @escaping @Sendable () -> Bool?) {
    addresses = ResolvedAddress.all(address)
    self.isReady = isReady
  }

  /// Returns why the server is not accepting connections, or nil if no problem is known.
  ///
  /// The call takes at most `milliseconds`. If the server responds after that, the next call uses the response.
  func acceptProblem(within milliseconds: UInt64, validFor pause: UInt64) async -> String? {
    let begin = SystemClock.now
    guard !addresses.isEmpty else { return nil }
    if state.withLock({ begin >= $0.nextAt }) {
      _ = WorkerThread { self.runProbe(validFor: pause) }
      let since = state.withLock { state in
        let since = state.unresponsiveSince ?? begin
        state.unresponsiveSince = since
        return since
      }
      let deadline = begin.advanced(byMilliseconds: milliseconds)
      while state.withLock({ begin >= $0.nextAt }) {
        let now = SystemClock.now
        guard now < deadline else {
          return now < since.advanced(byMilliseconds: Self.graceMilliseconds)
            ? nil : "the server is not accepting new connections"
        }
        try? await Task.sleep(for: .milliseconds(2))
      }
    }
    return state.withLock { $0.isClosing } ? "the server is shutting down and is not accepting new connections" : nil
  }
  /// Blocks until the postmaster has forked a backend for every earlier connection, and returns false on a timeout.
  ///
  /// The postmaster accepts connections in order, so its response to a new one shows that it has served the others.
  func isQueueServed() -> Bool { addresses.isEmpty || addresses.contains { $0.answers(within: 2000) } }
  private func runProbe(validFor milliseconds: UInt64) {
    guard addresses.contains(where: { $0.answers(within: Self.attemptMilliseconds) }) else { return }
    let reads = state.withLock { state in
      state.nextAt = SystemClock.now.advanced(byMilliseconds: milliseconds)
      state.unresponsiveSince = nil
      defer { state.isReadingStatus = true }
      return !state.isReadingStatus
    }
    // The response was recorded first, because `isReady` reads `postmaster.pid` on the volume, which can be slow and
    // must not count toward the server's response time. Only one thread at a time reads that file.
    guard reads else { return }
    let isClosing = isReady() == false
    state.withLock { state in
      state.isClosing = isClosing
      state.isReadingStatus = false
    }
  }
}

/// A resolved socket address.
private struct ResolvedAddress: Sendable {
  private let family: Int32
  private let bytes: [UInt8]

  /// Resolves a listening address.
  static func all(_ address: EngineAddress) -> [ResolvedAddress] {
    var hints = addrinfo()
    #if canImport(Darwin)
      hints.ai_socktype = SOCK_STREAM
    #else
      hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    #endif
    var found: UnsafeMutablePointer<addrinfo>?
    // An address that cannot be resolved, such as a list of hosts, disables the probe.
    guard getaddrinfo(address.host, "\(address.port)", &hints, &found) == 0 else { return [] }
    defer { freeaddrinfo(found) }
    return sequence(first: found) { $0?.pointee.ai_next }.prefix { $0 != nil }.compactMap { entry in
      guard let entry = entry?.pointee, let start = entry.ai_addr else { return nil }
      return ResolvedAddress(
        family: entry.ai_family, bytes: Array(UnsafeRawBufferPointer(start: start, count: Int(entry.ai_addrlen))))
    }
  }

  /// Returns whether a server accepts a connection and responds, or true if a local problem prevents the attempt.
  func answers(within milliseconds: Int) -> Bool {
    #if canImport(Darwin)
      let socket = socket(family, SOCK_STREAM, 0)
    #else
      let socket = socket(family, Int32(SOCK_STREAM.rawValue), 0)
    #endif
    guard socket >= 0 else { return true }
    defer { close(socket) }
    _ = fcntl(socket, F_SETFD, FD_CLOEXEC)
    var limit = timeval()
    limit.tv_sec = milliseconds / 1000
    for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
      setsockopt(socket, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
    }
    let isConnected = bytes.withUnsafeBytes { raw in
      guard let start = raw.baseAddress else { return false }
      return connect(socket, start.assumingMemoryBound(to: sockaddr.self), socklen_t(raw.count)) == 0
    }
    guard isConnected else {
      // A local shortage of ports or memory, or a denied permission, is not a failure of the server.
      return [EADDRNOTAVAIL, ENOBUFS, ENOMEM, EACCES, EPERM].contains(errno)
    }
    shutdown(socket, Int32(SHUT_WR))
    var byte: UInt8 = 0
    // Both a closed connection and an error message, such as that for a failed fork, count as a response.
    return recv(socket, &byte, 1, 0) >= 0 || errno == ECONNRESET
  }
}
