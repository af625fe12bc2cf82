import Borealis
import BorealisTCP

/// The transport of an `RPCEndpoint`: TCP, or a simulated network between the Regions of one process.
protocol RPCChannel: Transport {
  /// The listening address, or nil if the channel does not listen.
  var address: TCPAddress? { get }
  /// Connects to an address, and reconnects whenever the connection is lost.
  func dial(_ other: TCPAddress)
  /// Stops maintaining the connection to an address.
  func hangUp(_ other: TCPAddress)
  /// Returns why there is no connection to an address that was passed to `dial`.
  func connectionError(with address: TCPAddress) -> TCPError?
  /// Returns the peers of the process at an address, or of all connected processes if the address is nil.
  func peers(at address: TCPAddress?) -> [PeerID]
  /// Sends a message, and returns false if it will certainly not arrive.
  ///
  /// `isBulk` selects a second connection, on which large messages do not delay small ones. The messages of one
  /// connection stay in order. A message to an application is sent only if `mayReachApplications` is true.
  @discardableResult
  func send(_ bytes: [UInt8], to peer: PeerID, isBulk: Bool, mayReachApplications: Bool) -> Bool
  /// Starts accepting connections from applications, whose messages must pass `filter`; until then, they are refused.
  func acceptApplications(through filter: @escaping ApplicationFilter)
  /// Whether this process has an application's bundle.
  var isApplication: Bool { get }
  /// The time at which this process's bundle expires, in seconds since 1970; nil without TLS.
  var bundleExpiry: Int64? { get }
  /// Sets the name of the cluster to which this process belongs.
  func adopt(cluster: String)
  /// The active format level.
  var formatLevel: Int { get }
  /// Raises the active format level; a lower level is ignored.
  func raiseFormatLevel(to level: Int)
  /// The process to which each remote peer belongs.
  var remoteProcesses: [PeerID: RemoteProcess] { get }
  /// Makes the thread that receives log records also write them to disk, which saves a thread switch.
  ///
  /// `nodes` is the transport of this process's storage nodes.
  func flush(through nodes: any Transport)
  /// Closes all connections.
  func stop()
}

extension TCPTransport: RPCChannel {
  func connectionError(with address: TCPAddress) -> TCPError? { trouble(with: address) }
}
