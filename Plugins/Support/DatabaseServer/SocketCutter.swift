import BorealisSystem
import Synchronization

/// Lets any thread shut down a database connection's socket, so that a call that is blocked on it fails at once.
package final class SocketCutter: Sendable {
  private struct State: Sendable {
    /// A duplicate of the client library's descriptor, or -1 if there is none.
    ///
    /// The library can close its own descriptor at any time, after which that number could refer to another socket.
    var socket: Int32 = -1
    var isCut = false
  }
  private let state = Mutex(State())

  package init() {}
  deinit { forget() }

  /// Makes `socket` the one that `cut` shuts down, and shuts it down at once if `cut` was already called.
  package func follow(_ socket: Int32) {
    state.withLock { state in
      if state.socket >= 0 { Self.end(state.socket) }
      state.socket = fcntl(socket, F_DUPFD_CLOEXEC, 3)
      if state.isCut { shutdown(state.socket, Int32(SHUT_RDWR)) }
    }
  }
  package func forget() {
    state.withLock { state in
      if state.socket >= 0 { Self.end(state.socket) }
      state.socket = -1
    }
  }
  private static func end(_ descriptor: Int32) {
    #if canImport(Glibc)
      _ = Glibc.close(descriptor)
    #elseif canImport(Musl)
      _ = Musl.close(descriptor)
    #else
      _ = Darwin.close(descriptor)
    #endif
  }
  /// Tells the server that no further request follows; its replies can still be read.
  func endSending() {
    state.withLock { state in
      if state.socket >= 0 { shutdown(state.socket, Int32(SHUT_WR)) }
    }
  }
  package func cut() {
    state.withLock { state in
      state.isCut = true
      if state.socket >= 0 { shutdown(state.socket, Int32(SHUT_RDWR)) }
    }
  }
}
