import BorealisCore
import BorealisWire

/// The in-memory protocol state of this node's copy of one protection group.
struct Segment: Sendable {
  /// The last status that another member of the group has reported.
  struct Peer: Sendable, Equatable {
    var node: NodeID
    var scl: LSN = .zero
    var gcPoint: LSN = .zero
    var truncationEpoch: VolumeEpoch = .zero
    /// Whether the peer has reported the same SCL, epochs and configuration since this segment last changed.
    var agrees = false
    var usedBytes: UInt64 = 0
    var isDamaged: Bool = false
  }
  /// A request for records that has not been answered in full.
  struct Pull: Sendable, Equatable {
    var source: NodeID
    /// The SCL at the time of the request.
    var after: LSN
    var through: LSN
    var deadline: Instant
    var isAnswered = false
  }
  /// A copy of pages from a peer, which is needed when the missing records are below the peer's GC point.
  struct Hydration: Sendable, Equatable {
    var source: NodeID
    /// The LSN up to which the source's pages include all records, or `.zero` until the first reply.
    var baseline = LSN.zero
    /// The last page that has been installed, or nil at the start of the copy.
    var cursor: PageID?
    /// When the request is repeated; nil if no request is outstanding.
    var deadline: Instant?
    /// The number of consecutive unanswered retries; after too many, another source is tried.
    var attempts = 0
    /// A peer that was recently reachable, to be tried if the source does not reply.
    var alternative: NodeID?
    /// Whether the source has refused because it is serving other copies.
    var isSourceBusy = false
    /// Whether a source has failed and no other has answered yet.
    ///
    /// Such a page copy does not count toward the node's limit on concurrent copies, `StorageNodeLimits.copiesMax`.
    var lacksSource = false
    /// The LSN up to which the segment has coalesced its own log in preparation for the copy.
    ///
    /// Only differing pages are transferred, so coalescing first saves traffic. The value is nil if that preparation
    /// was skipped or has finished.
    var coalescedThrough: LSN?
    /// The number of pages in the last reply, including those that the source reported as unchanged.
    var lastPageCount = 0
    /// The total size of the pages in the replies so far, from which the remaining work is estimated.
    var coveredBytes: UInt64 = 0
    /// The pages that the source lacks, whose removal waits for the last reply to preserve `canAbandonCopy`.
    var deferredDrops: [PageID] = []
  }
  /// A lease that keeps the log above `baseline` until the deadline, for a peer that is copying pages.
  struct Hold: Sendable, Equatable {
    var peer: PeerID
    var baseline: LSN
    var deadline: Instant
    /// Whether the peer has yet to request the last pages.
    var isCopying = false
  }
  /// A request that is answered when the SCL reaches `target`.
  struct CatchUp: Sendable, Equatable {
    var target: LSN
    var source: NodeID
    var request: MessageHeader
  }

  let group: ProtectionGroupID
  var configuration: GroupConfiguration
  var kind: SegmentKind
  /// The SCL and the durable records above it.
  var chain: SegmentChain
  /// Like `chain`, but including the records that await a flush; it is used to detect retransmissions.
  var staged: SegmentChain
  /// The highest SCL that was acknowledged to a writer, which the invariant checks compare with the current SCL.
  ///
  /// It is lowered along with the SCL when `chain` is deliberately reset.
  var acked = LSN.zero
  /// Whether `chain` has yet to be rebuilt from the log's index, which may first have to be read.
  var needsRebuild = false
  /// The lowest volume epoch of any record that the log may hold, or `.max` if it holds none.
  var oldestEpoch = VolumeEpoch(.max)
  /// The time of the last change of the SCL; `advancedTo` is the resulting value.
  var advancedAt = Instant.zero
  var advancedTo = LSN.max
  /// All records at or below this LSN have been coalesced (full segment) or discarded (tail segment).
  var gcPoint: LSN
  /// The highest known PGMRPL, which a new volume epoch does not reset; see `ProtocolState.promise`.
  var minReadPoint: LSN = .zero
  /// The volume epoch of `minReadPoint`; coalescing up to it requires knowing all void records as of this epoch.
  var readPointEpoch: VolumeEpoch = .zero
  /// Whether a page copy has begun but not finished, so that the stored pages are inconsistent.
  ///
  /// Until it finishes, the segment serves no reads, and its SCL advances only if `isPromoted` is set.
  var isHydrating = false
  /// Whether the unfinished page copy is that of a tail segment that has been promoted to a full one.
  ///
  /// Its log has no gap, and every write quorum may depend on it, so it keeps acknowledging records during the copy.
  var isPromoted = false
  /// Whether the unfinished page copy can be abandoned in favor of a peer's log.
  ///
  /// That requires that the segment had all pages as of its GC point, and that the copy has removed none. The copied
  /// pages are then merely newer than the others, as if they had been coalesced further.
  var canAbandonCopy = false
  /// Whether the SCL has not reached PGMRPL since the last page copy, which only a salvage needs to know.
  ///
  /// The source may have removed pages whose discard records this segment has yet to receive.
  var awaitsLogOfCopy: Bool = false
  /// When a page copy was given up in favor of a tail member's log, or when that log last advanced the SCL.
  var prefersLogSince: Instant?
  var hydration: Hydration?
  var pull: Pull?
  var pace: TransferPace
  /// The SCL at which the segment began to catch up through the log, and the bytes that it has received since.
  var pulled: (from: LSN, bytes: UInt64)?
  /// When the node first received a configuration that removes all members of its zone.
  ///
  /// The node ignores that configuration and keeps the segment for up to `lostZoneRetention`. If the zone is added
  /// again in that time, the segment need not copy all of the group's data.
  var leftOutAt: Instant?
  /// What the segment knows about its successors, if it has been removed from its group and still keeps its pages.
  var successors: Successors = Successors()
  /// The nodes outside the group that have reported a segment while this one was damaged.
  var formerMembers: [Peer] = []
  var holds: [Hold] = []
  /// The highest GC point of any peer that has requested a page copy.
  ///
  /// This segment must coalesce that far, because its own GC point becomes the baseline of the copy. With a lower
  /// baseline, the peer would need records that it has already discarded.
  var wantedGCPoint = LSN.zero
  var catchUps: [CatchUp] = []
  /// The most recent writer, to which acknowledgements are sent.
  var writer: PeerID?
  var writerEpoch: VolumeEpoch = .zero
  /// Whether an acknowledgement must be sent as soon as the journal is durable.
  var owesAck = false
  /// The status of each member, in the order of the configuration.
  var peers: [Peer] = []
  /// The index of the peer that receives the next gossip message.
  var gossipCursor = 0
  var schedule = GossipSchedule()

  init(configuration: GroupConfiguration, node: NodeID, base: LSN, gcPoint: LSN, pace: TransferPace) {
    self.pace = pace
    group = configuration.group
    self.configuration = configuration
    kind = .full
    chain = SegmentChain(base: base)
    staged = chain
    self.gcPoint = gcPoint
    adopt(configuration, node: node)
  }

  var scl: LSN { chain.scl }
  /// Whether new records extend `chain`.
  var extendsChain: Bool { !isHydrating || isPromoted }
  /// Whether a tail member may still have all records above the SCL.
  var mayCatchUpFromTail: Bool { zip(peers, configuration.members).contains { $1.kind == .tail && $0.gcPoint <= scl } }

  /// Whether only two zones are left of a group with a full and a tail segment in each of three.
  private var hasGivenUpZone: Bool {
    let members = configuration.members
    return members.count == 4 && members.allSatisfy { member in members.count { $0.zone == member.zone } == 2 }
  }

  /// Replaces the configuration, and keeps the known status of the members that remain.
  mutating func adopt(_ new: GroupConfiguration, node: NodeID) {
    // A member whose kind changes loses its status, because the SCL of a tail segment does not imply that it has pages.
    let old = zip(peers, configuration.members).filter { peer, member in
      new.index(of: peer.node).map { new.members[$0].kind } == member.kind
    }.map(\.0)
    configuration = new
    leftOutAt = nil
    successors = Successors()
    formerMembers = []
    peers = new.members.map { member in
      old.first { $0.node == member.node } ?? Peer(node: member.node)
    }
    if let index = new.index(of: node) { kind = new.members[index].kind }
    if gossipCursor >= peers.count { gossipCursor = 0 }
    restartGossip()
  }

  /// Returns whether the node is a new member that a transition is adding.
  ///
  /// The result is false during a handover, which a `hydrationTarget` of `.max` marks, because `pending` is then the
  /// old rule.
  func isJoining(_ node: NodeID) -> Bool {
    guard let pending = configuration.pending, configuration.hydrationTarget < .max,
      let index = configuration.index(of: node)
    else { return false }
    func names(_ rule: QuorumRule) -> Bool {
      rule.write.joined().contains { $0.members.contains(MemberSet(member: index)) }
    }
    return names(pending) && !names(configuration.rule)
  }

  /// Raises the PGMRPL to a value that belongs to the given volume epoch.
  mutating func raise(minReadPoint point: LSN, of epoch: VolumeEpoch) {
    guard point > minReadPoint else { return }
    minReadPoint = point
    readPointEpoch = max(readPointEpoch, epoch)
  }

  /// Records the status that a peer has reported.
  mutating func recordStatus(from node: NodeID, _ status: SegmentStatus) {
    for i in peers.indices where peers[i].node == node {
      peers[i].scl = status.scl
      peers[i].gcPoint = status.gcPoint
      peers[i].usedBytes = status.usedBytes
      peers[i].isDamaged = status.isDamaged
      peers[i].truncationEpoch = status.truncationEpoch
    }
  }

  /// Returns the lowest baseline that a peer is copying, or `.max` if there is none.
  func heldBaseline(now: Instant) -> LSN {
    var lowest = LSN.max
    for hold in holds where hold.deadline > now { lowest = min(lowest, hold.baseline) }
    return lowest
  }

  /// Returns the LSN up to which enough full members have every record, so that a tail segment may discard its copies.
  ///
  /// While the log has free space, all full members must have the records, because an AZ+1 failure can destroy two of
  /// those members. When space is low, two suffice (or all, if there are fewer), so that one absent member cannot cause
  /// the log to fill and stop commits. It is enough that the records are in those members' logs. Waiting until they are
  /// coalesced could take a long time on a node with few appends.
  ///
  /// A group that has given up a zone treats the full segment in that zone like an absent member.
  func tailDropPoint(node: NodeID, truncationEpoch: VolumeEpoch, hasLogSpace: Bool) -> LSN {
    if hasLogSpace, hasGivenUpZone { return .zero }
    var points: [LSN] = []
    let isPromoting = configuration.isPromoting
    for i in peers.indices where configuration.members[i].kind == .full && peers[i].node != node {
      // A peer with another truncation list may count void records in its SCL, so only its GC point is relied on.
      // The same applies during a promotion, when the SCL of one full member advances although it has no pages yet.
      points.append(peers[i].truncationEpoch == truncationEpoch && !isPromoting ? peers[i].scl : peers[i].gcPoint)
    }
    guard !points.isEmpty else { return .zero }
    points.sort(by: >)
    return points[hasLogSpace ? points.count - 1 : min(1, points.count - 1)]
  }
}
