import Borealis
import BorealisTCP

/// Why a process cannot take its part in a cluster on several machines.
public struct MachinesError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable, Codable {
    /// What it was told makes no sense, or does not fit the cluster.
    case invalidArgument
    /// It cannot listen, or others do not answer or refuse it.
    case network
    /// Its directory cannot be used.
    case directory
    /// Another process has what it wants.
    case taken
  }
  /// The kind of failure.
  public let code: Code
  /// What happened, and where.
  public let detail: String
  /// What to do.
  public let advice: String?

  init(_ code: Code, _ detail: String, advice: String? = nil) {
    (self.code, self.detail, self.advice) = (code, detail, advice)
  }
  init(_ error: TCPError) { self.init(error.code == .invalidAddress ? .invalidArgument : .network, "\(error)") }
  /// One line for people.
  public var description: String { detail + (advice.map { "; " + $0 } ?? "") }
}

extension StorageBackendError {
  init(_ error: MachinesError) {
    self.init(
      error.code == .taken ? .locked : .cannotOpen, operation: "open", file: nil, detail: error.detail,
      advice: error.advice ?? "check the addresses of the storage nodes, and the bundle of certificates")
  }
}

extension RPCEndpoint {
  /// Opens the connections of a process of a cluster; blocks while its own name is looked up.
  convenience init(cluster: String, _ security: TCPOptions.Security, listening: String?) throws(MachinesError) {
    var options = TCPOptions(cluster: cluster, security: security)
    let transport: TCPTransport
    do throws(TCPError) {
      if let listening { options.listening = try TCPAddress(listening) }
      transport = try TCPTransport(options)
    } catch { throw MachinesError(error) }
    self.init(transport)
  }
}
