#if Router
  import BorealisConnectionProxy
  import BorealisCrypto
  import BorealisSystem
  import NIOCore

  /// The state machine for the startup and authentication of a PostgreSQL client of the connection proxy.
  final class ClientLogin: @unchecked Sendable {
    // @unchecked: all objects of a pooler are used only on its event loop.
    private enum Phase {
      case startup
      case lookingUp
      case canceling
      case token
      case scramFirst(ProxyAccounts.Account)
      case scramLast(ProxyAccounts.Account, ScramServer)
    }
    /// The maximum size of a message from an unauthenticated client, which is PostgreSQL's limit for a startup message.
    private static let messageBytesMax = 10_000

    private var phase = Phase.startup
    private var key = ServerPool.Key()
    private var applicationName: [UInt8]?
    /// Whether the client has begun with a TLS handshake instead of an SSLRequest.
    private var isDirectTLS = false

    /// Processes the next message of a client, and returns whether there may be another one.
    func advance(_ client: PooledClient) -> Bool {
      switch phase {
      case .lookingUp, .canceling: return false
      case .startup where !client.isEncrypted && client.input.readableBytesView.first == TLSStream.handshakeByte:
        isDirectTLS = true
        if let tls = client.pooler.policy.clientTLS { client.acceptDirectTLS(tls) } else { client.close() }
        return true
      default: break
      }
      let typeBytes = if case .startup = phase { 0 } else { 1 }
      guard let length = client.input.getInteger(at: client.input.readerIndex + typeBytes, as: Int32.self) else {
        return false
      }
      guard (4...Self.messageBytesMax).contains(Int(length)),
        typeBytes == 0 || client.input.messageHeader?.type == "p"
      else {
        client.close()
        return false
      }
      guard var body = client.input.readSlice(length: typeBytes + Int(length)) else { return false }
      body.moveReaderIndex(forwardBy: typeBytes + 4)
      switch phase {
      case .lookingUp, .canceling: break
      case .startup: start(client, body)
      case .token: lookUp(client, token: String(decoding: body.readTerminated() ?? [], as: UTF8.self))
      case .scramFirst(let account): challenge(client, body, account)
      case .scramLast(let account, let exchange):
        guard let (clientKey, reply) = exchange.verify(String(buffer: body)), let verifier = account.verifier else {
          refuse(client)
          break
        }
        request(.saslFinal, reply, of: client)
        admit(client, account, .password(clientKey: clientKey, verifier: verifier))
      }
      return true
    }

    private func start(_ client: PooledClient, _ message: ByteBuffer) {
      // As in PostgreSQL, this keeps a client of another protocol from being redirected to the proxy.
      guard !isDirectTLS || client.hasAgreedOnProtocol else {
        return client.fail(
          "08P01", "a direct TLS connection needs the ALPN protocol \"postgresql\"; set sslnegotiation=postgres")
      }
      var body = message
      switch body.readInteger(as: UInt32.self) ?? 0 {
      case StartupCode.cancel:
        phase = .canceling
        client.pooler.cancel(body.readInteger() ?? 0, from: client.peerAddress) { client.close() }
      case StartupCode.gss where !client.isEncrypted: client.output.writeString("N")
      case StartupCode.tls where !client.isEncrypted:
        guard let tls = client.pooler.policy.clientTLS else { return _ = client.output.writeString("N") }
        client.output.writeString("S")
        client.startTLS(tls)
      case let version where version >> 16 == StartupCode.version >> 16:
        let extensions = readParameters(body)
        if version != StartupCode.version || !extensions.isEmpty {
          client.output.writeMessage("v") { reply in
            reply.writeMultipleIntegers(StartupCode.version, Int32(extensions.count))
            for name in extensions { reply.writeTerminated(name) }
          }
        }
        authenticate(client)
      default: client.fail("0A000", "the proxy supports only version 3 of the protocol")
      }
    }
    /// Reads the parameters of a startup message, and returns the names of the protocol extensions among them.
    private func readParameters(_ message: ByteBuffer) -> [[UInt8]] {
      var (body, extensions) = (message, [[UInt8]]())
      while let name = body.readTerminated(), !name.isEmpty, let value = body.readTerminated() {
        switch String(decoding: name, as: UTF8.self) {
        case "user": key.role = String(decoding: value, as: UTF8.self)
        case "database": key.database = String(decoding: value, as: UTF8.self)
        case PooledClient.applicationName: applicationName = value
        case let text where text.hasPrefix("_pq_."): extensions.append(name)
        default: key.parameters.append([name, value])
        }
      }
      if key.database.isEmpty { key.database = key.role }
      return extensions
    }
    private func authenticate(_ client: PooledClient) {
      if let rejectionReason = client.pooler.rejectionReason(to: client.peerAddress, isEncrypted: client.isEncrypted) {
        return client.fail("28000", rejectionReason)
      }
      let replication = key.parameters.first { $0[0].elementsEqual("replication".utf8) }
      guard replication.map({ ["false", "off", "no", "0"].contains(String(decoding: $0[1], as: UTF8.self)) }) ?? true
      else { return client.fail("0A000", "the proxy does not support replication; connect to the cluster endpoint") }
      guard client.pooler.policy.settings.requiresIAM else { return lookUp(client, token: nil) }
      phase = .token
      request(.cleartext, "", of: client)
    }
    private func lookUp(_ client: PooledClient, token: String?) {
      phase = .lookingUp
      client.pooler.account(of: key.role, in: key.database, token: token).whenComplete { [self] result in
        guard !client.isClosed else { return }
        switch (result, token) {
        case (.failure(let error), _): client.fail("57P03", "the proxy could not check the login: \(error)")
        case (.success(let account), let token?):
          if account.usesTokens { admit(client, account, .token(token)) } else { refuse(client) }
        case (.success(var account), nil):
          // While the cluster accepts IAM tokens, a role that uses them may not log in with a password. Without a
          // verifier, the SCRAM exchange fails as it does for a wrong password.
          if account.usesTokens, client.pooler.acceptsTokens { account.verifier = nil }
          phase = .scramFirst(account)
          request(.sasl, ScramServer.mechanism + "\0\0", of: client)
        }
        client.process()
      }
    }
    private func challenge(_ client: PooledClient, _ message: ByteBuffer, _ account: ProxyAccounts.Account) {
      // A role that is unknown or has no password gets a verifier that matches no password. Its salt is the same each
      // time, like that of a real role, so that a client cannot tell whether the role exists.
      let verifier =
        account.verifier.flatMap(ScramVerifier.init)
        ?? ScramVerifier(unmatchedWith: Array(Crypto.hmac(client.pooler.saltKey, key.role).prefix(16)))
      var body = message
      guard body.readNullTerminatedString() == ScramServer.mechanism, body.readInteger(as: Int32.self) != nil,
        let exchange = ScramServer(String(buffer: body), verifier)
      else { return client.fail("08P01", "the proxy supports only SCRAM-SHA-256 without channel binding") }
      phase = .scramLast(account, exchange)
      request(.saslContinue, exchange.challenge, of: client)
    }
    private func admit(_ client: PooledClient, _ account: ProxyAccounts.Account, _ secret: RoleSecret) {
      // Clients with equal keys share a pool of server connections. If the role may not connect to the database, a
      // random value in `key` gives the client a pool of its own. That pool has no connection to reuse, so it must log
      // in, and the client receives the server's own error.
      key.defaults = account.isAdmitted ? account.defaults : Crypto.random(16).hexDigits
      request(.complete, "", of: client)
      client.pooler.admit(client, to: key, secret, applicationName: applicationName)
    }
    private func refuse(_ client: PooledClient) {
      client.fail("28P01", "password authentication failed for user \"\(key.role)\"")
    }
    private func request(_ step: AuthenticationStep, _ text: String, of client: PooledClient) {
      client.output.writeMessage("R") {
        $0.writeInteger(step.rawValue)
        $0.writeString(text)
      }
    }
  }
#endif
