public import BorealisCore

/// The envelope of every message, which identifies the sender, the volume, the protection group and their epochs.
@usableFromInline package struct MessageHeader: Hashable, Sendable {
  /// Bytes before the body.
  @usableFromInline package static let encodedSize = 48
  /// The maximum size of a message, in bytes.
  @usableFromInline package static let messageSizeMax = 64 << 20
  /// The volume that the message is about.
  package var volume: VolumeID
  /// Who sent it.
  package var sender: PeerID
  /// The sender's volume epoch.
  package var volumeEpoch: VolumeEpoch
  /// The group that the message is about (0 where it is about the whole volume or node).
  package var group: ProtectionGroupID
  /// The sender's membership epoch of the group (0 where it knows none).
  package var membershipEpoch: MembershipEpoch
  /// The random ID of the attempt that opened the volume at `volumeEpoch`, as known to the sender.
  ///
  /// It distinguishes two recoveries that have chosen the same epoch.
  package var opening: OpeningID
  /// Creates an envelope.
  @usableFromInline package init(
    volume: VolumeID, sender: PeerID, volumeEpoch: VolumeEpoch,
    group: ProtectionGroupID = ProtectionGroupID(0), membershipEpoch: MembershipEpoch = .zero,
    opening: OpeningID = .none
  ) {
    self.volume = volume
    self.sender = sender
    self.volumeEpoch = volumeEpoch
    self.group = group
    self.membershipEpoch = membershipEpoch
    self.opening = opening
  }
}

/// Consecutive encoded records, which share the buffer of their message without copying it.
@usableFromInline package struct RecordBatch: Sendable, Hashable {
  /// The bytes of the whole message.
  package var bytes: [UInt8]
  /// The range of the records in `bytes`.
  package var range: Range<Int>
  /// Creates a batch over part of `bytes`.
  @usableFromInline package init(bytes: [UInt8], range: Range<Int>) {
    precondition(range.lowerBound >= 0 && range.upperBound <= bytes.count)
    self.bytes = bytes
    self.range = range
  }
  /// A batch that is all of `bytes`.
  @usableFromInline package init(_ bytes: [UInt8]) { self.init(bytes: bytes, range: 0..<bytes.count) }
  /// Whether there is no record.
  @usableFromInline package var isEmpty: Bool { range.isEmpty }
  /// Calls `body` with each record's header and encoded bytes (header and payload), in order.
  @usableFromInline package func forEach(
    verifying: Bool = true, _ body: (RecordHeader, UnsafeRawBufferPointer) -> Void
  ) throws(DecodeError) {
    try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
      let part = UnsafeRawBufferPointer(rebasing: raw[range])
      var at = 0
      while at < part.count {
        let header = try RecordHeader.decode(part, at: at, verifying: verifying)
        body(header, UnsafeRawBufferPointer(rebasing: part[at..<(at + header.encodedSize)]))
        at += header.encodedSize
      }
    }
  }
  /// The headers, in order.
  @usableFromInline package func headers() throws(DecodeError) -> [RecordHeader] {
    var result: [RecordHeader] = []
    try forEach { header, _ in result.append(header) }
    return result
  }
}

extension Array where Element == UInt8 {
  /// `withUnsafeBytes` with a typed error.
  @inlinable package func withUnsafeBytesTyped<R, E: Error>(
    _ body: (UnsafeRawBufferPointer) throws(E) -> R
  ) throws(E) -> R {
    let result: Result<R, E> = withUnsafeBytes { raw in
      do throws(E) { return .success(try body(raw)) } catch { return .failure(error) }
    }
    return try result.get()
  }
}

/// The back-links of a record, with which recovery follows the volume's log without reading payloads.
@usableFromInline package struct RecordLink: Hashable, Sendable {
  /// The record.
  package var lsn: LSN
  /// The record before it in the volume.
  package var previousInVolume: LSN
  /// The record before it in its group.
  package var previousInGroup: LSN
  /// Whether it is a consistency point.
  package var isConsistencyPoint: Bool
  /// Creates a link.
  @usableFromInline package init(lsn: LSN, previousInVolume: LSN, previousInGroup: LSN, isConsistencyPoint: Bool) {
    self.lsn = lsn
    self.previousInVolume = previousInVolume
    self.previousInGroup = previousInGroup
    self.isConsistencyPoint = isConsistencyPoint
  }
}

/// The progress and health of a segment.
@usableFromInline package struct SegmentStatus: Hashable, Sendable {
  /// Segment complete LSN: durable and without gap up to and including here.
  package var scl: LSN
  /// The LSN up to which the log may have been discarded, which a full segment does after coalescing it.
  package var gcPoint: LSN
  /// The highest VDL that the segment has received.
  package var knownVDL: LSN
  /// The highest PGMRPL that the segment has received.
  package var minReadPoint: LSN
  /// The volume epoch of the recovery that wrote the node's truncation list.
  package var truncationEpoch: VolumeEpoch
  /// Bytes of pages and log held for this segment.
  package var usedBytes: UInt64
  /// Whether damage is known and not yet repaired.
  package var isDamaged: Bool
  /// Creates a status.
  @usableFromInline package init(
    scl: LSN, gcPoint: LSN, knownVDL: LSN, minReadPoint: LSN, truncationEpoch: VolumeEpoch, usedBytes: UInt64 = 0,
    isDamaged: Bool = false
  ) {
    self.scl = scl
    self.gcPoint = gcPoint
    self.knownVDL = knownVDL
    self.minReadPoint = minReadPoint
    self.truncationEpoch = truncationEpoch
    self.usedBytes = usedBytes
    self.isDamaged = isDamaged
  }
}

/// A page image that a page copy transfers to another segment.
@usableFromInline package struct PageVersion: Hashable, Sendable {
  /// The page.
  package var page: PageID
  /// LSN of the last record applied to the image.
  package var lsn: LSN
  /// The image, trailing zeros left out.
  package var image: [UInt8]
  /// Creates a version.
  @usableFromInline package init(page: PageID, lsn: LSN, image: [UInt8]) {
    self.page = page
    self.lsn = lsn
    self.image = image
  }
}

/// Last LSN issued to a group at or below some read point.
@usableFromInline package struct GroupTail: Hashable, Sendable {
  /// The group.
  package var group: ProtectionGroupID
  /// `tail(g, P)`.
  package var lsn: LSN
  /// Creates a tail.
  @usableFromInline package init(group: ProtectionGroupID, lsn: LSN) {
    self.group = group
    self.lsn = lsn
  }
}

/// Why a node refused a request.
public enum RejectReason: UInt8, Hashable, Sendable {
  /// The request's volume epoch is lower than the node's: the sender is fenced.
  case staleVolumeEpoch = 1
  /// The request's membership epoch is lower than the node's.
  case staleMembershipEpoch = 2
  /// The node holds no such segment (or is not, or no longer, a member).
  case noSuchSegment = 3
  /// The node cannot serve the request yet, for example because its log is at its limit; try again later.
  ///
  /// It is also the reply to a retransmitted page read on which the node is still working.
  case busy = 4
  /// The node's disk is full.
  case diskFull = 5
  /// The node's disk failed.
  case diskFailed = 6
  /// The read point is below PGMRPL: versions may be gone, so the reader must subscribe to the writer again.
  case readPointTooOld = 7
  /// The segment is not complete up to the required SCL.
  case notComplete = 8
  /// The segment keeps no pages.
  case tailSegment = 9
  /// The page's bytes are damaged here and under repair: ask another segment.
  case damaged = 10
  /// A range that was asked for is below the GC point: the requester needs a page copy instead.
  case belowGCPoint = 11
}

/// A message of the volume protocol, which instances and storage nodes exchange.
///
/// `Modules/Storage/Formats.md` has the byte layouts. Every message is idempotent, and may be lost, delayed,
/// reordered or duplicated.
@usableFromInline package enum Message: Hashable, Sendable {
  // MARK: Writer to node

  /// Carries records of one group with the current VDL and PGMRPL; all members receive the same bytes.
  case append(vdl: LSN, minReadPoint: LSN, RecordBatch)
  /// Reports the durable SCL to the writer, after each flush that advances it and in reply to a duplicate.
  case appendAck(scl: LSN)
  /// Rejects a request, and includes the node's configuration if the membership epoch was stale.
  case reject(request: UInt64, reason: RejectReason, configuration: GroupConfiguration?)
  /// Heartbeat with no records: `vdl` and PGMRPL advance. Answered by `appendAck`.
  case advance(vdl: LSN, minReadPoint: LSN)

  // MARK: Reads

  /// Instance to node: the newest visible version at or below `readPoint`. `requiredSCL` is `tail(g, readPoint)`.
  ///
  /// A node sends it to the writer to request from the backup the version whose LSN is `requiredSCL`.
  case readPage(request: UInt64, page: PageID, readPoint: LSN, requiredSCL: LSN)
  /// Node to instance. `lsn` is `.zero` and the image empty where the page does not exist at that read point.
  case pageImage(request: UInt64, lsn: LSN, image: [UInt8])
  /// Requests `count` consecutive pages of one extent like `readPage`; the reply is `pageRun`.
  case readPages(request: UInt64, page: PageID, count: UInt32, readPoint: LSN, requiredSCL: LSN)
  /// Returns a prefix of the requested pages, which has at least one page.
  case pageRun(request: UInt64, PageRun)

  // MARK: Recovery

  /// Asks a node to persist the header's volume epoch, to reject lower ones, and to report its state of the group.
  case prepare
  /// Replies to `prepare`; `links` lists all records above `status.knownVDL` that are not void, in LSN order.
  case prepared(SegmentStatus, TruncationList, Retention, GroupConfiguration, links: [RecordLink])
  /// Asks a node to replace its truncation list and lower its SCL below void records; `tail` is tail(g, `vdl`).
  case truncate(TruncationList, vdl: LSN, tail: LSN)
  /// Confirms that the truncation list is durable.
  case truncated(SegmentStatus)
  /// Asks a node to pull records from `source` immediately, until its SCL reaches `target`.
  case catchUp(target: LSN, source: NodeID)
  /// Requests the status of a node's segment of the group.
  case statusRequest
  /// Node's answer to `statusRequest` and, when done, to `catchUp`.
  case status(SegmentStatus)
  /// Requests the configurations of all groups on a node.
  case inventoryRequest
  /// Node's answer: its highest volume epoch is in the header.
  case inventory([GroupConfiguration])

  // MARK: Membership

  /// Asks a node to adopt a configuration if that supersedes its own, and to create the segment if it is missing.
  case configure(GroupConfiguration)
  /// Reports the node's durable configuration, which is the requested one or supersedes it.
  case configured(GroupConfiguration)
  /// Asks a node to adopt a `Retention`, which lists the page versions to keep, if that supersedes its own.
  case retain(Retention)
  /// Confirms that the node has durably stored the requested `Retention` or a newer one.
  case retained(Retention)

  // MARK: Node to node

  /// Carries the sender's status, truncation list, configuration and retention for the group.
  case gossip(SegmentStatus, TruncationList, configuration: GroupConfiguration, retention: Retention)
  /// Requests at most `limit` bytes of the group's records in `(after, through]`.
  case pull(after: LSN, through: LSN, limit: UInt32)
  /// Returns records in LSN order, with the highest VDL that the sender knows.
  case records(vdl: LSN, RecordBatch)
  /// Requests the pages after `cursor` for a page copy whose baseline is `baseline`.
  ///
  /// In the first request, `cursor` is nil and `baseline` is `.zero`. A tail segment stores no pages, so it sends a
  /// `limit` of 0, which requests only the baseline.
  case pullBaseline(cursor: PageID?, baseline: LSN, limit: UInt32)
  /// Returns pages that contain all changes at or below `baseline`.
  ///
  /// The reply has every page above `after` up to `next`. `after` repeats the request's cursor, so that a delayed reply
  /// can be recognized. `next` is nil at the end. If no pages were requested, `next` is `.unlisted`, so that a receiver
  /// that has since become a full segment does not mistake the reply for an empty group.
  case baseline(baseline: LSN, after: PageID?, pages: [PageVersion], next: PageID?)
  /// Requests a page at `readPoint` to repair a damaged copy; the reply is `pageImage`.
  case fetchPage(request: UInt64, page: PageID, readPoint: LSN)

  // MARK: Writer and reader instances

  /// Subscribes a reader to the writer's stream.
  case attach
  /// Confirms that the stream starts above `vdl`, with the groups and their tails at that LSN.
  ///
  /// The writer retains the read points from `lowest` on until the subscription ends or expires.
  case attached(vdl: LSN, lowest: LSN, tails: [GroupTail], configurations: [GroupConfiguration])
  /// Writer to reader: records of one or more groups in LSN order, as they are sent to storage, and the VDL.
  case stream(vdl: LSN, RecordBatch)
  /// Writer to reader: VDL has advanced.
  case vdlAdvanced(vdl: LSN)
  /// Reports a reader's lowest open read point and its applied VDL to the writer.
  ///
  /// If `applied` is 0 and `lowest` is not, `lowest` is a read point that has expired but is still in use. It no longer
  /// holds back the PGMRPL. The report only lets the writer postpone freeing pages that the reader may need.
  case readPoint(lowest: LSN, applied: LSN)
  /// Ends a reader's subscription.
  ///
  /// From the writer, it means that the subscription has expired or the stream is lost, so the reader must attach
  /// again. From a reader, it means that the reader is stopping and its read points can be released.
  case detached
  /// Writer to reader: these configurations are new.
  case configurations([GroupConfiguration])
}

extension PageID {
  /// The cursor in the reply to a `pullBaseline` that requested no pages.
  @usableFromInline package static let unlisted = PageID(object: ObjectID(.max), index: .max)
}
