public import BorealisCore
public import BorealisWire

/// The driver's identifier for a caller that waits for an LSN to become durable.
@usableFromInline package typealias WaiterID = UInt64
/// The driver's identifier for a page read, which must be unique among the reads in progress.
@usableFromInline package typealias ReadID = UInt64

/// A page as of some read point.
public struct PageImage: Hashable, Sendable {
  /// The LSN of the last record applied, or `.zero` if the page was never written.
  public var lsn: LSN
  /// The contents of the whole page.
  public var bytes: [UInt8]
  /// Creates an image of a page as of `lsn`.
  public init(lsn: LSN, bytes: [UInt8]) {
    self.lsn = lsn
    self.bytes = bytes
  }
}

/// The result of a page read.
@usableFromInline package struct CompletedRead: Sendable {
  /// The ID with which the read was started.
  package var id: ReadID
  /// The page or the error.
  package var result: Result<PageImage, VolumeError>
  /// Creates the result of the read `id`.
  @usableFromInline package init(id: ReadID, result: Result<PageImage, VolumeError>) {
    self.id = id
    self.result = result
  }
}

/// A notification for operators or the control plane; ignoring it does not affect correctness.
public enum VolumeEvent: Sendable, Hashable {
  /// A node refused this instance because of a higher volume epoch.
  case fenced(by: VolumeEpoch)
  /// The volume has grown by this group, which may be written to from now on.
  case grown(ProtectionGroupID)
  /// A new group is needed, but the replication policy cannot place it or its members do not respond.
  case growthStalled(ProtectionGroupID, reason: String)
  /// A new configuration of a group has been decided.
  case configured(GroupConfiguration)
  /// A reader attached.
  case readerAttached(PeerID)
  /// A reader has not reported in time or has fallen too far behind, so storage no longer keeps page versions for it.
  case readerExpired(PeerID)
  /// The read points below this LSN expired because the log written after them exceeds the limit `readPointBytesMax`.
  case readPointsExpired(below: LSN)
  /// This reader has attached to its writer, and shows the volume at `vdl` with an empty cache.
  case attached(vdl: LSN)
  /// This reader lost its stream and is attaching again.
  case lostStream(reason: String)
  /// Repair has started or reverted a membership change.
  case repair(RepairPlanner.Action)
  /// A membership change that repair planned is not possible now and will be retried.
  case repairRefused(RepairPlanner.Action, reason: String)
  /// A node's disk is full or has failed; this is reported once per incident.
  case nodeTrouble(NodeID, RejectReason)
  /// A disk that was full or had failed accepts records again.
  case nodeTroubleEnded(NodeID)
}

/// The output of one step of the writer's or reader's state machine, on which the driver must act.
///
/// A driver that reuses the value must clear it before each step.
@usableFromInline package struct VolumeEffects: Sendable {
  /// Messages to send, in order.
  package var sends: [Outgoing] = []
  /// Waiters whose LSN is durable now.
  package var durable: [WaiterID] = []
  /// The waiters that have failed because the instance is fenced; whether their LSNs are durable is unknown.
  package var failedWaiters: [WaiterID] = []
  /// The page reads that have completed.
  package var reads: [CompletedRead] = []
  /// The writer's VDL or the reader's applied VDL, if it advanced in this step.
  package var vdl: LSN?
  /// Whether a commit that was refused with `.wouldBlock` may be tried again.
  package var hasSpace = false
  /// Whether the instance has learned in this step that it is fenced.
  package var isFenced = false
  /// The time at which the state machine needs a `tick`, if the next regular one would be too late.
  package var timer: Instant?
  /// The events to report.
  package var events: [VolumeEvent] = []
  /// The further events to report.
  package var notices: [VolumeNotice] = []

  /// Creates an empty set of effects.
  @usableFromInline package init() {}
  /// Clears everything, keeping capacity.
  @usableFromInline package mutating func removeAll() {
    sends.removeAll(keepingCapacity: true)
    durable.removeAll(keepingCapacity: true)
    failedWaiters.removeAll(keepingCapacity: true)
    reads.removeAll(keepingCapacity: true)
    vdl = nil
    hasSpace = false
    isFenced = false
    timer = nil
    events.removeAll(keepingCapacity: true)
    notices.removeAll(keepingCapacity: true)
  }
  /// Whether there are no effects.
  @usableFromInline package var isEmpty: Bool {
    sends.isEmpty && durable.isEmpty && failedWaiters.isEmpty && reads.isEmpty && vdl == nil && !hasSpace
      && !isFenced && timer == nil && events.isEmpty && notices.isEmpty
  }
}
