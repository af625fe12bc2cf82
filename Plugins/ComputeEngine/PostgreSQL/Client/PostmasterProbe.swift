import BorealisComputeEngine
import BorealisCore
import Synchronization
import BorealisSystem

/// Sees whether a server still takes new clients: one whose first process hangs goes on with the connections that it
/// has.
///
/// Once a second it connects where clients do, says nothing, and ends its side. A server that works starts a process
/// for it, which sees that and ends the other side. So no client is in want of a place, nothing is in the log (but for
/// `log_connections`), and no lock, role, password, database or rule of access has a say in it: who refuses in words
/// works.
final class PostmasterProbe: Sendable {
  private struct State {
    /// When it is to be looked at next; it was found open until then.
    var nextAt = Instant.zero
    /// Since when nobody has answered; nil: somebody has.
    var silentSince: Instant?
    /// Whether the server says that it is ending.
    var isClosing = false
    var isReadingStatus = false
  }
  private static let pauseMilliseconds: UInt64 = 1000
  /// How long it may stay unanswered before that says anything: a busy machine takes its time to start a process.
  private static let patienceMilliseconds: UInt64 = 1000
  /// How long one attempt may take; each health check begins another one as long as none was answered.
  private static let attemptMilliseconds = 10_000
  private let places: [Place]
  /// Whether the server says that it takes clients; nil: it says nothing.
  private let isReady: @Sendable () -> Bool?
  private let state = Mutex(State())

  /// Blocks where the address is a name that somebody else has to look up.
  init(_ address: EngineAddress, isReady: @escaping @Sendable () -> Bool?) {
    places = Place.all(address)
    self.isReady = isReady
  }

  /// What is wrong with it; nil: it is open, as far as is known.
  ///
  /// Returns when that is known, after `milliseconds` at the latest. An answer that comes later counts for the next
  /// call.
  func trouble(within milliseconds: UInt64) async -> String? {
    let begin = SystemClock.now
    guard !places.isEmpty else { return nil }
    if state.withLock({ begin >= $0.nextAt }) {
      _ = WorkerThread { self.knock() }
      let since = state.withLock { state in
        let since = state.silentSince ?? begin
        state.silentSince = since
        return since
      }
      let deadline = begin.advanced(byMilliseconds: milliseconds)
      while state.withLock({ begin >= $0.nextAt }) {
        let now = SystemClock.now
        guard now < deadline else {
          return now < since.advanced(byMilliseconds: Self.patienceMilliseconds)
            ? nil : "the server is not accepting new connections"
        }
        try? await Task.sleep(for: .milliseconds(2))
      }
    }
    return state.withLock { $0.isClosing } ? "the server is shutting down and is not accepting new connections" : nil
  }
  /// Blocks until the server has started a process for everybody who has connected before now; false where it does not
  /// answer.
  func isQueueServed() -> Bool { places.isEmpty || places.contains { $0.answers(within: 2000) } }
  private func knock() {
    guard places.contains(where: { $0.answers(within: Self.attemptMilliseconds) }) else { return }
    let reads = state.withLock { state in
      state.nextAt = SystemClock.now.advanced(byMilliseconds: Self.pauseMilliseconds)
      state.silentSince = nil
      defer { state.isReadingStatus = true }
      return !state.isReadingStatus
    }
    // This file is on the volume: it may take long, and that is no answer of the server's.
    guard reads else { return }
    let isClosing = isReady() == false
    state.withLock { state in
      state.isClosing = isClosing
      state.isReadingStatus = false
    }
  }
}

/// An address of a socket.
private struct Place: Sendable {
  private let family: Int32
  private let bytes: [UInt8]

  /// Where a server listens that was given this address.
  static func all(_ address: EngineAddress) -> [Place] {
    var hints = addrinfo()
    #if canImport(Darwin)
      hints.ai_socktype = SOCK_STREAM
    #else
      hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    #endif
    var found: UnsafeMutablePointer<addrinfo>?
    // What is no name, as a list of them, leads nowhere: then nothing can be said.
    guard getaddrinfo(address.host, "\(address.port)", &hints, &found) == 0 else { return [] }
    defer { freeaddrinfo(found) }
    return sequence(first: found) { $0?.pointee.ai_next }.prefix { $0 != nil }.compactMap { entry in
      guard let entry = entry?.pointee, let start = entry.ai_addr else { return nil }
      return Place(
        family: entry.ai_family, bytes: Array(UnsafeRawBufferPointer(start: start, count: Int(entry.ai_addrlen))))
    }
  }

  /// Whether somebody there takes a connection and ends it; true as well where this process can open none.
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
      // Ports and memory may be short on this side: that is nothing against the server.
      return [EADDRNOTAVAIL, ENOBUFS, ENOMEM, EACCES, EPERM].contains(errno)
    }
    shutdown(socket, Int32(SHUT_WR))
    var byte: UInt8 = 0
    // Its end, or words: that there is no memory for another process, for instance.
    return recv(socket, &byte, 1, 0) >= 0 || errno == ECONNRESET
  }
}
