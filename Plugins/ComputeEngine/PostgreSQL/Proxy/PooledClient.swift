#if Router
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisSystem
  import NIOCore

  /// A client of the proxy, and the part of its session that moves with it from one server connection to the next.
  final class PooledClient: ProxySocket, @unchecked Sendable {
    static let applicationName = "application_name"
    /// The length in bytes above which a statement is passed on unread; a client that prepares one is pinned.
    private static let statementBytesMax = 64 << 20

    let pooler: Pooler
    /// The process ID and the secret key that the client must send in a CancelRequest.
    let cancelKey: UInt64
    var login: ClientLogin? = ClientLogin()
    var pool: ServerPool?
    /// The server connection that is assigned to the client; an idle client loses it when another client needs it.
    var server: PooledServer?
    var isWaiting = false
    /// When the client has connected, has begun to wait, or has become idle.
    var since = SystemClock.now
    /// The state after the client's last transaction, or nil before its first one.
    var state: SessionState?
    var statements: [[UInt8]: PreparedStatement] = [:]
    /// The server parameters that were reported to the client in ParameterStatus messages, or will be at the end of its
    /// login.
    var parameters: [String: [UInt8]] = [:]
    private(set) var isGreeted = false
    /// The bytes of the current message that have yet to be passed on.
    private var remaining = 0
    /// The name of the application in the client's startup message.
    private(set) var initialName: [UInt8] = []
    /// Whether the next message has been assigned to the server connection, but has not been passed on completely.
    private(set) var isInMessage = false
    /// How much of a canceled request has yet to be dropped.
    private var canceled: CanceledPart?
    private var isRetrying = false

    private enum CanceledPart { case query, batch, lastMessage }

    init(_ pooler: Pooler, cancelKey: UInt64) { (self.pooler, self.cancelKey) = (pooler, cancelKey) }

    var hasRequest: Bool { canceled == nil && input.messageHeader != nil }
    /// Whether a server has received at least a part of a request that it has not answered.
    var isRunning: Bool {
      guard let server, server.isInUse else { return false }
      return isInMessage || !server.replies.isEmpty || !server.replies.isBetweenRequests
    }

    /// Sends the parameters that differ from those that the client knows, and completes its login if necessary.
    func report(_ current: [String: [UInt8]]) {
      guard !isGreeted || current != parameters else { return }
      if !isGreeted { initialName = parameters[Self.applicationName] ?? [] }
      for (name, value) in current.sorted(by: { $0.key < $1.key }) where !isGreeted || parameters[name] != value {
        output.writeMessage("S") {
          $0.writeTerminated(name.utf8)
          $0.writeTerminated(value)
        }
      }
      parameters = current
      guard !exchange(&isGreeted, with: true) else { return }
      output.writeMessage("K") { $0.writeInteger(cancelKey) }
      output.writeMessage("Z") { $0.writeString("I") }
    }
    func fail(_ state: String, _ message: String) {
      output.writeError("FATAL", state, message)
      close()
    }
    /// Fails the request that has not been sent to a server, if there is one.
    func cancelWaitingRequest() {
      defer { process() }
      guard hasRequest, !isRunning, let type = input.messageHeader?.type else { return }
      let message = "canceling statement due to user request"
      if let server, server.isInUse || server.remaining > 0 {
        // The server must abort the open transaction, or first complete a notification.
        server.beginUse(by: self, for: type)
        server.failRequest("57014", message)
        return server.flush()
      }
      output.writeError("ERROR", "57014", message)
      canceled = type == "Q" || type == "F" ? .query : .batch
      server?.noteProgress()
    }
    /// Drops the messages of a canceled request, and returns false if more of them have to arrive.
    private func dropCanceled() -> Bool {
      while let part = canceled {
        remaining = pass(remaining, to: nil)
        guard remaining == 0 else { return false }
        if part == .lastMessage {
          canceled = nil
          output.writeMessage("Z") { $0.writeString("I") }
          break
        }
        guard let (type, length) = input.messageHeader else { return false }
        guard length >= 5, type != "X" else {
          close()
          return false
        }
        remaining = length
        if part == .query || type == "S" { canceled = .lastMessage }
      }
      return true
    }

    override func consume() {
      while !isClosed, let login, login.advance(self) {}
      guard !isClosed, isGreeted, dropCanceled(), remaining > 0 || input.messageHeader != nil else { return }
      if remaining == 0, input.messageHeader?.type == "X" { return close() }
      guard let server else { return pooler.enqueue(self) }
      // Statements must wait while it is uncertain whether the instance is still the writer.
      if server.lease.isHeld() {
        retrySoon()
      } else {
        while !isClosed, self.server === server, server.acceptsMessages, forward(to: server) {}
      }
      server.flush()
      server.noteProgress()
    }
    private func retrySoon() {
      guard !exchange(&isRetrying, with: true) else { return }
      pooler.loop.scheduleTask(in: .milliseconds(5)) {
        self.isRetrying = false
        self.process()
      }
    }
    override func becameWritable() { server?.process() }
    override func didClose() { pooler.remove(self) }

    /// Passes on the next message or a part of it, and returns whether there may be more.
    private func forward(to server: PooledServer) -> Bool {
      if remaining == 0 {
        guard let (type, length) = input.messageHeader else { return false }
        guard length >= 5, type != "X" else {
          close()
          return false
        }
        guard type != SessionState.messageType else {
          fail("08P01", "invalid frontend message type \(type.value)")
          return false
        }
        // The messages that can belong to a running COPY never wait.
        if !isInMessage, server.isDraining, !"dcfHS".unicodeScalars.contains(type) {
          retrySoon()
          return false
        }
        isInMessage = true
        server.beginUse(by: self, for: type)
        guard server.acceptsMessages, track(type, length, on: server) else { return false }
      }
      remaining = pass(remaining, to: server)
      isInMessage = remaining > 0
      return remaining == 0
    }
    /// Records the effects of a message in the `PooledServer`, and returns false if the message cannot be sent yet.
    ///
    /// A message waits until enough of it has arrived. It can also wait for the `align` methods, which make the
    /// prepared statements on the server connection match those of the client.
    private func track(_ type: MessageType, _ length: Int, on server: PooledServer) -> Bool {
      let isReadable = length <= Self.statementBytesMax
      switch type {
      case "Q" where server.needsSync, "F" where server.needsSync:
        // The query was canceled, or names a statement that the proxy could not prepare on this connection. The client
        // has received that error, so a Sync is sent instead of the query, to produce the ReadyForQuery.
        guard hasReceived(length) else { return false }
        input.moveReaderIndex(forwardBy: length)
        server.output.writeMessage("S")
        server.sent("S")
        return true
      case "Q" where isReadable:
        guard hasReceived(length) else { return false }
        let names = input.messageBody(length: length).withUnsafeReadableBytes { StatementNames($0) }
        guard server.align(for: names) else { return false }
      case "P" where isReadable:
        guard hasReceived(length) else { return false }
        return parse(length, on: server)
      case "P": server.pinPermanently("a statement of more than 64 MiB")
      case "B", "D", "C":
        // Both names must have arrived, or the message could use another client's statement.
        let hasNames = length <= 1024 || input.messageBody(length: 1024).readableBytesView.count { $0 == 0 } >= 2
        guard hasReceived(hasNames || input.readableBytes < 1024 ? min(length, 1024) : length),
          use(type, length, on: server)
        else { return false }
      default: break
      }
      server.sent(type)
      remaining = length
      return true
    }
    private func parse(_ length: Int, on server: PooledServer) -> Bool {
      var body = input.messageBody(length: length)
      guard let name = body.readStatementName(), let text = body.readTerminated() else {
        fail("08P01", "invalid Parse message")
        return false
      }
      let statement = PreparedStatement(
        text: text, parameterTypes: Array(body.readableBytesView), names: text.withUnsafeBytes { StatementNames($0) })
      guard name.isEmpty || server.alignNew(name), server.align(for: statement.names) else { return false }
      _ = pass(length, to: server)
      server.sentParse(of: statement, named: name)
      return true
    }
    /// Tracks a Bind, Describe or Close message.
    private func use(_ type: MessageType, _ length: Int, on server: PooledServer) -> Bool {
      var body = input.messageBody(length: length)
      let isStatement = type == "B" ? body.readTerminated() != nil : body.readInteger() == UInt8(ascii: "S")
      let name = isStatement ? body.readStatementName() : nil
      guard type != "C" else {
        server.sentClose(of: name)
        return true
      }
      guard let name else { return true }
      return server.align(for: server.statement(named: name)?.names ?? StatementNames()) && server.align(name)
    }
  }
#endif
