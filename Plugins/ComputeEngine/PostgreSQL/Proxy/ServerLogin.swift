#if Router
  import BorealisCrypto
  import NIOCore

  /// The credentials of a role's most recent client, which the proxy uses for that role's server connections.
  enum RoleSecret {
    case password(clientKey: [UInt8], verifier: String)
    case token(String)

    /// Returns whether a server would accept a new login with these credentials.
    func isValid(for account: ProxyAccounts.Account, acceptsTokens: Bool) -> Bool {
      let needsToken = account.usesTokens && acceptsTokens
      guard case .password(_, let verifier) = self else { return account.isAdmitted && needsToken }
      return account.isAdmitted && !needsToken && account.verifier == verifier
    }
  }

  /// The state machine for the proxy's login to a server, up to the first ReadyForQuery.
  struct ServerLogin {
    private let key: ServerPool.Key
    private let secret: RoleSecret
    private let applicationName: [UInt8]?
    /// The TLS settings while the reply to the SSLRequest is outstanding; nil afterwards, or without TLS.
    private var tls: TLSStream.Context?
    private var scram = ScramClient()

    init(_ key: ServerPool.Key, _ secret: RoleSecret, applicationName: [UInt8]?, tls: TLSStream.Context?) {
      (self.key, self.secret, self.applicationName, self.tls) = (key, secret, applicationName, tls)
    }

    func begin(on server: PooledServer) {
      guard tls == nil else { return server.output.writeMessage(nil) { $0.writeInteger(StartupCode.tls) } }
      server.output.writeMessage(nil) { body in
        body.writeInteger(StartupCode.version)
        for text in ["user", key.role, "database", key.database] { body.writeTerminated(text.utf8) }
        let application = applicationName.map { [Array(PooledClient.applicationName.utf8), $0] } ?? []
        let parameters: [[UInt8]] = key.parameters.joined() + application + SessionState.startupParameter
        for text in parameters + [[]] { body.writeTerminated(text) }
      }
    }
    /// Handles the one-byte reply to the SSLRequest, and returns true if no such reply was outstanding.
    mutating func negotiate(with server: PooledServer) -> Bool {
      guard let settings = tls else { return true }
      guard let answer = server.input.readInteger(as: UInt8.self) else { return false }
      tls = nil
      if answer == UInt8(ascii: "S") { server.startTLS(settings) } else { server.close() }
      begin(on: server)
      return false
    }
    /// Answers an authentication request, and returns false if it cannot.
    mutating func answer(_ request: ByteBuffer, on server: PooledServer) -> Bool {
      var body = request
      switch (body.readInteger().flatMap(AuthenticationStep.init), secret) {
      case (.complete, _): break
      // For an IAM token, and during a password overlap, the server asks for a clear-text password and lets the cluster
      // check it. A token is sent as it is. A client's SCRAM login does not reveal its password to the proxy, so the
      // proxy sends the role's SCRAM verifier instead. The cluster accepts a verifier in place of a password only while
      // its proxy is logging in as that role.
      case (.cleartext, .token(let text)), (.cleartext, .password(_, let text)):
        server.output.writeMessage("p") { $0.writeTerminated(text.utf8) }
      case (.sasl, .password):
        server.output.writeMessage("p") { [first = scram.first] in
          $0.writeTerminated(ScramServer.mechanism.utf8)
          $0.writeInteger(Int32(first.utf8.count))
          $0.writeString(first)
        }
      case (.saslContinue, .password(let clientKey, let text)):
        guard let verifier = ScramVerifier(text) else { return false }
        let last = scram.answer(String(buffer: body), clientKey: clientKey, verifier)
        server.output.writeMessage("p") { $0.writeString(last) }
      case (.saslFinal, .password): return String(buffer: body) == scram.expectedSignature
      default: return false
      }
      return true
    }
  }
#endif
