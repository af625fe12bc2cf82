#if Router
  import BorealisSystem
  import NIOCore

  // The messages between a server and its owner, the client that currently has the connection.
  //
  // A client's prepared statements must follow it from one connection to the next. Before a message uses a statement,
  // the proxy *aligns* the statement: it closes or prepares the statement on the server, so that the server has the
  // client's definition.
  extension PooledServer {
    // MARK: To the server

    /// Whether the server waits for a Sync that the client will not send, because the message that failed was one that
    /// the proxy had inserted.
    var needsSync: Bool { replies.isSkipping && !replies.isUnsynced }

    /// Updates the expected replies for a client's message that is being sent to the server.
    func sent(_ type: MessageType) {
      replies.isCurrent = false
      switch type {
      case "S":
        guard !replies.isCopying else { return }
        (replies.isUnsynced, replies.isSkipping) = (false, false)
        replies.append(.sync)
      case "Q", "F":
        // If an earlier message without a Sync fails, the server skips this query without a reply. The proxy could then
        // no longer match replies to requests, so the connection is never shared again.
        if replies.isUnsynced { pinPermanently("a query before a Sync") }
        replies.isUnsynced = replies.isSkipping
        replies.append(.query)
      case "c", "f": replies.isCopying = false
      case "d", "H": break
      default: replies.isUnsynced = true
      }
    }
    func sentParse(of statement: PreparedStatement, named name: [UInt8]) {
      sent("P")
      replies.append(.parse(name: name, statement, isOwn: false))
      guard !name.isEmpty else {
        statements[name] = statement
        owner?.statements[name] = statement
        return
      }
      // If the client already has a statement of this name, the server refuses the new one and keeps the old one.
      if !replies.isSkipping, owner?.statements[name] == nil { replies.proposed[name] = statement }
      output.writeMessage("D", statement: name)
      replies.append(.description(name: name, isCheck: false))
    }
    func sentClose(of name: [UInt8]?) { replies.append(.close(name: name, isOwn: false)) }

    /// Synchronizes the server's prepared statement `name` with the client's, and returns false if the client must
    /// wait.
    func align(_ name: [UInt8]) -> Bool {
      let wanted = owner?.statements[name]
      guard wanted != statements[name], !replies.isSkipping else { return true }
      // The client's earlier messages may redefine the statement. If any of them is unanswered, this call just closes
      // the statement. The server answers in order, so the reply to that Close shows that the earlier messages are
      // done, and the next call then prepares the statement.
      replace(name, with: replies.isCurrent ? wanted : nil)
      if replies.isCurrent, wanted != nil, !name.isEmpty {
        output.writeMessage("D", statement: name)
        replies.append(.description(name: name, isCheck: true))
      }
      return awaitReplies()
    }
    private func awaitReplies() -> Bool {
      output.writeMessage("H")
      replies.isAligning = true
      return false
    }
    /// Returns whether all messages of the client have been answered, and otherwise makes the client wait for the
    /// replies.
    private func catchUp() -> Bool {
      guard !replies.isCurrent, !replies.isSkipping else { return true }
      // Closing a nonexistent statement has no effect, but its reply marks the end of all earlier replies.
      replace(Array("borealis: no such statement".utf8), with: nil)
      return awaitReplies()
    }
    /// Returns false if the client has to wait until it is known whether the name of a new statement is free.
    func alignNew(_ name: [UInt8]) -> Bool {
      (replies.proposed[name] == nil && owner?.statements[name] == nil || catchUp()) && alignExistence(of: name)
    }
    /// Aligns the statements that SQL refers to, and returns false if the client must wait.
    func align(for names: StatementNames) -> Bool {
      guard !names.isEmpty, let owner else { return true }
      var (pending, seen) = ([names], Set<[UInt8]>([[]]))
      while let next = pending.popLast() {
        let listed = next.listsAll ? owner.statements.keys.sorted { $0.lexicographicallyPrecedes($1) } : []
        for name in next.executed + listed where seen.insert(name).inserted {
          guard closeIfHidden(name), align(name) else { return false }
          if let inner = statement(named: name) { pending.append(inner.names) }
        }
        guard next.tested.allSatisfy({ $0.isEmpty || closeIfHidden($0) && alignExistence(of: $0) }) else {
          return false
        }
      }
      return true
    }
    /// Returns the owner's statement, which the server may not have confirmed yet.
    func statement(named name: [UInt8]) -> PreparedStatement? { replies.proposed[name] ?? owner?.statements[name] }
    private func closeIfHidden(_ name: [UInt8]) -> Bool {
      guard statements[name] != nil, !visibleStatements.contains(name), !replies.isSkipping else { return true }
      replace(name, with: nil)
      return awaitReplies()
    }
    /// Gives the client an error, and makes the server abort the transaction and skip the client's next request.
    func failRequest(_ state: String, _ message: String, routine: String? = nil) {
      // No portal has this name.
      output.writeMessage("D") { $0.writeTerminated("Pborealis: \(message)".utf8) }
      replies.append(.failure(state: state, message: message, routine: routine))
      _ = awaitReplies()
    }
    /// Makes the name exist on the server exactly if the client has it, and returns false if the client must wait.
    ///
    /// This suffices for a Parse or a `DEALLOCATE`, which does not use the existing definition. A missing name is
    /// created as an empty statement, because preparing the client's real statement could fail, for example after
    /// `DROP TABLE`.
    private func alignExistence(of name: [UInt8]) -> Bool {
      guard (owner?.statements[name] == nil) != (statements[name] == nil), !replies.isSkipping else { return true }
      replace(name, with: replies.isCurrent && statements[name] == nil ? .empty : nil)
      return awaitReplies()
    }
    private func replace(_ name: [UInt8], with statement: PreparedStatement?) {
      output.writeMessage("C", statement: name)
      replies.append(.close(name: name, isOwn: true))
      guard let statement else { return }
      statement.write(named: name, to: &output)
      replies.append(.parse(name: name, statement, isOwn: true))
    }

    // MARK: From the server

    /// Processes the next message or a part of it, and returns whether there may be more.
    func receiveMessage() -> Bool {
      if remaining > 0 {
        remaining = pass(remaining, to: owner)
        return remaining == 0
      }
      if var negotiation = login {
        let hasMessages = negotiation.negotiate(with: self)
        login = negotiation
        guard hasMessages else { return false }
      }
      guard let (type, length) = input.messageHeader else { return false }
      guard length >= 5 else {
        close()
        return false
      }
      let purpose: PendingReplies.Purpose? = if case .own(let purpose) = replies.first { purpose } else { nil }
      if type == "A" || login == nil && purpose == nil && (type == "D" || type == "d" || type == "N") {
        remaining = length
        return true
      }
      guard hasReceived(length) else { return false }
      let (message, body, wasAligning) = (input, input.messageBody(length: length), replies.isAligning)
      input.moveReaderIndex(forwardBy: length)
      if type == SessionState.messageType {
        noteReport(body)
      } else if login != nil {
        receiveLogin(type, body)
      } else if let purpose {
        receiveOwn(type, body, for: purpose)
      } else if receiveReply(type, body) {
        message.withUnsafeReadableBytes {
          _ = owner?.output.writeBytes(UnsafeRawBufferPointer(rebasing: $0[..<length]))
        }
      }
      if wasAligning, !replies.isAligning { owner?.process() }
      return true
    }

    private func receiveLogin(_ type: MessageType, _ body: ByteBuffer) {
      switch type {
      case "R":
        guard login?.answer(body, on: self) != true else { return }
        pool.pooler.refused(self, "28000", "the server does not accept the kind of login that the client has used")
      case "E": pool.pooler.refused(self, body.errorField("C"), body.errorField("M"))
      case "S": _ = noteParameter(body)
      case "K": cancelKey = ByteBuffer(bytes: body.readableBytesView)
      case "Z": (login, pool.parameters, initialParameters) = (nil, parameters, parameters)
      default: break
      }
    }
    private func noteParameter(_ message: ByteBuffer) -> String {
      var body = message
      let name = body.readNullTerminatedString() ?? ""
      parameters[name] = body.readTerminated()
      return name
    }
    private func receiveOwn(_ type: MessageType, _ body: ByteBuffer, for purpose: PendingReplies.Purpose) {
      switch type {
      case "S": _ = noteParameter(body)
      case "E":
        // The class 57 means that the server or the client's session was ended deliberately.
        let state = body.errorField("C")
        let prefix = state.hasPrefix("57") ? "" : "the proxy could not restore the session: "
        owner?.fail(state, prefix + body.errorField("M"))
        close()
      case "Z":
        replies.removeFirst()
        owner?.report(parameters)
        if purpose == .restoring { owner?.process() }
      default: break
      }
    }
    /// Tracks a reply to the client or to the alignment of a statement, and returns whether the client gets it.
    private func receiveReply(_ type: MessageType, _ body: ByteBuffer) -> Bool {
      switch (type, replies.first) {
      case ("Z", _):
        replies.isInTransaction = body.readableBytesView.first != UInt8(ascii: "I")
        replies.finishBatch()
      case ("S", _):
        let name = noteParameter(body)
        owner?.parameters[name] = parameters[name]
        if Self.syntaxParameters.contains(name) { hasChangedSyntax = true }
      case ("E", _): return noteError(body)
      case ("G", _): replies.beginCopy()
      case ("1", .parse(let name, let statement, let isOwn)):
        if isOwn || !name.isEmpty { statements[name] = statement }
        if !name.isEmpty { visibleStatements.insert(name) }
        if !isOwn, !name.isEmpty { owner?.statements[name] = statement }
        replies.removeFirst()
        return !isOwn
      case ("3", .close(let name, let isOwn)):
        // The reply to a client's Close of the unnamed statement changes nothing, because `sentParse` may already have
        // recorded a newer unnamed statement.
        if let name, isOwn || !name.isEmpty {
          statements[name] = nil
          visibleStatements.remove(name)
          if !isOwn { owner?.statements[name] = nil }
        }
        replies.removeFirst()
        return !isOwn
      case ("t", .description(let name, let isCheck)):
        guard !isCheck else { return false }
        statements[name]?.parameterTypes = Array(body.readableBytesView)
        owner?.statements[name] = statements[name]
        return false
      case ("T", .description(let name, let isCheck)), ("n", .description(let name, let isCheck)):
        noteDescription(of: name, body, isCheck: isCheck)
        return false
      default: break
      }
      return true
    }
    private func noteDescription(of name: [UInt8], _ body: ByteBuffer, isCheck: Bool) {
      statements[name]?.describe(by: body)
      if !isCheck {
        owner?.statements[name] = statements[name]
      } else if statements[name] != owner?.statements[name] {
        // The result columns have changed since the client prepared the statement, so the client must get the error
        // that it would get without a proxy.
        failRequest("0A000", "cached plan must not change result type", routine: "RevalidateCachedQuery")
      }
      replies.removeFirst()
    }
    /// Tracks an ErrorResponse, and returns whether the client gets it.
    private func noteError(_ body: ByteBuffer) -> Bool {
      // An error on an idle connection means that the server is closing it. A client that is not pinned does not get
      // the error, because it can continue on another connection.
      guard isInUse else { return isPinned }
      // The server ignores a Sync during COPY, but answers it if COPY fails before reading it. The proxy cannot know
      // which has happened, so the connection is never shared again.
      if replies.isCopying { pinPermanently("a failed COPY") }
      let expected = replies.first
      replies.isCopying = false
      replies.fail()
      guard case .failure(let state, let message, let routine) = expected, body.errorField("V") != "FATAL" else {
        return true
      }
      owner?.output.writeError("ERROR", state, message, routine: routine)
      return false
    }
  }
#endif
