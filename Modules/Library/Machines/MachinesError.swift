import Borealis
import BorealisTCP

/// The reason why a process cannot start or operate in a cluster on several machines.
public struct MachinesError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable, Codable {
    /// An option is invalid, or does not match the cluster.
    case invalidArgument
    /// The process cannot listen, or its peers are unreachable or refuse the connection.
    case network
    /// The data directory cannot be used.
    case directory
    /// Another process is using the directory or the cluster.
    case taken
  }
  /// The kind of failure.
  public let code: Code
  /// What happened, and where.
  public let detail: String
  /// What to do.
  public let advice: String?
  /// The format level of the data directory if it is higher than this release supports; otherwise nil.
  public internal(set) var unsupportedFormatLevel: Int?

  init(_ code: Code, _ detail: String, advice: String? = nil) {
    (self.code, self.detail, self.advice) = (code, detail, advice)
  }
  init(_ error: TCPError) { self.init(error.code == .invalidAddress ? .invalidArgument : .network, "\(error)") }
  /// A one-line message with the detail and the advice.
  public var description: String { detail + (advice.map { "; " + $0 } ?? "") }
}

extension StorageBackendError {
  init(_ error: MachinesError) {
    self.init(
      error.code == .taken ? .locked : .cannotOpen, operation: "open", file: nil, detail: error.detail,
      advice: error.advice ?? "check the addresses of the storage nodes and the certificate bundle")
  }
}

extension RPCEndpoint {
  /// Creates the TCP endpoint of a cluster's process; blocks while the listening address is resolved.
  convenience init(
    cluster: String, _ security: TCPOptions.Security, listening: String?, allowsApplicationBundle: Bool = false,
    isOneOfMany: Bool = false
  ) throws(MachinesError) {
    var options = TCPOptions(cluster: cluster, security: security)
    options.allowsApplicationBundle = allowsApplicationBundle
    // This saves CPU time, and the longer timeout saves new TLS handshakes in an overload. Failover relies on reports.
    if isOneOfMany { options.pingMilliseconds *= 2 }
    let transport: TCPTransport
    do throws(TCPError) {
      if let listening { options.listening = try TCPAddress(listening) }
      transport = try TCPTransport(options)
    } catch { throw MachinesError(error) }
    self.init(transport)
  }
}
