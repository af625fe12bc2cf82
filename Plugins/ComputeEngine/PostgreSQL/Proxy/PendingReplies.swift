#if Router
  import NIOCore

  /// The replies that the connection proxy expects on one server connection, in the order in which they will arrive.
  ///
  /// The proxy inserts messages of its own between those of the client, for example to prepare the client's statements
  /// on this connection. The queue determines which replies are passed on to the client.
  struct PendingReplies {
    /// Why the proxy has sent a query of its own.
    enum Purpose {
      /// The server replaces the session's state. The client need not wait, because a failure ends the session.
      case changingClient
      /// SQL applies a client's settings on a server that sends no reports.
      case restoring
      /// `DISCARD ALL` removes what has pinned a client that has disconnected.
      case discarding
    }
    enum Reply {
      /// The ReadyForQuery that answers a client's Sync (`sync`), or its Query or FunctionCall (`query`).
      case sync, query
      /// Everything up to the ReadyForQuery for a query of the proxy.
      case own(Purpose)
      /// ParseComplete, which the client gets unless the proxy has sent the request.
      case parse(name: [UInt8], PreparedStatement, isOwn: Bool)
      /// CloseComplete, which the client gets unless the proxy has sent the request; the name is nil for a portal.
      case close(name: [UInt8]?, isOwn: Bool)
      /// The reply to a Describe that the proxy has sent.
      ///
      /// With `isCheck`, the proxy has prepared a client's statement again, and compares its result columns with those
      /// that the statement had when the client prepared it.
      case description(name: [UInt8], isCheck: Bool)
      /// An error that the proxy causes deliberately to abort the transaction, and the error that the client gets.
      case failure(state: String, message: String, routine: String?)

      fileprivate var isReadyForQuery: Bool {
        switch self {
        case .sync, .query, .own: true
        case .parse, .close, .description, .failure: false
        }
      }
    }
    private var queue = CircularBuffer<Reply>()
    /// Whether the client has sent messages of the extended protocol since its last Sync.
    var isUnsynced = false
    /// Whether the server ignores all messages up to the next Sync, because of an error.
    var isSkipping = false
    /// Whether the server ignores Sync, because it reads the data of a `COPY` that an Execute message has begun.
    var isCopying = false
    var isInTransaction = false
    /// Whether the client's next message waits until all expected replies have arrived.
    ///
    /// The proxy sets this while it makes the connection's prepared statements match those of the client.
    var isAligning = false
    /// Whether all messages of the client have been answered.
    var isCurrent = true
    /// The named statements for which the client has sent Parse, and which the server may not have confirmed yet.
    var proposed: [[UInt8]: PreparedStatement] = [:]

    var first: Reply? { queue.first }
    var isEmpty: Bool { queue.isEmpty }
    var isBetweenRequests: Bool { !isUnsynced && !isSkipping && !isCopying }
    var isAtRest: Bool { isBetweenRequests && !isInTransaction }
    var blocksClient: Bool {
      if case .own(let purpose) = queue.last { purpose != .changingClient } else { isAligning }
    }

    mutating func append(_ reply: Reply) { if !isSkipping { queue.append(reply) } }
    mutating func removeFirst() {
      _ = queue.popFirst()
      guard queue.isEmpty else { return }
      if isAligning || !isUnsynced { isCurrent = true }
      isAligning = false
      if !proposed.isEmpty { proposed = [:] }
    }
    /// Forgets the replies that the server omits after an error.
    mutating func fail() {
      while queue.first?.isReadyForQuery == false { removeFirst() }
      isSkipping = queue.isEmpty
    }
    /// Removes the replies up to and including the next ReadyForQuery.
    mutating func finishBatch() {
      while queue.first?.isReadyForQuery == false { removeFirst() }
      removeFirst()
    }
    mutating func beginCopy() {
      // A `COPY` that a simple Query began changes no expected reply. After an Execute, the server ignores a Sync that
      // the client has already sent, and the client must send another one after the data.
      if case .query = queue.first { return }
      if case .sync = queue.first { removeFirst() }
      (isCopying, isUnsynced) = (true, true)
    }
  }
#endif
