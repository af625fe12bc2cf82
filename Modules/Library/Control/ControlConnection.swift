import Borealis
import BorealisSystem

/// Serves one client of the control socket on its own thread, whether the cluster is starting, running or stopping.
struct ControlConnection {
  private let socket: LineSocket
  private let directory: String
  private let subject: () -> ControlServer.Subject

  init(_ socket: LineSocket, _ directory: String, _ subject: @escaping () -> ControlServer.Subject) {
    self.socket = socket
    self.directory = directory
    self.subject = subject
  }

  func run() {
    do {
      var next = try socket.read(ControlRequest.self)
      while let request = next {
        switch subject() {
        case .running(let service): return try ControlSession(socket, service).run(request)
        case .starting(let start, let onStop): try answer(request, during: start, onStop)
        case .stopping(let since, let cluster): try answer(request, stoppingSince: since, cluster)
        }
        next = try socket.read(ControlRequest.self)
      }
    } catch {
      // The client has disconnected or sent an invalid request. In both cases, the connection ends without a reply.
    }
  }

  private func answer(_ request: ControlRequest, during start: ClusterStart, _ onStop: () -> Void) throws {
    switch request.command {
    case "events":
      let stream = start.events
      try socket.write(start.recentEvents, then: request.arguments["follow"] == "yes" ? stream : nil)
      try socket.write(ControlReply.done(""))
    case "stop":
      onStop()
      try socket.write(ControlReply.done(""))
    default:
      try socket.write(
        Self.changing(
          "the cluster in \(directory) is starting: \(start.step), \(start.milliseconds / 1000) s so far"))
    }
  }
  private func answer(_ request: ControlRequest, stoppingSince since: Instant, _ cluster: Cluster?) throws {
    switch request.command {
    case "stop": try socket.write(ControlReply.done(""))
    case "stop-progress": try socket.write(ControlReply.done(cluster?.underWay.joined(separator: "; ") ?? ""))
    default:
      let seconds = SystemClock.now.nanoseconds(since: since) / 1_000_000_000
      try socket.write(Self.changing("the cluster in \(directory) is being stopped, \(seconds) s so far"))
    }
  }
  private static func changing(_ text: String) -> ControlReply {
    .error(text: text, code: ControlServer.changing, isOutcomeUnknown: false, isInTransaction: false)
  }
}
