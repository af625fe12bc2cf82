import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Synchronization

/// The connection to a local cluster that serves one client of another machine's `ControlTunnel`.
///
/// It holds the client's SQL session between two requests. The tunnel closes it, or else it expires, so that the locks
/// of its transaction do not outlive that machine.
final class TunneledSession: @unchecked Sendable {
  // @unchecked: only the thread that has set `isBusy` reads and writes `socket`; others only cancel or shut it down.

  /// A request about the session itself, whose reply has no lines.
  enum Signal: String { case keep = "keep-session", cancel = "cancel-statement", close = "close-session" }
  private struct Use {
    var isBusy: Bool = false
    /// The number of periods of `keepSeconds` since the last request.
    var idlePeriods: Int = 0
  }
  /// The argument of a request that identifies its session.
  static let argument: String = "tunneled-session"
  /// The interval at which the tunnel confirms an idle session.
  static let keepSeconds: Int = 5
  private static let idlePeriodsMax: Int = 6
  private static let all: Guarded<[String: TunneledSession]> = Guarded([:])

  private let socket: LineSocket
  private let directory: String
  private let use: Guarded<Use> = Guarded(Use())
  private let closed: ThreadSignal = ThreadSignal()

  private init(_ identifier: String, in directory: String) throws(ControlError) {
    socket = try LineSocket(path: ClusterDirectory.socketPath(in: directory))
    self.directory = directory
    Self.all.withLock { $0.updateValue(self, forKey: identifier) }?.close()
    _ = WorkerThread("tunneled session") { [self] in
      while !closed.wait(milliseconds: UInt64(Self.keepSeconds) * 1000), !noteIdlePeriod() {}
      Self.all.withLock { if $0[identifier] === self { $0[identifier] = nil } }
      socket.shutdown()
    }
  }

  /// Passes the line of a request to a session, which `connect` opens, and returns the lines of its reply; blocks.
  static func deliver(_ line: String, command: String, session identifier: String, to directory: String)
    throws(ControlError) -> [String]
  {
    let found: TunneledSession? =
      command == "connect" ? try TunneledSession(identifier, in: directory) : all.withLock { $0[identifier] }
    guard let session = found, session.directory == directory else {
      throw ControlError("the session was lost, as happens in a failover or a restart")
    }
    switch Signal(rawValue: command) {
    case .keep: session.use.withLock { $0.idlePeriods = 0 }
    case .cancel: session.socket.requestCancellation()
    case .close: session.close()
    case nil: return try session.replies(to: line)
    }
    return []
  }

  private func replies(to line: String) throws(ControlError) -> [String] {
    guard !use.withLock({ exchange(&$0.isBusy, with: true) }) else {
      throw ControlError("the session still runs an earlier statement")
    }
    defer { use.withLock { $0 = Use() } }
    return try socket.replies(to: line)
  }
  /// Counts a period, and returns whether the session has expired.
  private func noteIdlePeriod() -> Bool {
    use.withLock { use in
      use.idlePeriods += 1
      return !use.isBusy && use.idlePeriods > Self.idlePeriodsMax
    }
  }
  private func close() { closed.raise() }
}

extension LineSocket {
  /// Sends the line of a request, and returns the lines of its reply.
  func replies(to line: String) throws(ControlError) -> [String] {
    try write(line: Array(line.utf8))
    awaitsReply.store(true, ordering: .releasing)
    defer { awaitsReply.store(false, ordering: .releasing) }
    var replies: [String] = []
    while let reply = try readLine(), replies.count < 100_000 {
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
