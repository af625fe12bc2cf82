import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A storage node's segments, and what it knows about their volume: the promised epoch, the void ranges and the VDL.
///
/// A change of protocol state, called a *fact* (an epoch, truncation list, configuration or `Retention`), takes effect
/// in memory immediately and is queued for the journal. Every reply and acknowledgement that depends on it waits until
/// the journal is durable up to `barrier`.
///
/// A `Retention` holds the pinned read points, a limit for coalescing, and the LSN ranges that are visible to reads.
struct ProtocolState: Sendable {
  let id: NodeID
  let volume: VolumeID
  let configuration: StorageNodeConfiguration
  /// The segments, ordered by group; a parameter named `i` in the node and its parts is an index into this array.
  var segments: [Segment] = []
  /// The promised volume epoch; requests with a lower one are rejected.
  private(set) var volumeEpoch: VolumeEpoch
  /// The recovery attempt to which the epoch was promised; other attempts with the same epoch are rejected.
  private(set) var opening: OpeningID
  var truncation: TruncationList
  private(set) var retention: Retention
  /// The highest VDL known to the node.
  var knownVDL: LSN
  /// Like `knownVDL`, but excluding values that were only read from flush blocks at startup.
  ///
  /// A flush block can become durable before the journal has the volume epoch of the writer that sent its VDL. After a
  /// crash, such a VDL could be attributed to an older epoch, in which the records below it may be void.
  var settledVDL: LSN = .zero
  /// The highest PGMRPL that the writer of a volume epoch has sent for any group.
  private(set) var volumeReadPoint: (epoch: VolumeEpoch, lsn: LSN) = (.zero, .zero)
  /// The sequence number (see `NodeStore.record`) of the last fact on which acknowledgements and replies depend.
  private(set) var barrier: UInt64 = 0

  /// Restores the state from the journal.
  ///
  /// The SCLs do not yet include the log records that were flushed after the journal's last entry.
  init(
    id: NodeID, volume: VolumeID, configuration: StorageNodeConfiguration, durable: JournalState, report: OpeningReport
  ) {
    self.id = id
    self.volume = volume
    self.configuration = configuration
    let bug = configuration.plantedBug
    volumeEpoch = bug == .forgetEpochOnRestart ? .zero : durable.volumeEpoch
    opening = bug == .forgetEpochOnRestart ? .none : durable.opening
    truncation = bug == .forgetTruncationOnRestart ? TruncationList() : durable.truncation
    retention = durable.retention
    knownVDL = report.knownVDL
    for c in durable.configurations {
      let facts = durable.segments.first { $0.group == c.group } ?? SegmentFacts(group: c.group)
      knownVDL = max(knownVDL, facts.knownVDL)
      settledVDL = max(settledVDL, facts.knownVDL)
      // If the log is corrupt, a lost record may be below the journaled SCL, so the SCL is recomputed from the GC
      // point.
      let base = report.damagedLog.isEmpty ? facts.scl : min(facts.scl, facts.gcPoint)
      var segment = Segment(
        configuration: c, node: id, base: base, gcPoint: facts.gcPoint, pace: TransferPace(configuration))
      segment.isHydrating = facts.flags & SegmentFacts.hydrating != 0
      segment.isPromoted = facts.flags & SegmentFacts.promoted != 0
      segment.canAbandonCopy = facts.flags & SegmentFacts.abandonable != 0
      segment.awaitsLogOfCopy = facts.flags & SegmentFacts.copied != 0
      if c.index(of: id) == nil, facts.flags & SegmentFacts.tail != 0 { segment.kind = .tail }
      segment.restore(facts)
      segments.append(segment)
    }
    segments.sort { $0.group < $1.group }
    lowerVoidVDL()
  }

  /// Returns the index of the group's segment in `segments`, or nil if this node has none.
  func index(of group: ProtectionGroupID) -> Int? {
    var low = 0
    var high = segments.count
    while low < high {
      let middle = (low + high) / 2
      if segments[middle].group < group { low = middle + 1 } else { high = middle }
    }
    return low < segments.count && segments[low].group == group ? low : nil
  }

  // MARK: Epochs and positions

  /// Returns whether the sender has been fenced by the node's promise.
  func isFenced(_ header: MessageHeader) -> Bool {
    header.volumeEpoch < volumeEpoch || header.volumeEpoch == volumeEpoch && header.opening != opening
  }

  /// Promises a volume epoch, which must be higher than the current one.
  ///
  /// The promise takes effect in memory immediately, and replies wait until it is durable (`barrier`).
  ///
  /// A new epoch raises PGMRPL to `settledVDL`. This is safe because the records up to a VDL are on write quorums, so
  /// any later recovery finds at least that VDL, and the next writer and its readers start there. Instances with lower
  /// read points belong to an older epoch and are now rejected.
  ///
  /// Raising PGMRPL prevents a deadlock. An old reader's low read point may have kept the log from being coalesced
  /// until it is full. The recovery needs space in the log for the records that this node lacks, but the next writer
  /// could raise PGMRPL only after that recovery.
  ///
  /// PGMRPL is raised only for segments for which `isCurrent` is true in the previous epoch, because the others may
  /// have void records below the VDL.
  mutating func promise(_ epoch: VolumeEpoch, of opening: OpeningID, _ store: inout NodeStore) {
    for i in segments.indices where isCurrent(volumeEpoch, segments[i]) {
      segments[i].raise(minReadPoint: settledVDL, of: volumeEpoch)
    }
    volumeEpoch = epoch
    self.opening = opening
    journal(.volumeEpoch(epoch, opening), &store)
    for i in segments.indices {
      // The raised PGMRPL is journaled, so that coalescing can also proceed after a restart.
      recordFacts(i, &store)
      segments[i].writer = nil
      segments[i].owesAck = false
      segments[i].catchUps.removeAll()
    }
  }

  /// Switches to the recovery attempt that has won the promised epoch, if this node promised it to another attempt.
  ///
  /// Only an attempt that has promises from a quorum writes the truncation list of an epoch, and promises are never
  /// withdrawn, so the other attempt cannot succeed. If a peer sends this epoch's list, the attempt that its message
  /// names (`opening`) is therefore the winner.
  mutating func follow(
    winner opening: OpeningID, of epoch: VolumeEpoch, by list: TruncationList, _ store: inout NodeStore
  ) {
    guard epoch == volumeEpoch, opening != self.opening, list.epoch == epoch else { return }
    self.opening = opening
    journal(.volumeEpoch(epoch, opening), &store)
  }

  /// Records the sender of a writer's message as the recipient of acknowledgements, and adopts its VDL and PGMRPL.
  ///
  /// The VDL and PGMRPL are ignored unless `isCurrent` is true for that writer's epoch.
  mutating func recordWriter(_ i: Int, _ header: MessageHeader, vdl: LSN, minReadPoint: LSN) {
    if header.volumeEpoch >= segments[i].writerEpoch {
      segments[i].writer = header.sender
      segments[i].writerEpoch = header.volumeEpoch
    }
    if isCurrent(header.volumeEpoch, segments[i]) {
      learn(vdl: vdl)
      segments[i].raise(minReadPoint: minReadPoint, of: header.volumeEpoch)
      if (header.volumeEpoch, minReadPoint) > volumeReadPoint { volumeReadPoint = (header.volumeEpoch, minReadPoint) }
    }
  }

  /// Returns whether the node knows which of the segment's records are void as of a volume epoch.
  ///
  /// Until it does, the VDL and the read points of that epoch must not be applied to these records. Stored pages and
  /// the records of the epoch itself are never void, so a segment without older records needs no truncation list.
  func isCurrent(_ epoch: VolumeEpoch, _ segment: Segment) -> Bool {
    truncation.epoch >= epoch || segment.oldestEpoch >= epoch
  }

  /// Raises the known VDL, unless the new value is void.
  mutating func learn(vdl: LSN) {
    guard !truncation.isVoid(vdl) else { return }
    knownVDL = max(knownVDL, vdl)
    settledVDL = max(settledVDL, vdl)
  }

  /// Lowers a VDL that lies in a truncation range to the LSN just before that range.
  ///
  /// The node may have learned such a VDL from a recovery attempt that was later superseded.
  mutating func lowerVoidVDL() {
    for range in truncation.ranges where range.contains(knownVDL) { knownVDL = range.after }
    for range in truncation.ranges where range.contains(settledVDL) { settledVDL = range.after }
  }

  /// Adopts retention settings if they supersede the current ones.
  mutating func adopt(_ new: Retention, _ store: inout NodeStore) {
    guard new.supersedes(retention) else { return }
    retention = new
    journal(.retention(new), &store)
    for i in segments.indices { segments[i].restartGossip() }
  }

  /// Returns whether a record is visible to reads, which means neither void nor outside `Retention.visible`.
  func isVisibleToReads(_ entry: RecordEntry) -> Bool {
    retention.isVisible(entry.lsn)
      && (!truncation.isVoid(entry.lsn) || configuration.plantedBug == .gossipResurrectsVoid)
  }

  /// Whether `Retention.visible` hides no part of the log, which is a condition for using versions ahead of read
  /// points.
  var showsAllOfHistory: Bool {
    retention.visible.count == 1 && retention.visible[0] == LSNRange(after: .zero, through: .max)
  }

  /// Returns the LSN up to which a segment may coalesce.
  ///
  /// Of a page's versions up to this LSN, only the newest one and those for pinned read points are still needed.
  func coalescePoint(_ i: Int, now: Instant, _ store: borrowing NodeStore) -> LSN {
    let bug = configuration.plantedBug
    let ignoresReaders = bug == .coalesceAboveMinReadPoint || bug == .collectIgnoringReadPoint
    var point = min(knownVDL, segments[i].scl)
    if !ignoresReaders { point = min(point, segments[i].minReadPoint) }
    point = min(point, retention.floor)
    if segments[i].kind == .tail, bug != .tailDropsUnheldRecords {
      let hasLogSpace = store.log.fullness < configuration.limits.tailLogFullness
      point = min(
        point, segments[i].tailDropPoint(node: id, truncationEpoch: truncation.epoch, hasLogSpace: hasLogSpace))
    }
    return min(point, segments[i].heldBaseline(now: now))
  }

  // MARK: Messages

  /// Returns the header for this node's messages about a group.
  func envelope(_ group: ProtectionGroupID) -> MessageHeader {
    MessageHeader(
      volume: volume, sender: .node(id), volumeEpoch: volumeEpoch, group: group,
      membershipEpoch: index(of: group).map { segments[$0].configuration.epoch } ?? .zero, opening: opening)
  }

  func send(_ message: Message, to peer: PeerID, group: ProtectionGroupID, into out: inout [Outgoing]) {
    out.append(Outgoing(to: peer, bytes: message.encoded(envelope(group))))
  }

  func status(of segment: Segment, _ store: borrowing NodeStore, _ damages: DamageList) -> SegmentStatus {
    SegmentStatus(
      scl: segment.scl, gcPoint: segment.gcPoint, knownVDL: knownVDL, minReadPoint: segment.minReadPoint,
      truncationEpoch: truncation.epoch,
      usedBytes: store.log.bytes(of: segment.group) + store.pages.bytes(of: segment.group),
      isDamaged: damages.isDamaged(segment.group))
  }

  // MARK: Journal

  /// Queues a fact for the journal, and delays acknowledgements and replies until it is durable.
  mutating func journal(_ fact: JournalFact, _ store: inout NodeStore) { barrier = store.record(fact) }

  /// Queues a segment's state for the journal without delaying acknowledgements or replies.
  func recordFacts(_ i: Int, _ store: inout NodeStore) { _ = store.record(.segment(facts(of: segments[i], store))) }

  /// Queues a segment's state for the journal, and delays acknowledgements and replies until it is durable.
  mutating func journalFacts(_ i: Int, _ store: inout NodeStore) {
    journal(.segment(facts(of: segments[i], store)), &store)
  }

  func facts(of segment: Segment, _ store: borrowing NodeStore) -> SegmentFacts {
    SegmentFacts(
      group: segment.group, gcPoint: segment.gcPoint, scl: segment.scl, knownVDL: knownVDL,
      minReadPoint: segment.minReadPoint, flags: SegmentFacts.flags(of: segment),
      mark: LSN(UInt64(segment.readPointEpoch.value) << 32 | UInt64(segment.oldestEpoch.value)),
      logEnd: store.log.end)
  }
}

extension Segment {
  /// Restores the PGMRPL, and the two epochs that `facts(of:)` has packed into `mark`.
  ///
  /// Despite its type, `mark` is not an LSN: its high half is `readPointEpoch`, and its low half is `oldestEpoch`.
  fileprivate mutating func restore(_ facts: SegmentFacts) {
    guard facts.mark != .zero else { return }
    oldestEpoch = VolumeEpoch(UInt32(truncatingIfNeeded: facts.mark.value))
    let epoch = VolumeEpoch(UInt32(facts.mark.value >> 32))
    if epoch > .zero { raise(minReadPoint: facts.minReadPoint, of: epoch) }
  }
}

extension SegmentFacts {
  /// The flag for a segment with an unfinished page copy, whose pages are therefore inconsistent.
  static let hydrating: UInt32 = 1
  /// The flag for a tail segment, from which the kind is restored if the configuration no longer lists this node.
  static let tail: UInt32 = 2
  /// The flag for a segment whose SCL advances during its page copy; earlier releases ignore it.
  static let promoted: UInt32 = 4
  /// The flag for `Segment.canAbandonCopy`.
  ///
  /// Migration: the journals of releases up to 0.4.0, which ignore the flag and may have removed pages without clearing
  /// it. The replay of the journal therefore clears it wherever a page may have been removed, and this release repeats
  /// it with each page job and after a compaction.
  static let abandonable: UInt32 = 8
  /// The flag for `Segment.awaitsLogOfCopy`; earlier releases ignore it.
  static let copied: UInt32 = 16

  static func flags(of segment: Segment) -> UInt32 {
    var copy: UInt32 = (segment.isPromoted ? promoted : 0) | (segment.canAbandonCopy ? abandonable : 0)
    if segment.awaitsLogOfCopy { copy |= copied }
    return (segment.isHydrating ? hydrating : 0) | (segment.kind == .tail ? tail : 0) | copy
  }
}
