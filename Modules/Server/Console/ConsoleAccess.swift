#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisSystem

  /// Random secrets of 160 bits.
  enum Token {
    static let length = 40

    static func random() -> String { String((0..<length).compactMap { _ in "0123456789abcdef".randomElement() }) }
    /// Compares in a time that does not depend on where the texts differ.
    static func matches(_ given: String?, _ expected: String) -> Bool {
      guard let given, given.utf8.count == expected.utf8.count else { return false }
      return zip(given.utf8, expected.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
  }

  /// A link with a random code that logs one browser tab in to the console, once and within ten minutes.
  ///
  /// Each link is a file in the folder `console-links` of the cluster or service, so creating one needs write access
  /// there. The file is an HTML redirect to the link. Opening the file instead of the link keeps the code out of the
  /// browser's command line, which other users can see.
  package struct LoginLink: Sendable {
    private static let lifetimeSeconds = 600
    private static let marker = "#code="

    package let url: String
    package let path: String

    /// Creates a link to the console of the server at `endpoint`; blocks.
    package init(to endpoint: String, in directory: String) throws {
      url = "\(endpoint)\(ConsoleSite.root)\(Self.marker)\(Token.random())"
      path = "\(Self.folder(in: directory))/\(Token.random()).html"
      try Files.makeDirectory(Self.folder(in: directory), mode: 0o700)
      _ = Self.validFiles(in: directory)
      try Files.write("<meta http-equiv=\"refresh\" content=\"0; url=\(url)\">\n", to: path, mode: 0o600)
    }

    /// Deletes the valid link that has `code`, and returns whether there was one; blocks.
    static func redeem(_ code: String, in directory: String) -> Bool {
      validFiles(in: directory).contains { path in
        let parts = (Files.text(of: path) ?? "").split(separator: marker)
        return parts.count == 2 && parts[1].count > Token.length
          && Token.matches(code, String(parts[1].prefix(Token.length))) && unlink(path) == 0
      }
    }

    private static func folder(in directory: String) -> String { directory + "/console-links" }
    /// Removes the links that have expired, and returns the files of the others.
    private static func validFiles(in directory: String) -> [String] {
      let paths = Files.names(in: folder(in: directory)).map { "\(folder(in: directory))/\($0)" }
      return paths.filter { path in
        let isValid = Files.age(of: path).map { $0 <= lifetimeSeconds } == true
        if !isValid { unlink(path) }
        return isValid
      }
    }
  }

  /// The bearer tokens of the browser tabs that have logged in, which are kept only in memory.
  struct ConsoleSessions: Sendable {
    private static let (countMax, idleTime) = (256, Duration.seconds(12 * 3600))
    private var sessions: [(token: String, usedAt: ContinuousClock.Instant)] = []

    mutating func begin() -> String {
      let token = Token.random()
      sessions = sessions.sorted { $0.usedAt < $1.usedAt }.suffix(Self.countMax - 1) + [(token, .now)]
      return token
    }
    /// Returns whether a token is valid, and extends its life.
    mutating func use(_ token: String?) -> Bool {
      sessions.removeAll { $0.usedAt < .now - Self.idleTime }
      guard let index = sessions.firstIndex(where: { Token.matches(token, $0.token) }) else { return false }
      sessions[index].usedAt = .now
      return true
    }
    mutating func end(_ token: String?) { sessions.removeAll { Token.matches(token, $0.token) } }
  }

  extension HTTPRequest {
    var bearerToken: String? {
      header("authorization").flatMap { $0.hasPrefix("Bearer ") ? String($0.dropFirst(7)) : nil }
    }
    /// Whether the `Host` header is a loopback address or `localhost`.
    ///
    /// A foreign web page can make its own domain resolve to this machine (DNS rebinding), but the browser then sends
    /// that domain in the header.
    var isForLoopback: Bool {
      let host = header("host") ?? ""
      let name = host.hasPrefix("[") ? host.dropFirst().prefix { $0 != "]" } : host.prefix { $0 != ":" }
      return name == "localhost" || HTTPServer.isLoopback(String(name)) == true
    }
  }

  extension HTTPResponse {
    static let foreignHost = text(403, "The Host header must be localhost or a loopback address.")

    static func text(_ status: Int, _ message: String) -> HTTPResponse {
      HTTPResponse(status, type: "text/plain; charset=utf-8", body: Array((message + "\n").utf8))
    }
  }
#endif
