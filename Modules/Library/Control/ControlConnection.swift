import Borealis
import BorealisSystem
import Foundation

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
        case .starting(let start, let onStop, let onOperation):
          guard let service = try answer(request, during: start, onStop, onOperation) else { break }
          return try ControlSession(socket, service).run(request)
        case .stopping(let since, let cluster): try answer(request, stoppingSince: since, cluster)
        }
        next = try socket.read(ControlRequest.self)
      }
    } catch {
      // The client has disconnected or sent an invalid request. In both cases, the connection ends without a reply.
    }
  }

  /// Answers a request, or returns the service that must do so.
  private func answer(
    _ request: ControlRequest, during start: ClusterStart, _ onStop: () -> Void,
    _ onOperation: @escaping ControlServer.EarlyOperation
  ) throws -> ManagementService? {
    var refusal: String =
      "the cluster in \(directory) is starting: \(start.step), \(start.milliseconds / 1000) s so far"
    func done() throws -> ManagementService? {
      try socket.write(ControlReply.done(""))
      return nil
    }
    switch request.command {
    case "events":
      let stream = start.events
      try socket.write(start.recentEvents, then: request.arguments["follow"] == "yes" ? stream : nil)
      return try done()
    case "stop":
      onStop()
      return try done()
    case "request":
      // The backup runs as soon as the volume is open, which can be long before the writer accepts connections.
      guard case .archive? = try? request.management(), start.hasInstances, let cluster = start.cluster else { break }
      let end: BackupEnd
      do { end = try wait { try await cluster.archive() } } catch {
        refusal += "; \(error)"
        break
      }
      try socket.write(ControlReply.reply(.archived(end)))
      return try done()
    case "operation":
      let text: Data = Data((request.arguments["json"] ?? "").utf8)
      guard let operation = try? JSONDecoder().decode(ManagementOperation.self, from: text) else { break }
      do { if let service = try wait({ try await onOperation(operation) }) { return service } } catch {
        refusal = "\(error)"
      }
    default: break
    }
    try socket.write(Self.changing(refusal))
    return nil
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
