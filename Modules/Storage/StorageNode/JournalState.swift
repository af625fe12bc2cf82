import BorealisCore
import BorealisWire

/// The durable end of a node's log, as a chunk and a number of flush blocks in it.
package struct LogEnd: Hashable, Comparable, Sendable {
  /// The sequence number of the chunk, or 0 if the end is unknown.
  package var chunk: UInt64
  /// The number of durable flush blocks in that chunk.
  package var blocks: UInt32
  package init(chunk: UInt64 = 0, blocks: UInt32 = 0) {
    self.chunk = chunk
    self.blocks = blocks
  }
  package static func < (a: LogEnd, b: LogEnd) -> Bool { (a.chunk, a.blocks) < (b.chunk, b.blocks) }
}

/// The state of a segment that must survive a restart, in addition to its records and pages.
package struct SegmentFacts: Hashable, Sendable {
  package var group: ProtectionGroupID
  /// Records at or below this LSN may have been removed from the log.
  package var gcPoint: LSN
  /// An SCL that the segment has reached; at startup, the node raises it past the later records that follow without a
  /// gap.
  package var scl: LSN
  /// The highest VDL known to the node.
  package var knownVDL: LSN
  /// The highest PGMRPL known to the segment.
  package var minReadPoint: LSN
  /// A combination of bits such as `SegmentFacts.hydrating` and `SegmentFacts.tail`.
  package var flags: UInt32
  /// Two volume epochs that are packed into 64 bits; despite its type, the value is not an LSN.
  ///
  /// The high half is the epoch in which `minReadPoint` was set. The low half is the lowest epoch of any record that
  /// the log may hold for the segment.
  package var mark: LSN
  /// The durable end of the log when this state was recorded.
  ///
  /// If a flush block before this position is missing at startup, it was lost, and is not merely a torn last write.
  package var logEnd: LogEnd
  package init(
    group: ProtectionGroupID, gcPoint: LSN = .zero, scl: LSN = .zero, knownVDL: LSN = .zero, minReadPoint: LSN = .zero,
    flags: UInt32 = 0, mark: LSN = .zero, logEnd: LogEnd = LogEnd()
  ) {
    self.group = group
    self.gcPoint = gcPoint
    self.scl = scl
    self.knownVDL = knownVDL
    self.minReadPoint = minReadPoint
    self.flags = flags
    self.mark = mark
    self.logEnd = logEnd
  }
}

/// A fact, which is a small piece of protocol state that the node makes durable in its journal.
package enum JournalFact: Hashable, Sendable {
  /// The promised volume epoch, and the ID of the recovery attempt to which it was promised.
  case volumeEpoch(VolumeEpoch, OpeningID = .none)
  /// The disk identities (see `NodeDisk`) of the volume's nodes, ordered by node; replaces the previous list.
  case disks([NodeDisk])
  /// A group's configuration; replaces the previous one of that group.
  case configuration(GroupConfiguration)
  /// The truncation list; replaces the previous one.
  case truncation(TruncationList)
  /// The page versions that must be kept; replaces the previous `Retention`.
  case retention(Retention)
  /// A segment's state; replaces the previous state of that group.
  case segment(SegmentFacts)
  /// Removes a segment's state and configuration; its pages are dropped separately.
  ///
  /// `by` is the configuration that removed this node from the group, or nil in older journals. It is kept so that a
  /// delayed older configuration cannot recreate the segment.
  case segmentRemoved(ProtectionGroupID, by: GroupConfiguration?)
}

/// A summary of one group's records in one log chunk.
package struct ChunkGroup: Hashable, Sendable {
  package var group: ProtectionGroupID
  package var minLSN: LSN
  package var maxLSN: LSN
  /// The number of records.
  package var count: UInt32
  /// The total size of the encoded records.
  package var bytes: UInt64
}

/// The journal's description of a sealed chunk, which is a full log chunk with a durable index.
package struct SealedChunk: Hashable, Sendable {
  /// The chunk's number in log order, which is never reused.
  package var sequence: UInt64
  /// The chunk's offset in the log file, in units of the chunk size.
  package var slot: UInt32
  /// The total size of the flush blocks.
  package var usedBytes: UInt32
  package var flushCount: UInt32
  /// The number of entries in the index.
  package var recordCount: UInt32
  /// The offset of the index in the chunk.
  package var indexOffset: UInt32
  /// The summaries of the chunk's records, ordered by group.
  package var groups: [ChunkGroup]
}

/// The durable state that results from replaying the journal, except for page versions, which `PageTable` holds.
package struct JournalState: Hashable, Sendable {
  /// The promised volume epoch.
  package internal(set) var volumeEpoch = VolumeEpoch.zero
  /// The recovery attempt to which the epoch was promised, or `.none` if the journal does not record it.
  package internal(set) var opening = OpeningID.none
  /// The disk identities of the volume's nodes, ordered by node.
  package internal(set) var disks: [NodeDisk] = []
  /// The configurations of the node's segments, ordered by group.
  package internal(set) var configurations: [GroupConfiguration] = []
  /// For each segment that was removed from this node, the configuration that removed it, ordered by group.
  package internal(set) var departures: [GroupConfiguration] = []
  package internal(set) var truncation = TruncationList()
  package internal(set) var retention = Retention()
  /// The state of each segment, ordered by group.
  package internal(set) var segments: [SegmentFacts] = []
  /// The sealed chunks that have not been retired, ordered by sequence number.
  package internal(set) var chunks: [SealedChunk] = []
  /// The highest sequence number of any chunk that was ever sealed.
  ///
  /// A chunk with a number up to this one that `chunks` does not list has been retired. Any of its flush blocks that
  /// remain in the log file are no longer part of the log.
  package internal(set) var lastSealed: UInt64 = 0
  package init() {}

  package func segment(_ group: ProtectionGroupID) -> SegmentFacts? { segments.first { $0.group == group } }
  package func configuration(_ group: ProtectionGroupID) -> GroupConfiguration? {
    configurations.first { $0.group == group }
  }

  mutating func apply(_ fact: JournalFact) {
    switch fact {
    case .volumeEpoch(let epoch, let opening): (volumeEpoch, self.opening) = (epoch, opening)
    case .disks(let disks): self.disks = disks
    case .configuration(let new):
      replace(&configurations, new, by: \.group)
      departures.removeAll { $0.group == new.group }
    case .truncation(let list): truncation = list
    case .retention(let new): retention = new
    case .segment(var facts):
      // The GC point must never decrease. The journal frame that retires a chunk raises the GC point, but the node
      // keeps the old value in memory until that frame is durable. A segment's state that is recorded meanwhile comes
      // later in the journal, and still has the old GC point.
      if let before = segments.first(where: { $0.group == facts.group }) {
        facts.gcPoint = max(facts.gcPoint, before.gcPoint)
      }
      replace(&segments, facts, by: \.group)
    case .segmentRemoved(let group, let configuration):
      segments.removeAll { $0.group == group }
      configurations.removeAll { $0.group == group }
      if let configuration { replace(&departures, configuration, by: \.group) }
    }
  }
  /// Clears `SegmentFacts.abandonable` in all segments.
  mutating func forgetAbandonableCopies() {
    for i in segments.indices where segments[i].group != ScrubState.group {
      segments[i].flags &= ~SegmentFacts.abandonable
    }
  }
  mutating func seal(_ chunk: SealedChunk) {
    replace(&chunks, chunk, by: \.sequence)
    lastSealed = max(lastSealed, chunk.sequence)
  }
  mutating func retire(_ sequence: UInt64) { chunks.removeAll { $0.sequence == sequence } }

  private func replace<Value, Key: Comparable>(
    _ values: inout [Value], _ new: Value, by key: KeyPath<Value, Key>
  ) {
    let at = values.firstIndex { $0[keyPath: key] >= new[keyPath: key] } ?? values.count
    if at < values.count, values[at][keyPath: key] == new[keyPath: key] {
      values[at] = new
    } else {
      values.insert(new, at: at)
    }
  }

  /// The entries that reproduce this state when they are replayed.
  var snapshot: [JournalEntry] {
    var entries: [JournalEntry] = [.fact(.volumeEpoch(volumeEpoch, opening)), .lastSealed(lastSealed)]
    if !disks.isEmpty { entries.append(.fact(.disks(disks))) }
    entries += departures.map { .fact(.segmentRemoved($0.group, by: $0)) }
    entries += configurations.map { .fact(.configuration($0)) }
    entries += [.fact(.truncation(truncation)), .fact(.retention(retention))]
    entries += segments.map { .fact(.segment($0)) }
    entries += chunks.map { .chunkSealed($0) }
    return entries
  }
  /// The approximate encoded size of `snapshot`, in bytes.
  var snapshotSize: Int {
    1024 + (configurations.count + departures.count) * 256 + segments.count * 64 + truncation.ranges.count * 16
      + disks.count * 12 + chunks.reduce(0) { $0 + 64 + $1.groups.count * 32 }
  }
}
