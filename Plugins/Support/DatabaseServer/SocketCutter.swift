import BorealisSystem
import Synchronization

/// Shuts down the socket of a connection from any thread; a running call then fails at once.
package final class SocketCutter: Sendable {
  private struct State: Sendable {
    /// A second descriptor of the socket: the client library may close its own, whose number is then reused.
    var socket: Int32 = -1
    var isCut = false
  }
  private let state = Mutex(State())

  package init() {}
  deinit { forget() }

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
  package func cut() {
    state.withLock { state in
      state.isCut = true
      if state.socket >= 0 { shutdown(state.socket, Int32(SHUT_RDWR)) }
    }
  }
}
