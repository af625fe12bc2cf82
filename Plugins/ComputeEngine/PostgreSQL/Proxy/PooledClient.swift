#if Router
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisSystem
  import NIOCore

  /// A client of the proxy, and the part of its session that moves with it from one server connection to the next.
  final class PooledClient: ProxySocket, @unchecked Sendable {
    static let applicationName = "application_name"
    /// The length in bytes above which a statement is not scanned for effects on the session.
    ///
    /// The effects of a longer statement are unknown, so its client is pinned.
    private static let statementBytesMax = 64 << 20

    let pooler: Pooler
    /// The secret key that the client must send in a CancelRequest.
    let cancelKey = UInt64.random(in: 1 << 32..<1 << 63)
    var login: ClientLogin? = ClientLogin()
    var pool: ServerPool?
    /// The server connection that is assigned to the client; an idle client loses it when another client needs it.
    var server: PooledServer?
    var isWaiting = false
    /// When the client has connected, has begun to wait, or has become idle.
    var since = SystemClock.now
    var settings: [SessionProbe.Setting] = []
    var statements: [[UInt8]: PreparedStatement] = [:]
    /// The server parameters that were reported to the client in ParameterStatus messages, or will be at the end of its
    /// login.
    var parameters: [String: [UInt8]] = [:]
    private(set) var isGreeted = false
    /// The bytes of the current message that have yet to be passed on.
    private(set) var remaining = 0

    init(_ pooler: Pooler) { self.pooler = pooler }

    /// Sends the parameters that differ from those that the client knows, and completes its login if necessary.
    func report(_ current: [String: [UInt8]]) {
      guard !isGreeted || current != parameters else { return }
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

    override func consume() {
      while !isClosed, let login, login.advance(self) {}
      guard !isClosed, isGreeted, remaining > 0 || input.messageHeader != nil else { return }
      if remaining == 0, input.messageHeader?.type == "X" { return close() }
      guard let server else { return pooler.enqueue(self) }
      // Statements must wait while it is uncertain whether the instance is still the writer.
      guard !server.lease.isHeld() else {
        return _ = pooler.loop.scheduleTask(in: .milliseconds(5)) { self.process() }
      }
      while !isClosed, self.server === server, server.acceptsMessages, forward(to: server) {}
      server.flush()
      server.noteProgress()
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
        server.beginUse()
        guard track(type, length, on: server) else { return false }
        if remaining == 0 { return true }
      }
      remaining = pass(remaining, to: server)
      return remaining == 0
    }
    /// Records the effects of a message in the `PooledServer`, and returns false if the message cannot be sent yet.
    ///
    /// A message waits until enough of it has arrived. It can also wait for the `align` methods, which make the
    /// prepared statements on the server connection match those of the client.
    private func track(_ type: MessageType, _ length: Int, on server: PooledServer) -> Bool {
      let isReadable = length <= Self.statementBytesMax
      switch type {
      case "Q" where server.needsSync:
        // The query names a prepared statement that the proxy could not prepare on this connection. The client has
        // received that error, so a Sync is sent instead of the query, to produce the ReadyForQuery.
        guard hasReceived(length) else { return false }
        input.moveReaderIndex(forwardBy: length)
        server.output.writeMessage("S")
        server.sent("S")
        return true
      case "Q" where isReadable:
        guard hasReceived(length) else { return false }
        let scan = input.messageBody(length: length).withUnsafeReadableBytes(server.scan).including {
          scanOfStatement($0, on: server)
        }
        guard server.align(for: scan) else { return false }
        server.willRun(scan)
      case "P" where isReadable:
        guard hasReceived(length) else { return false }
        return parse(length, on: server)
      case "Q", "P": server.pinPermanently()
      case "B", "D", "C":
        guard hasReceived(min(length, 1024)), use(type, length, on: server) else { return false }
      default: break
      }
      server.sent(type)
      remaining = length
      return true
    }
    private func parse(_ length: Int, on server: PooledServer) -> Bool {
      var body = input.messageBody(length: length)
      guard let name = body.readTerminated(), let text = body.readTerminated() else {
        fail("08P01", "invalid Parse message")
        return false
      }
      let statement = PreparedStatement(
        text: text, parameterTypes: Array(body.readableBytesView), scan: text.withUnsafeBytes(server.scan))
      guard name.isEmpty || server.alignNew(name), server.align(for: statement.scan) else { return false }
      _ = pass(length, to: server)
      server.sentParse(of: statement, named: name)
      return true
    }
    private func scanOfStatement(_ name: [UInt8], on server: PooledServer) -> StatementScan? {
      (server.replies.proposed[name] ?? statements[name])?.scan
    }
    /// Tracks a Bind, Describe or Close message.
    private func use(_ type: MessageType, _ length: Int, on server: PooledServer) -> Bool {
      var body = input.messageBody(length: length)
      let isStatement = type == "B" ? body.readTerminated() != nil : body.readInteger() == UInt8(ascii: "S")
      let name = isStatement ? body.readTerminated() : nil
      guard type != "C" else {
        server.sentClose(of: name)
        return true
      }
      guard let name else { return true }
      let scan = scanOfStatement(name, on: server)?.including { scanOfStatement($0, on: server) } ?? StatementScan()
      guard server.align(for: scan), server.align(name) else { return false }
      guard type == "B" else { return true }
      // The bound values may include the name of a setting that the statement changes.
      if scan.traits.contains(.setsConfiguration) {
        guard hasReceived(min(length, Self.statementBytesMax)) else { return false }
        server.watch(input.messageBody(length: length).withUnsafeReadableBytes(StatementScan.settingNames))
      }
      server.willRun(scan)
      return true
    }
  }
#endif
