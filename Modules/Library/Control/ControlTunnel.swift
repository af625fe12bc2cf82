import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// A control socket whose requests are answered by a process on another machine.
///
/// Each request is delivered over a new connection to that process's own control socket, so SQL sessions and streams of
/// events are not supported.
package final class ControlTunnel: Sendable {
  private let listener: Int32
  private let path: String
  private let isClosed = Guarded(false)

  /// Listens on the control socket of a directory.
  ///
  /// `forward` receives each request as one line of JSON, blocks until it is answered, and returns the lines of the
  /// reply.
  package init(in directory: String, forward: @escaping @Sendable (String) throws -> [String]) throws(ControlError) {
    path = ClusterDirectory.socketPath(in: directory)
    unlink(path)
    let (made, failure) = ControlServer.makeListener(at: path)
    listener = made
    if let failure {
      close(made)
      throw ControlError("cannot listen on \(path): \(Files.reason(failure))")
    }
    _ = WorkerThread("control tunnel") { [self] in
      while !isClosed.withLock({ $0 }) {
        let descriptor = acceptNext(made)
        guard descriptor >= 0 else {
          usleep(10_000)
          continue
        }
        // An error means that the client has disconnected or sent an invalid request, and only ends its connection.
        _ = WorkerThread("control tunnel") { try? Self.serve(LineSocket(descriptor: descriptor), forward) }
      }
      close(made)
    }
  }

  /// Removes the socket; requests in progress continue.
  package func stop() {
    unlink(path)
    isClosed.withLock { isClosed in
      if !isClosed { shutDownSocket(listener) }
      isClosed = true
    }
  }

  private static func serve(_ socket: LineSocket, _ forward: (String) throws -> [String]) throws {
    while let line = try socket.readLine() {
      // Clients send `hello` only to test that the socket responds, so it is not forwarded.
      guard try JSONDecoder().decode(ControlRequest.self, from: Data(line)).command != "hello" else {
        try socket.write(ControlReply.done(""))
        continue
      }
      let replies: [String]
      do { replies = try forward(String(decoding: line, as: UTF8.self)) } catch {
        return try socket.write(
          ControlReply.error(
            text: "\(error)", code: ControlServer.changing, isOutcomeUnknown: true, isInTransaction: false))
      }
      for reply in replies { try socket.write(line: Array(reply.utf8)) }
    }
  }

  /// Sends the line of a request to the cluster in a directory, and returns the lines of its reply; blocks.
  package static func deliver(_ line: String, to directory: String) throws(ControlError) -> [String] {
    let socket = try LineSocket(path: ClusterDirectory.socketPath(in: directory))
    try socket.write(line: Array(line.utf8))
    var replies: [String] = []
    while let reply = try socket.readLine(), replies.count < 100_000 {
      replies.append(String(decoding: reply, as: UTF8.self))
      // A line that cannot be decoded is passed on too, because the client may run a later release that knows it.
      switch try? JSONDecoder().decode(ControlReply.self, from: Data(reply)) {
      case .done, .error: return replies
      default: continue
      }
    }
    throw ControlError("the cluster stopped before it replied", .changing)
  }
}
