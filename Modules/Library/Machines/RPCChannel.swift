import Borealis
import BorealisTCP

/// What carries a desk's messages: TCP, or the lines between Regions of one process.
protocol RPCChannel: Transport {
  /// Where it listens; nil where it does not.
  var address: TCPAddress? { get }
  /// Keeps a connection to an address from now on.
  func dial(_ other: TCPAddress)
  /// Stops keeping a connection to an address.
  func hangUp(_ other: TCPAddress)
  /// Why there is no connection to an address that it dials.
  func trouble(with address: TCPAddress) -> TCPError?
  /// The peers of all processes that it is connected to, or of the one at an address.
  func peers(at address: TCPAddress?) -> [PeerID]
  /// Sends in order with the other messages of its lane; false where it is certain not to arrive.
  @discardableResult
  func send(_ bytes: [UInt8], to peer: PeerID, isBulk: Bool, mayReachApplications: Bool) -> Bool
  /// Accepts the connections of applications from now on, which are refused by default.
  func acceptApplications(through filter: @escaping ApplicationFilter)
  /// Whether this process has an application's bundle.
  var isApplication: Bool { get }
  /// The time at which this process's bundle expires, in seconds since 1970; nil without TLS.
  var bundleExpiry: Int64? { get }
  /// Belongs to a cluster from now on.
  func adopt(cluster: String)
  /// The active format level.
  var formatLevel: Int { get }
  /// Raises the active format level; a lower level is ignored.
  func raiseFormatLevel(to level: Int)
  /// The process behind each peer of another process.
  var remoteProcesses: [PeerID: RemoteProcess] { get }
  /// Has the thread that receives records flush them.
  func flush(through nodes: any Transport)
  /// Ends all connections.
  func stop()
}

extension TCPTransport: RPCChannel {}
