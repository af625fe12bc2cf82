import Borealis
import BorealisClusterDirectory
import BorealisSQLShell
import BorealisSystem
import Foundation

/// Serves one client of a running cluster on its own thread.
final class ControlSession {
  let socket: LineSocket
  let cluster: Cluster
  private let service: ManagementService
  var connection: (any SQLConnection)?
  /// The endpoint of the connection.
  var endpoint = "cluster"
  /// The client's transaction on the connection.
  var transaction = Transaction.none
  /// Whether the client has used its session, whose settings and temporary tables a new connection would lack.
  var hasUsedSession: Bool = false
  /// Whether the current request has been refused because the session was lost before it.
  var isRefusedAfterLoss: Bool = false
  /// Ends the code of an error reply if the client's session is lost.
  static let lossMark: String = ", session lost"

  init(_ socket: LineSocket, _ service: ManagementService) {
    self.socket = socket
    self.service = service
    cluster = service.cluster
  }
  deinit { connection?.close() }

  /// Handles the request that has already arrived, and further ones until the client disconnects.
  ///
  /// Requests are still handled while the cluster is stopping, so that the client can end an open transaction.
  func run(_ first: ControlRequest) throws(ControlError) {
    var next: ControlRequest? = first
    while let request = next {
      let answer: ControlReply
      isRefusedAfterLoss = false
      do { answer = .done(try perform(request)) } catch { answer = reply(to: error) }
      try socket.write(answer)
      next = try socket.read(ControlRequest.self)
    }
  }

  private func reply(to error: any Error) -> ControlReply {
    var (code, isUnknown) = ("", false)
    if let error = error as? SQLError {
      code = error.engineCode.isEmpty ? error.code.rawValue : error.engineCode
      isUnknown = error.isOutcomeUnknown
    } else if let error = error as? SQLiteError {
      code = "(\(error.extendedCode))"
      isUnknown = error.isOutcomeUnknown
    } else if let reason = (error as? ManagementError)?.reason {
      code = reason.rawValue
    }
    if isRefusedAfterLoss || hasUsedSession && connection?.isUsable != true { code += Self.lossMark }
    // The statement is left out of the message, because the client prints it itself.
    let text = (error as? SQLError).map { "\($0.withoutStatement)" } ?? "\(error)"
    return .error(
      text: text, code: code, isOutcomeUnknown: isUnknown, isInTransaction: transaction != .none)
  }

  private func perform(_ request: ControlRequest) throws -> String {
    let (cluster, arguments) = (cluster, request.arguments)
    switch request.command {
    case "hello":
      // This call goes through the `Cluster` actor, so that a cluster that hangs does not appear responsive.
      _ = try wait { await cluster.failoverReports }
      return ""
    case "events":
      // The subscription comes first, so that no event is missed.
      let stream = cluster.events
      try socket.write(cluster.recentEvents, then: arguments["follow"] == "yes" ? stream : nil)
      return ""
    case "connect":
      connection?.close()
      endpoint = arguments["endpoint"] ?? "cluster"
      let new = try connect(endpoint)
      hasUsedSession = false
      // A reconnecting client sets `lost` if the disconnection has rolled back its transaction. Its statements are then
      // refused until it ends that transaction, because each of them would otherwise commit on its own.
      transaction = arguments["lost"] == "yes" ? .lost : .none
      if transaction == .lost { new.close() }
      connection = transaction == .lost ? nil : new
      return new.instance.name
    case "sql": return try sql(try request.required("sql"), request.parameters ?? [])
    case "batch":
      try runBatch(ControlBatch(request).statements)
      return ""
    case "import":
      try importDatabase(try request.required("path"), isReplacing: arguments["replace"] == "yes")
      return ""
    case "operation":
      let (service, text) = (service, try request.required("json"))
      return try waitReportingProgress { await service.answer(operation: text) }
    default: return try manage(try request.management())
    }
  }

  /// Passes a request to the management service, and sends its reply to the client.
  private func manage(_ request: ManagementRequest) throws -> String {
    let service = service
    switch try waitReportingProgress({ try await service.handle(request) }) {
    case .done(let name): return name
    case .status(let status):
      try socket.write(ControlReply.status(status))
      return ""
    case .failover(let report):
      try socket.write(ControlReply.failover(report))
      return report.newWriter
    case let other:
      try socket.write(ControlReply.reply(other))
      return ""
    }
  }

  /// Blocks until `body` has finished, and every two seconds reports any new activities of the cluster to the client.
  private func waitReportingProgress<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) throws -> T {
    let work = Work { [caller = socket.caller] in
      try await ManagementAudit.$caller.withValue(caller) { try await body() }
    }
    var reported: Set<String> = []
    while !work.isOver(within: .seconds(2)) {
      for text in cluster.activityTexts where reported.insert(text).inserted {
        // The change continues even if the client has disconnected.
        try? socket.write(ControlReply.event(time: SystemClock.wallClock, level: "info", text: text))
      }
    }
    return try work.result()
  }

  private func importDatabase(_ path: String, isReplacing: Bool) throws {
    guard let instance = cluster.writer.currentEngine as? SQLiteEngineInstance, let vfs = instance.vfs else {
      throw ControlError(
        "this process currently has no SQLite writer; in a multi-host deployment, import on the writer's host")
    }
    let session = try SQLiteSession(vfs, instance.databasePath)
    defer { session.close() }
    session.onProgress { [socket] in socket.write(progress: $0) }
    let report = try SessionExecutor(session).importDatabase(path, replacing: isReplacing)
    try socket.write(ControlReply.imported(tables: report.tables, rows: report.rows, bytes: report.bytes))
  }

  /// Blocks until `body` has finished; if the client disconnects, it cancels `body` and closes `connection`.
  func whileConnected<T: Sendable>(
    _ connection: (any SQLConnection)?, _ body: @escaping @Sendable () async throws -> T
  ) throws -> T { try socket.whileOpen(connection, body) }
}

extension SQLError {
  fileprivate var withoutStatement: SQLError {
    SQLError(
      code, message, engineCode: engineCode, instance: instance, isOutcomeUnknown: isOutcomeUnknown, isFinal: isFinal)
  }
}
