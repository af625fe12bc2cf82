import BorealisCore
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisTransport
import BorealisVolume
import BorealisSystem
import Synchronization

/// How writers and readers reach the storage nodes of a volume: by messages alone.
///
/// It runs none of them.
public struct VolumeAccess: Sendable {
  /// What all nodes of the volume are set to, as far as a writer has to keep to it.
  public struct NodeLimits: Hashable, Sendable {
    /// Bytes of a page.
    public var pageSize: Int
    /// Bytes of log that a node keeps at most.
    public var logBytes: UInt64
    /// Bytes of records that a node holds in memory at most, until they are flushed.
    public var stagedBytes: Int
    /// Makes limits.
    public init(pageSize: Int, logBytes: UInt64, stagedBytes: Int) {
      (self.pageSize, self.logBytes, self.stagedBytes) = (pageSize, logBytes, stagedBytes)
    }
  }
  /// The volume.
  public let volume: VolumeID
  /// All nodes and their zones, spares included.
  public var topology: [NodePlacement] { changingTopology?() ?? firstTopology }
  private let firstTopology: [NodePlacement]
  /// Gives the nodes of now without waiting, where they can be replaced while the volume is open.
  package var changingTopology: (@Sendable () -> [NodePlacement])?
  /// Whether all nodes of each zone run on one machine.
  package var zonesAreMachines: @Sendable () -> Bool = { false }
  /// Returns the machines between which the writer balances segments, without waiting.
  package var machines: @Sendable () -> [StorageMachine] = { [] }
  /// How messages travel.
  public let transport: any Transport
  /// Where the volume's metadata lives.
  public let metadataStore: any MetadataStore
  /// What the nodes are set to.
  public let limits: NodeLimits
  /// Says why a node is down, for errors; nil where that is not known.
  ///
  /// Never waits.
  public var whyDown: @Sendable (NodeID) -> String? = { _ in nil }
  /// Bytes that are free on the disks of most nodes, each; nil where that is not known.
  package var freeBytes: @Sendable () -> UInt64? = { nil }
  /// The space that the compressed pages of one copy may still need on nodes of this process; never blocks.
  ///
  /// `freeBytes` and the reports of other machines already exclude it, but a direct measurement of a disk does not.
  package var reservedBytes: @Sendable () -> UInt64 = { 0 }
  /// Nanoseconds after which a read fails, where the nodes' store may pause for longer than a disk does; else nil.
  package var readTimeout: UInt64?
  /// Opens the pages that a volume's header says it inherits, and blocks while it does.
  ///
  /// It is nil where no backup can be reached.
  package var openInherited: (@Sendable ([UInt8]) throws(VolumeError) -> any InheritedPages)?
  let peers = PeerNumbers()
  /// The nodes for which a recovery in this process was last seen waiting.
  let recoveryWait = Guarded((nodes: [NodeID](), at: Instant.zero))
  /// The nodes for which a recovery waits; the answer bridges the pause between two attempts.
  package var awaitedNodes: [NodeID]? {
    let (nodes, at) = recoveryWait.withLock { $0 }
    return nodes.isEmpty || SystemClock.now > at.advanced(byMilliseconds: 10_000) ? nil : nodes
  }

  /// A number that nobody else has on the transport, for somebody who asks the nodes.
  package func newPeer() -> PeerID { peers.next() }

  /// Describes the way to a volume's nodes.
  ///
  /// Everybody who uses one transport has to use copies of one value.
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

/// Gives out the numbers by which writers and readers are known on one transport.
final class PeerNumbers: Sendable {
  private let readers = Atomic<UInt32>(1 << 30)
  /// Tells the readers of this process from those of others, in the bits above their numbers.
  private let process = UInt64.random(in: 1..<1 << 30) << 32
  private let usedEpoch = Atomic<UInt32>(0)

  /// An epoch above every one at which somebody here has begun to open the volume.
  ///
  /// A writer's number is its epoch: metadata that was put back meanwhile must not give a living writer's to another.
  var unusedEpoch: VolumeEpoch { VolumeEpoch(usedEpoch.load(ordering: .relaxed)).next }
  func used(_ epoch: VolumeEpoch) { usedEpoch.max(epoch.value, ordering: .relaxed) }
  /// A number that nobody else has, for somebody who does not write.
  func next() -> PeerID {
    PeerID(rawValue: PeerID.instance(readers.wrappingAdd(1, ordering: .relaxed).newValue).value | process)
  }
}
