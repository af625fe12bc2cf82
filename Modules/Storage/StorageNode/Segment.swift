import BorealisCore
import BorealisWire

/// One copy of a protection group at this node: what the node knows of it besides its durable bytes.
struct Segment: Sendable {
  /// What a peer last said of itself.
  struct Peer: Sendable, Equatable {
    var node: NodeID
    var scl: LSN = .zero
    var gcPoint: LSN = .zero
    var truncationEpoch: VolumeEpoch = .zero
    /// Whether its last gossip since this segment changed showed the same SCL, epochs and configuration.
    var agrees = false
    var usedBytes: UInt64 = 0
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
  /// A copy of pages from a peer, because the log below its gcPoint is gone.
  struct Hydration: Sendable, Equatable {
    var source: NodeID
    /// `.zero` until the first answer.
    var baseline = LSN.zero
    /// The last page that is installed here; nil to begin.
    var cursor: PageID?
    /// When the request is repeated; nil if no request is outstanding.
    var deadline: Instant?
    /// Repeats without an answer: too many, and another source is tried.
    var attempts = 0
    /// A peer that has been heard from lately, to be tried if the source stays silent.
    var alternative: NodeID?
    /// Whether the source has refused because it is serving other copies.
    var isSourceBusy = false
    /// Whether a source has failed and no other has answered yet; such a copy does not keep others from starting.
    var lacksSource = false
    /// How far the segment's own log has been applied to its pages; nil when that step is over.
    var coalescedThrough: LSN?
    /// The number of pages in the last reply, with or without an image.
    var lastPageCount = 0
    /// The size of the pages up to the cursor.
    var coveredBytes: UInt64 = 0
  }
  /// A promise to a peer that copies a baseline: the log above it stays until the deadline.
  struct Hold: Sendable, Equatable {
    var peer: PeerID
    var baseline: LSN
    var deadline: Instant
    /// Whether the peer has yet to request the last pages.
    var isCopying = false
  }
  /// Somebody waits for SCL to reach a target.
  struct CatchUp: Sendable, Equatable {
    var target: LSN
    var source: NodeID
    var request: MessageHeader
  }

  let group: ProtectionGroupID
  var configuration: GroupConfiguration
  var kind: SegmentKind
  /// SCL and what lies above it.
  var chain: SegmentChain
  /// The same with what is on its way to the log: tells repeats from news.
  var staged: SegmentChain
  /// Highest SCL that was acked; clipped with SCL.
  var acked = LSN.zero
  /// Whether the chain must be followed anew over the index, which could not be read.
  var needsRebuild = false
  /// The lowest volume epoch of any record that the log may hold; `.max` where it holds none.
  var oldestEpoch = VolumeEpoch(.max)
  /// When SCL moved last, and where to.
  var advancedAt = Instant.zero
  var advancedTo = LSN.max
  /// Everything at or below is in pages (full) or given up (tail).
  var gcPoint: LSN
  /// Highest PGMRPL heard of; it never falls, not with a new volume epoch either: see `StorageNode.raise(to:)`.
  var minReadPoint: LSN = .zero
  /// The volume epoch that `minReadPoint` is of: whoever knows what is void as of that epoch may fold up to it.
  var readPointEpoch: VolumeEpoch = .zero
  /// Whether pages here are a mixture of two states because a baseline copy was begun and not ended.
  ///
  /// No read is served and SCL stands still until it has ended.
  var isHydrating = false
  var hydration: Hydration?
  var pull: Pull?
  var pace: TransferPace
  /// The SCL at which the segment began to catch up through the log, and the bytes that it has received since.
  var pulled: (from: LSN, bytes: UInt64)?
  /// When the node first ignored a configuration that continues without its zone.
  var leftOutAt: Instant?
  var holds: [Hold] = []
  /// The gcPoint of a peer that has asked for pages, which it can use only if their baseline is at least that high.
  var wantedGCPoint = LSN.zero
  var catchUps: [CatchUp] = []
  /// The writer that appended last, and its epoch: who hears of advances of SCL.
  var writer: PeerID?
  var writerEpoch: VolumeEpoch = .zero
  /// Whether the writer is to be told SCL as soon as the journal allows.
  var owesAck = false
  /// One for each member of the configuration, by index.
  var peers: [Peer] = []
  /// Whom to gossip with next.
  var gossipCursor = 0
  var schedule = GossipSchedule()

  init(configuration: GroupConfiguration, node: NodeID, base: LSN, gcPoint: LSN, requestTimeout: UInt64) {
    pace = TransferPace(requestTimeout: requestTimeout)
    group = configuration.group
    self.configuration = configuration
    kind = .full
    chain = SegmentChain(base: base)
    staged = chain
    self.gcPoint = gcPoint
    adopt(configuration, node: node)
  }

  /// Segment complete LSN.
  var scl: LSN { chain.scl }

  /// Replaces the configuration; what was heard of members that stay is kept.
  mutating func adopt(_ new: GroupConfiguration, node: NodeID) {
    // What a tail member has said does not hold for the full member that it becomes.
    let old = zip(peers, configuration.members).filter { peer, member in
      new.index(of: peer.node).map { new.members[$0].kind } == member.kind
    }.map(\.0)
    configuration = new
    leftOutAt = nil
    peers = new.members.map { member in
      old.first { $0.node == member.node } ?? Peer(node: member.node)
    }
    if let index = new.index(of: node) { kind = new.members[index].kind }
    if gossipCursor >= peers.count { gossipCursor = 0 }
    restartGossip()
  }

  /// Whether only the rule to come names the node, in a transition that waits for its new members.
  func isComing(_ node: NodeID) -> Bool {
    guard let pending = configuration.pending, configuration.hydrationTarget < .max,
      let index = configuration.index(of: node)
    else { return false }
    func names(_ rule: QuorumRule) -> Bool {
      rule.write.joined().contains { $0.members.contains(MemberSet(member: index)) }
    }
    return names(pending) && !names(configuration.rule)
  }

  /// Remembers a PGMRPL of a volume epoch.
  mutating func raise(minReadPoint point: LSN, of epoch: VolumeEpoch) {
    guard point > minReadPoint else { return }
    minReadPoint = point
    readPointEpoch = max(readPointEpoch, epoch)
  }

  /// Remembers what a peer says of itself.
  mutating func heard(from node: NodeID, _ status: SegmentStatus) {
    for i in peers.indices where peers[i].node == node {
      peers[i].scl = status.scl
      peers[i].gcPoint = status.gcPoint
      peers[i].usedBytes = status.usedBytes
      peers[i].truncationEpoch = status.truncationEpoch
    }
  }

  /// Lowest baseline that a peer is copying; `.max` where none is.
  func heldBaseline(now: Instant) -> LSN {
    var lowest = LSN.max
    for hold in holds where hold.deadline > now { lowest = min(lowest, hold.baseline) }
    return lowest
  }

  /// The highest LSN at or below which enough full members have every record, so that a tail segment may drop them.
  ///
  /// While the log has room, that is every full member, because the loss of a zone and one more copy can take two of
  /// them. Otherwise two suffice (all, where there are fewer), so that one absent member does not stop commits. It does
  /// not matter whether they have coalesced the records, which a node with few appends may not do for a long time.
  func tailDropPoint(node: NodeID, truncationEpoch: VolumeEpoch, hasRoom: Bool) -> LSN {
    var points: [LSN] = []
    for i in peers.indices where configuration.members[i].kind == .full && peers[i].node != node {
      // Under another truncation list, an SCL may be that of a void record.
      points.append(peers[i].truncationEpoch == truncationEpoch ? peers[i].scl : peers[i].gcPoint)
    }
    guard !points.isEmpty else { return .zero }
    points.sort(by: >)
    return points[hasRoom ? points.count - 1 : min(1, points.count - 1)]
  }
}
