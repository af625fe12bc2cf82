import BorealisClusterDirectory
import BorealisParsing
import BorealisSystem
import Foundation

/// A control socket whose requests are answered by a process on another machine.
///
/// A client that sends `connect` gets a `TunneledSession` on that machine. Every other request is delivered over a new
/// connection to the process's own control socket. Streams of events are not supported.
package final class ControlTunnel: Sendable {
  /// The reply to `hello`, which tells a client that the cluster is not on its machine.
  static let greeting: String = "tunnel"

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
        _ = WorkerThread("control tunnel") { try? TunnelClient(LineSocket(descriptor: descriptor), forward).serve() }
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

  /// Sends the line of a request to the cluster in a directory, and returns the lines of its reply; blocks.
  package static func deliver(_ line: String, to directory: String) throws(ControlError) -> [String] {
    if let request = try? JSONDecoder().decode(ControlRequest.self, from: Data(line.utf8)),
      let identifier = request.arguments[TunneledSession.argument]
    {
      return try TunneledSession.deliver(line, command: request.command, session: identifier, to: directory)
    }
    return try LineSocket(path: ClusterDirectory.socketPath(in: directory)).replies(to: line)
  }
}

/// Forwards the requests of one client of a tunnel, on a thread of its own.
private final class TunnelClient {
  private let socket: LineSocket
  private let forward: @Sendable (String) throws -> [String]
  /// The identifier of the client's `TunneledSession`, once it has connected.
  private var session: String?
  private var (hasSentStatement, isSessionKept): (Bool, Bool) = (false, false)

  init(_ socket: LineSocket, _ forward: @escaping @Sendable (String) throws -> [String]) {
    (self.socket, self.forward) = (socket, forward)
  }

  func serve() throws {
    defer { signal(.close) }
    socket.limitReads(seconds: TunneledSession.keepSeconds)
    while let line = try nextLine() {
      let request: ControlRequest = try JSONDecoder().decode(ControlRequest.self, from: Data(line))
      // Clients send `hello` only to test that the socket responds, so it is not forwarded.
      guard request.command != "hello" else {
        try socket.write(ControlReply.done(ControlTunnel.greeting))
        continue
      }
      let replies: [String]
      do { replies = try answer(request, String(decoding: line, as: UTF8.self)) } catch {
        return try socket.write(
          ControlReply.error(
            text: "\(error)", code: ControlServer.changing, isOutcomeUnknown: true, isInTransaction: false))
      }
      for reply in replies { try socket.write(line: Array(reply.utf8)) }
    }
  }
  /// Returns the client's next request, and keeps its session open while it is idle.
  private func nextLine() throws(ControlError) -> [UInt8]? {
    while true {
      do throws(ControlError) { return try socket.readLine() } catch {
        guard error.isTimeout else { throw error }
        signal(.keep)
      }
    }
  }
  private func answer(_ request: ControlRequest, _ line: String) throws -> [String] {
    if request.command == "connect" { (session, hasSentStatement) = (session ?? UUID().uuidString, false) }
    guard let session else { return try forward(line) }
    if ["sql", "batch"].contains(request.command) { try checkSession() }
    var marked: ControlRequest = request
    marked.arguments[TunneledSession.argument] = session
    let (text, done) = (try JSONText.checked(marked), ThreadSignal())
    let outcome: Guarded<Result<[String], any Error>> = Guarded(.success([]))
    _ = WorkerThread("control tunnel") { [forward] in
      let result: Result<[String], any Error> = Result { try forward(text) }
      outcome.withLock { $0 = result }
      done.raise()
    }
    while !done.wait(milliseconds: 200) {
      if socket.isAbandoned { signal(.close) } else if socket.isCancellationRequested { signal(.cancel) }
    }
    return try outcome.withLock { $0 }.get()
  }
  /// Refuses a second statement if the other machine runs a release that gives each statement a new session.
  private func checkSession() throws(ControlError) {
    defer { hasSentStatement = true }
    guard hasSentStatement, !isSessionKept else { return }
    isSessionKept = signal(.keep)
    guard isSessionKept else {
      throw ControlError("the writer's machine has not kept the session; if it runs an earlier release, upgrade it")
    }
  }
  /// Sends a signal about the session, if there is one, and returns whether the other machine has accepted it.
  @discardableResult
  private func signal(_ signal: TunneledSession.Signal) -> Bool {
    guard let session else { return false }
    return (try? forward(JSONText.checked(ControlRequest(signal.rawValue, [TunneledSession.argument: session])))) == []
  }
}
