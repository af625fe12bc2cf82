import BorealisClusterDirectory
import Foundation

/// Talks to a cluster that another process runs (`borealis up`); blocks, for one thread at a time.
public final class ControlClient {
  /// How long a process may take to say that it is there, in seconds: it does so at once, unless it hangs.
  public static let patience = 10

  private let socket: LineSocket
  private let directory: String

  /// Connects to the cluster that is kept in a directory.
  ///
  /// - Throws: where no process runs it, or it takes no requests yet; the text says what is the matter, and what to do.
  public convenience init(directory: String) throws(ControlError) {
    try self.init(directory: directory, duringStart: false)
  }
  /// Connects to the cluster that is kept in a directory, also while that is being started.
  ///
  /// - Parameters:
  ///   - duringStart: whether one that is being started will do: it takes `events` and `stop`.
  ///   - seconds: how long its process may take to say that it is there.
  public init(
    directory: String, duringStart: Bool, seconds: Int = ControlClient.patience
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
      // Where it is not late, it has ended in that moment.
      if error.isLate { throw silence(seconds) }
    }
    switch answer {
    case nil: throw ControlError("the process that ran the cluster in \(directory) is shutting down", .changing)
    case .error(let text, ControlServer.changing, _, _) where !duringStart: throw ControlError(text, .changing)
    // An error as well: processes of earlier versions know no such request, and are there.
    default: break
    }
  }
  /// Whether a process runs the cluster in a directory, or is about to.
  public static func isRunning(_ directory: String) -> Bool {
    (try? LineSocket(path: ClusterDirectory.socketPath(in: directory))) != nil
  }
  /// Whether somebody answers for a cluster.
  public enum Presence: Hashable, Sendable {
    /// Nobody listens.
    case nobody
    /// Somebody listens who gives no answer: the process hangs, or is about to end.
    case silent
    /// A process runs the cluster, or is starting or stopping it.
    case answers
  }
  /// Asks whether a process runs the cluster in a directory; blocks for so many seconds at most.
  public static func presence(in directory: String, seconds: Int) -> Presence {
    guard let socket = try? LineSocket(path: ClusterDirectory.socketPath(in: directory)) else { return .nobody }
    socket.limitReads(seconds: seconds)
    guard (try? socket.write(ControlRequest("hello"))) != nil, (try? socket.readLine()) != nil else {
      return .silent
    }
    return .answers
  }
  /// Has a call that waits, on another thread too, end with an error; the client is of no use afterwards.
  ///
  /// May be called from a signal handler.
  public func interrupt() { socket.shutdown() }

  /// Asks, hands every line of the answer to `body`, and returns the text of `done`.
  ///
  /// - Throws: the answer's error, as text; a connection that broke.
  @discardableResult
  public func ask(_ request: ControlRequest, _ body: (ControlReply) -> Void = { _ in }) throws(ControlError) -> String {
    try socket.write(request)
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
  /// `ask`, for what a cluster that does not hang answers at once.
  ///
  /// - Throws: also where nothing comes for so many seconds.
  @discardableResult
  public func ask(
    _ request: ControlRequest, within seconds: Int, _ body: (ControlReply) -> Void = { _ in }
  ) throws(ControlError) -> String {
    socket.limitReads(seconds: seconds)
    defer { socket.limitReads(seconds: 0) }
    do throws(ControlError) { return try ask(request, body) } catch {
      throw error.isLate ? silence(seconds) : error
    }
  }
  /// Waits for the end of the process that runs the cluster, after it was asked to stop; whether it came in time.
  public func waitForEnd(seconds: Int) -> Bool {
    socket.limitReads(seconds: seconds)
    // Nothing comes any more, and the connection ends with the process.
    do throws(ControlError) { return try socket.readLine() == nil } catch { return !error.isLate }
  }

  private func silence(_ seconds: Int) -> ControlError {
    ClusterAbsence.silence(directory, process: socket.listeningProcess, seconds: seconds)
  }
}

extension ControlError {
  /// Whether a read took longer than it may.
  fileprivate var isLate: Bool { systemCode == EAGAIN || systemCode == EWOULDBLOCK }
}
