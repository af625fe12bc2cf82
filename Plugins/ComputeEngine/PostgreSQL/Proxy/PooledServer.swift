#if Router
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisSystem
  import NIOCore

  /// A server connection of the proxy, and the known state of its session.
  ///
  /// The connection stays with its last client, the owner, until another client needs it. After each transaction, the
  /// server reports what has changed. A `SessionState` moves with the client, and any other state pins the client to
  /// this connection.
  final class PooledServer: ProxySocket, @unchecked Sendable {
    /// The number of prepared statements above which they are deallocated when the connection gets a new owner.
    private static let statementsMax = 500
    /// The parameters that decide how the server reads the text of a statement.
    static let syntaxParameters = ["client_encoding", "standard_conforming_strings"]

    let pool: ServerPool
    let number: Int
    let lease: ServerLease
    let openedAt = SystemClock.now
    var login: ServerLogin?
    var owner: PooledClient?
    var replies = PendingReplies()
    var parameters: [String: [UInt8]] = [:]
    /// The parameters at the login.
    var initialParameters: [String: [UInt8]] = [:]
    var statements: [[UInt8]: PreparedStatement] = [:]
    /// The names of the statements that were prepared for the present owner; the server hides the others from SQL.
    var visibleStatements: Set<[UInt8]> = []
    /// Whether one of the `syntaxParameters` has changed, so that no other client may use the prepared statements.
    var hasChangedSyntax = false
    /// The contents of the server's BackendKeyData.
    var cancelKey = ByteBuffer()
    /// The number of cancel requests that have not reached the server yet.
    ///
    /// The connection keeps its owner until they have, because they could otherwise cancel another client's statement.
    var pendingCancels = 0
    /// The number of bytes of the server's current message that have yet to be passed on to the owner.
    var remaining = 0
    private(set) var idleSince = SystemClock.now
    /// Whether any client has had the connection.
    private(set) var wasLent = false
    /// Whether the owner has a transaction, or waits for replies.
    private(set) var isInUse = false

    /// The defaults of the settings at the login, or nil if the server sends no reports.
    private var defaults: [UInt8]?
    /// The state of a new client, which is empty unless a login trigger has changed it.
    private var initialState = SessionState()
    private var reportedPins: [String] = []
    /// Why the proxy itself has pinned the owner until it disconnects.
    private var permanentPin: String?
    private var isSessionPooled = false
    /// Whether the server has reported that the connection must be closed as soon as no client is pinned to it.
    private var needsReplacement = false
    /// Whether the session still has the state of an earlier client.
    private var needsChange = true
    /// Whether the owner has yet to send the request for which it has got the connection.
    private var isReserved = false

    init(_ number: Int, _ pool: ServerPool, _ lease: ServerLease, _ login: ServerLogin) {
      (self.number, self.pool, self.lease, self.login) = (number, pool, lease, login)
      super.init()
      login.begin(on: self)
    }

    /// Whether the owner's next message can be sent now.
    var acceptsMessages: Bool { !isClosed && isWritable && !replies.blocksClient }
    var isIdle: Bool {
      login == nil && !isInUse && !isReserved && replies.isEmpty && pendingCancels == 0 && remaining == 0
    }
    /// Why the connection must stay with its owner; it is empty if the owner is not pinned.
    var pinReasons: [String] { isSessionPooled ? ["session pooling"] : permanentPin.map { [$0] } ?? reportedPins }
    var isPinned: Bool { isSessionPooled || permanentPin != nil || !reportedPins.isEmpty }
    /// Whether the connection can be closed, or given to another client.
    var isAvailable: Bool { isIdle && !isPinned }
    /// Whether the owner's next request must wait, because it may begin a transaction while the pooler closes its
    /// connections.
    var isDraining: Bool {
      !pool.pooler.isReusing && !isPinned && replies.isBetweenRequests && !(replies.isEmpty && replies.isInTransaction)
    }

    // MARK: The owner's statements

    /// Prepares the connection for a message of its owner.
    func beginUse(by client: PooledClient, for type: MessageType) {
      (isInUse, isReserved) = (true, false)
      guard exchange(&needsChange, with: false) else { return }
      change(to: client)
      // The server ignores these messages outside a COPY, and so would not send its reply to the change.
      if type == "d" || type == "c" || type == "f" { output.writeMessage("H") }
    }
    func pinPermanently(_ reason: String) { permanentPin = permanentPin ?? reason }

    /// Records a report of the server.
    func noteReport(_ message: ByteBuffer) {
      let contents = Array(message.readableBytesView.dropFirst())
      switch message.readableBytesView.first.map({ MessageType($0) }) {
      case "i": (defaults, pool.defaults) = (contents, pool.defaults ?? contents)
      case "s" where login != nil: initialState.settings = contents
      case "s": owner?.state?.settings = contents
      case "q": owner?.state?.sequences = contents
      // If a login trigger has left such state, each client needs a new session.
      case "p" where login != nil: if contents != [0] { defaults = nil }
      case "p":
        needsReplacement = contents.first != 0
        reportedPins = contents.dropFirst().split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
      case "d":
        statements[contents] = nil
        owner?.statements[contents] = nil
        visibleStatements.remove(contents)
      case "a":
        (statements, visibleStatements) = (statements.filter { $0.key.isEmpty }, [])
        if let owner { owner.statements = owner.statements.filter { $0.key.isEmpty } }
      default: pinPermanently("an unknown report of the server")
      }
    }

    /// Tells the pooler if the connection has become idle.
    func noteProgress() {
      guard !isClosed, login == nil, replies.isEmpty, remaining == 0 else { return }
      if isReserved {
        guard owner?.hasRequest != true || !pool.pooler.isReusing else { return }
        isReserved = false
      }
      if isInUse {
        guard replies.isAtRest, owner?.isInMessage != true else { return }
        (isInUse, idleSince) = (false, SystemClock.now)
        owner?.since = idleSince
      }
      guard isPinned ? owner != nil : !needsReplacement else {
        output.writeMessage("X")
        return close()
      }
      pool.pooler.noteIdle(self)
    }

    // MARK: Changing the owner

    /// Gives an available connection to a client, whose first message is then preceded by its state.
    func lend(to client: PooledClient) {
      let former = owner
      former?.server = nil
      (owner, client.server, idleSince) = (client, self, SystemClock.now)
      (wasLent, needsChange, isReserved) = (true, true, true)
      isSessionPooled = pool.pooler.isSessionPooled(pool.key.role)
      if !client.isGreeted { client.report(initialParameters.merging(client.parameters) { $1 }) }
      client.process()
      noteProgress()
      // A request of the former owner may be waiting, and now needs another connection.
      former?.process()
    }
    /// Makes the connection ready for other clients after its owner has disconnected, or closes it.
    func ownerLeft() {
      (owner, isSessionPooled, isReserved) = (nil, false, false)
      guard !isInUse, permanentPin == nil, !needsReplacement, remaining == 0 else { return close() }
      guard isPinned else { return }
      run("DISCARD ALL", for: .discarding)
      flush()
    }
    private func change(to client: PooledClient) {
      let state = client.state ?? initialState
      client.state = state
      guard let defaults else {
        pinPermanently("a server without session reports")
        return run(state.query(applicationName: client.initialName), for: .restoring)
      }
      let dropsStatements =
        statements.count > Self.statementsMax || hasChangedSyntax
        || !statements.isEmpty && Self.syntaxParameters.contains { client.parameters[$0] != parameters[$0] }
      if dropsStatements { (statements, hasChangedSyntax) = ([:], false) }
      visibleStatements = []
      // The pool's clients have logged in before any ALTER ROLE that has given this connection other defaults.
      let wanted = pool.defaults ?? defaults
      self.defaults = wanted
      run(SessionState.changeQuery, for: .changingClient)
      output.writeMessage(SessionState.messageType) { body in
        body.writeMultipleIntegers(UInt32(client.cancelKey >> 32), UInt8(dropsStatements ? 1 : 0))
        body.writeTerminated(client.initialName)
        for list in [wanted == defaults ? [] : wanted, state.settings, state.sequences] {
          body.writeInteger(UInt32(list.count))
          body.writeBytes(list)
        }
      }
    }
    private func run(_ sql: String, for purpose: PendingReplies.Purpose) {
      output.writeMessage("Q") { $0.writeTerminated(sql.utf8) }
      // The server drops the unnamed prepared statement whenever it receives a Query message.
      statements[[]] = nil
      replies.append(.own(purpose))
    }

    override func consume() {
      while !isClosed, owner?.isWritable != false, receiveMessage() {}
      owner?.flush()
      noteProgress()
    }
    override func becameWritable() { owner?.process() }
    override func didClose() {
      // The server may have ended the connection after replies that the owner has not had the time to read.
      while owner != nil, login == nil, isInUse, receiveMessage() {}
      lease.release()
      let client = exchange(&owner, with: nil)
      client?.server = nil
      pool.pooler.remove(self)
      guard let client else { return }
      if isInUse || isPinned {
        // An ErrorResponse cannot be sent in the middle of a partly forwarded message.
        guard remaining == 0 else { return client.close() }
        client.fail("08006", "the proxy has lost the server connection that had this session's transaction or state")
      } else {
        client.process()
      }
    }
  }
#endif
