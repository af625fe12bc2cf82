/// The settings of a connection proxy, which lets many clients share a few connections to the database.
public struct ProxySettings: Hashable, Sendable {
  /// For how long a client keeps a server connection.
  public enum Mode: String, Hashable, Sendable, Codable, CaseIterable {
    /// For one transaction, or for as long as the client has session state that cannot move to another connection.
    case transaction
    /// Like `transaction`, but a custom pooler may pass a connection to the next client with its session state.
    ///
    /// The built-in pooler treats this mode exactly like `transaction`.
    case shared
    /// Until the client disconnects; a failover closes the connection.
    case session
  }
  /// The address on which the proxy listens, or nil for the one on which the engine's servers listen.
  public var host: String?
  /// The port that routes to the writer, or 0 for any free port.
  public var port: UInt16 = 0
  /// The port that routes to the reader endpoint, 0 for any free port, or nil for none.
  public var readerPort: UInt16?
  /// The address on which `readerPort` is opened, or nil to use `host`.
  package var readerHost: String?
  /// The pooling mode of all roles that are not in `sessionRoles`.
  public var mode = Mode.transaction
  /// The database roles whose clients always use `Mode.session`.
  public var sessionRoles: [String] = []
  /// Whether clients log in with IAM tokens instead of passwords.
  ///
  /// It is not public, because the service that verifies tokens is part of the `borealis` command.
  package var requiresIAM = false
  /// Whether even clients on the proxy's own machine must use TLS.
  public var requiresTLS = false
  /// The percentage of an instance's connection limit that the proxies of all hosts may use together, from 1 to 100.
  public var maxConnectionsPercent = 75
  /// The time after which a client that has sent nothing is disconnected, or 0 for never.
  public var idleClientSeconds = 0

  /// Creates the default settings.
  public init() {}

  /// Throws `.invalidSettings` if a value is out of range.
  public func validate() throws(ProxyError) {
    func require(_ condition: Bool, _ rule: String) throws(ProxyError) {
      if !condition { throw ProxyError(.invalidSettings, rule) }
    }
    func isPlain(_ text: String, besides others: String) -> Bool {
      (1...63).contains(text.utf8.count)
        && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber) || others.contains($0) }
    }
    try require((1...100).contains(maxConnectionsPercent), "the percentage of connections must be from 1 to 100")
    try require((0...86_400).contains(idleClientSeconds), "the idle timeout must be from 0 to 86400 seconds")
    try require(port == 0 || port != readerPort || readerHost != nil, "the port and the reader port must differ")
    try require(sessionRoles.count <= 1000, "at most 1000 roles can have session pooling")
    for role in sessionRoles {
      try require(
        (1...63).contains(role.utf8.count) && !role.utf8.contains { $0 < 32 },
        "the name of a role with session pooling must have 1 to 63 bytes, and no control characters")
    }
    for address in [host, readerHost].compactMap(\.self) {
      try require(isPlain(address, besides: ".:-"), "the proxy's host must be an IP address or a host name")
    }
  }
}

// Every key is optional, because people write these settings by hand.
extension ProxySettings: Codable {
  private enum CodingKeys: String, CodingKey, CaseIterable {
    case host, port, readerPort, readerHost, mode, sessionRoles, requiresIAM, requiresTLS
    case maxConnectionsPercent, idleClientSeconds
  }
  /// The names of the settings in JSON.
  package static var keys: [String] { CodingKeys.allCases.map(\.rawValue) }

  /// Decodes the settings, with the default for each one that is missing.
  public init(from decoder: any Decoder) throws {
    let values = try decoder.container(keyedBy: CodingKeys.self)
    func read<Value: Decodable>(_ key: CodingKeys, into value: inout Value) throws {
      if values.contains(key) { value = try values.decode(Value.self, forKey: key) }
    }
    try read(.host, into: &host)
    try read(.port, into: &port)
    try read(.readerPort, into: &readerPort)
    try read(.readerHost, into: &readerHost)
    try read(.mode, into: &mode)
    try read(.sessionRoles, into: &sessionRoles)
    try read(.requiresIAM, into: &requiresIAM)
    try read(.requiresTLS, into: &requiresTLS)
    try read(.maxConnectionsPercent, into: &maxConnectionsPercent)
    try read(.idleClientSeconds, into: &idleClientSeconds)
  }
}
