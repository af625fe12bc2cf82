import BorealisClusterDirectory
import Foundation
import Synchronization

/// A blocking client of a cluster that another process runs, for one thread at a time.
package final class ControlClient {
  /// The timeout in seconds for a process's first answer, which is immediate unless the process hangs.
  package static let timeoutSeconds = 10

  private let socket: LineSocket
  private let directory: String
  /// Whether the cluster runs on other machines, to which a `ControlTunnel` forwards the requests.
  package private(set) var isTunneled: Bool = false

  /// Connects to the cluster in a directory.
  ///
  /// - Throws: An error with advice if no process runs the cluster, or if it does not accept requests yet.
  package convenience init(directory: String) throws(ControlError) {
    try self.init(directory: directory, duringStart: false)
  }
  /// Connects to the cluster in a directory, optionally while it is starting.
  ///
  /// - Parameters:
  ///   - duringStart: Whether to accept a starting cluster, which performs only a few requests, such as `stop`.
  ///   - seconds: The timeout for the first answer.
  package init(
    directory: String, duringStart: Bool, seconds: Int = ControlClient.timeoutSeconds
  ) throws(ControlError) {
    self.directory = directory
    do throws(ControlError) { socket = try LineSocket(path: ClusterDirectory.socketPath(in: directory)) } catch {
      throw ClusterAbsence.error(directory, error)
    }
    var answer: ControlReply?
    do throws(ControlError) {
      socket.limitReads(seconds: seconds)
      try socket.write(ControlRequest("hello"))
      answer = try socket.read(ControlReply.self)
      socket.limitReads(seconds: 0)
    } catch {
      // Any error other than a timeout means that the process has just exited.
      if error.isTimeout { throw timeoutError(seconds) }
    }
    switch answer {
    case nil: throw ControlError("the process that ran the cluster in \(directory) is shutting down", .changing)
    case .error(let text, ControlServer.changing, _, _) where !duringStart: throw ControlError(text, .changing)
    case .done(ControlTunnel.greeting): isTunneled = true
    // Any other error also shows that the process responds; earlier releases reject `hello` as unknown.
    default: break
    }
  }
  /// Returns whether a process is starting or running the cluster in a directory.
  package static func isRunning(_ directory: String) -> Bool {
    (try? LineSocket(path: ClusterDirectory.socketPath(in: directory))) != nil
  }
  /// The outcome of probing a control socket.
  package enum Presence: Hashable, Sendable {
    /// No process is listening.
    case nobody
    /// A process is listening but does not answer, because it hangs or is exiting.
    case silent
    /// A process runs the cluster, or is starting or stopping it.
    case answers
  }
  /// Probes the control socket of a directory, with a timeout in seconds; blocks.
  package static func presence(in directory: String, seconds: Int) -> Presence {
    guard let socket = try? LineSocket(path: ClusterDirectory.socketPath(in: directory)) else { return .nobody }
    socket.limitReads(seconds: seconds)
    guard (try? socket.write(ControlRequest("hello"))) != nil, (try? socket.readLine()) != nil else {
      return .silent
    }
    return .answers
  }
  /// Makes a blocked call on any thread fail; the client cannot be used afterwards.
  ///
  /// May be called from a signal handler.
  package func interrupt() { socket.shutdown() }
  /// Asks the cluster to cancel the running statement, and returns false if no request awaits its reply.
  ///
  /// May be called from a signal handler.
  func cancelStatement() -> Bool { socket.requestCancellation() }

  /// Sends a request, passes each line of the reply before the final `done` to `body`, and returns the text of `done`.
  ///
  /// - Throws: The error in the reply, or an error for a broken connection.
  @discardableResult
  package func ask(_ request: ControlRequest, _ body: (ControlReply) -> Void = { _ in }) throws(ControlError) -> String
  {
    try socket.write(request)
    socket.awaitsReply.store(true, ordering: .releasing)
    defer { socket.awaitsReply.store(false, ordering: .releasing) }
    while let reply = try socket.read(ControlReply.self) {
      switch reply {
      case .done(let text): return text
      case .error(let text, let code, _, _):
        body(reply)
        throw ControlError(text, code == ControlServer.changing ? .changing : .other)
      default: body(reply)
      }
    }
    throw ControlError("the cluster stopped before it replied", .changing)
  }
  /// Sends a request like `ask(_:_:)`, with a timeout in seconds for each read of the reply, or with none for 0.
  ///
  /// - Throws: The errors of `ask(_:_:)`, or an error if the timeout expires.
  @discardableResult
  package func ask(
    _ request: ControlRequest, within seconds: Int, _ body: (ControlReply) -> Void = { _ in }
  ) throws(ControlError) -> String {
    socket.limitReads(seconds: seconds)
    defer { socket.limitReads(seconds: 0) }
    do throws(ControlError) { return try ask(request, body) } catch {
      throw error.isTimeout ? timeoutError(seconds) : error
    }
  }
  /// Waits for the cluster's process to exit after a request to stop, and returns whether it did so in time.
  package func waitForEnd(seconds: Int) -> Bool {
    socket.limitReads(seconds: seconds)
    // No more replies follow, and the connection closes when the process exits.
    do throws(ControlError) { return try socket.readLine() == nil } catch { return !error.isTimeout }
  }

  private func timeoutError(_ seconds: Int) -> ControlError {
    ClusterAbsence.timeoutError(directory, process: socket.listeningProcess, seconds: seconds)
  }
}

extension ControlError {
  /// Whether a read has timed out.
  var isTimeout: Bool { systemCode == EAGAIN || systemCode == EWOULDBLOCK }
}
