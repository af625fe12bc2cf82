import BorealisCore
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisTransport
import BorealisVolume
import BorealisSystem
import Synchronization

/// The transport, topology and metadata store through which writers and readers reach a volume.
///
/// It communicates with storage nodes only by messages, and does not run any of them.
public struct VolumeAccess: Sendable {
  /// The settings that all storage nodes of the volume share and that the writer must respect.
  public struct NodeLimits: Hashable, Sendable {
    /// The page size, in bytes.
    public var pageSize: Int
    /// The maximum size of a node's log, in bytes.
    public var logBytes: UInt64
    /// The maximum size of the unflushed records that a node buffers in memory, in bytes.
    public var stagedBytes: Int
    /// Creates limits, which must match the configuration of the nodes.
    public init(pageSize: Int, logBytes: UInt64, stagedBytes: Int) {
      (self.pageSize, self.logBytes, self.stagedBytes) = (pageSize, logBytes, stagedBytes)
    }
  }
  /// The volume.
  public let volume: VolumeID
  /// All nodes and their zones, spares included.
  public var topology: [NodePlacement] { changingTopology?() ?? firstTopology }
  private let firstTopology: [NodePlacement]
  /// Returns the current nodes without blocking; it is set if nodes can be replaced while the volume is open.
  package var changingTopology: (@Sendable () -> [NodePlacement])?
  /// Whether the nodes run in other processes, so that the zones cannot share a flush.
  package var hasRemoteNodes = false
  /// Whether all nodes of each zone run on one machine.
  package var zonesAreMachines: @Sendable () -> Bool = { false }
  /// Returns the machines between which the writer balances segments, without waiting.
  package var machines: @Sendable () -> [StorageMachine] = { [] }
  /// Receives the warnings of the writers and readers on one of their threads, and must not block.
  package var onNotice: (@Sendable (VolumeNotice) -> Void)?
  /// The transport for messages between the writer, the readers and the nodes.
  public let transport: any Transport
  /// The store that holds the volume's metadata.
  public let metadataStore: any MetadataStore
  /// The settings of the storage nodes.
  public let limits: NodeLimits
  /// Returns a text for error messages that says why a node is down, or nil if the reason is unknown.
  ///
  /// It must not block.
  public var whyDown: @Sendable (NodeID) -> String? = { _ in nil }
  /// Returns the nodes that the storage nodes or machines have recorded as lost, without blocking.
  package var lostNodes: @Sendable () -> [NodeID] = { [] }
  /// Returns the free disk space in bytes that a majority of the nodes each have, or nil if it is unknown.
  package var freeBytes: @Sendable () -> UInt64? = { nil }
  /// Returns the disk space that a node reserves for its compressed pages, without blocking.
  ///
  /// The result is the largest reserve among the nodes in this process. The reserve is needed because a compressed page
  /// may take its full size again when it is changed. `freeBytes` has already subtracted the reserve, but a caller that
  /// measures a disk's free space itself must subtract it.
  package var reservedBytes: @Sendable () -> UInt64 = { 0 }
  /// The read timeout in nanoseconds for a storage backend that can stall longer than a disk, or nil for the default.
  package var readTimeout: UInt64?
  /// Opens the backup from which a volume inherits pages, given its encoded origin, and blocks until it is open.
  ///
  /// It is nil if this process has no access to backups.
  package var openInherited: (@Sendable ([UInt8]) throws(VolumeError) -> any InheritedPages)?
  /// Sends the storage nodes a damaged page from the backup while no archiver runs, and returns whether it did; blocks.
  package var restorePage: (@Sendable (PageID, Volume) -> Bool)?
  /// Returns whether a creation or recovery should stop waiting for the nodes, which is as safe as a timeout.
  package var isOpeningCancelled: @Sendable () -> Bool = { false }
  let peers = PeerNumbers()
  /// The nodes for which a recovery in this process was last seen waiting.
  let recoveryWait = Guarded((nodes: [NodeID](), at: Instant.zero))
  /// The nodes for which a recovery was waiting within the last 10 s, or nil if there are none.
  ///
  /// The 10 s cover the pause between two attempts at recovery.
  package var awaitedNodes: [NodeID]? {
    let (nodes, at) = recoveryWait.withLock { $0 }
    return nodes.isEmpty || SystemClock.now > at.advanced(byMilliseconds: 10_000) ? nil : nodes
  }

  /// Returns a new address (peer ID) on the transport, for a client of the storage nodes.
  package func newPeer() -> PeerID { peers.next() }

  /// Creates the access to a volume's storage nodes.
  ///
  /// All users of one transport must use copies of the same `VolumeAccess` value, because it allocates their peer IDs.
  public init(
    volume: VolumeID, topology: [NodePlacement], transport: any Transport, metadataStore: any MetadataStore,
    limits: NodeLimits
  ) {
    self.volume = volume
    firstTopology = topology
    self.transport = transport
    self.metadataStore = metadataStore
    self.limits = limits
  }
}

/// Allocates the peer IDs of the writers and readers on one transport.
final class PeerNumbers: Sendable {
  private let readers = Atomic<UInt32>(1 << 30)
  /// Random high bits that distinguish the readers of this process from those of other processes.
  private let process = UInt64.random(in: 1..<1 << 30) << 32
  private let usedEpoch = Atomic<UInt32>(0)

  /// An epoch above every epoch at which this process has tried to open the volume.
  ///
  /// A writer's peer ID is its epoch. A metadata store that was restored from an old copy can issue an epoch again, so
  /// without this lower bound a new writer could get the peer ID of a running one.
  var unusedEpoch: VolumeEpoch { VolumeEpoch(usedEpoch.load(ordering: .relaxed)).next }
  func used(_ epoch: VolumeEpoch) { usedEpoch.max(epoch.value, ordering: .relaxed) }
  /// Returns a unique peer ID for a client other than the writer.
  func next() -> PeerID {
    PeerID(rawValue: PeerID.instance(readers.wrappingAdd(1, ordering: .relaxed).newValue).value | process)
  }
}
