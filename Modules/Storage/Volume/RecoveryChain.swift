import BorealisCore
import BorealisWire

/// The response of one segment to recovery's fencing request (`prepare`), with the segment's state at that moment.
///
/// A *link* is the summary of one record: its LSN, its back-links and whether it is a CPL. The *known VDL* is the
/// highest VDL that the segment has received from a writer. A record is *retained* if it is part of the recovered log.
struct RecoveryAnswer: Sendable {
  var node: NodeID
  var status: SegmentStatus
  var truncation: TruncationList
  var retention: Retention
  var configuration: GroupConfiguration
  /// The links of the segment's records above both its known VDL and its GC point, in LSN order.
  ///
  /// Some of them may be void under a truncation list that the segment has not received.
  var links: [RecordLink]

  /// The link of the record at `lsn`, if it was sent.
  func link(at lsn: LSN) -> RecordLink? {
    var (low, high) = (0, links.count)
    while low < high {
      let middle = (low + high) / 2
      if links[middle].lsn < lsn { low = middle + 1 } else { high = middle }
    }
    return low < links.count && links[low].lsn == lsn ? links[low] : nil
  }

  /// Returns the segment's *completeness*: its SCL, or the lower end of the truncation range of `list` that contains
  /// the SCL.
  ///
  /// A segment holds every record of its group up to its SCL, and therefore every record up to the lower end of that
  /// range. Its records inside the range are void. The result is a bound, and not necessarily the LSN of a record of
  /// the group.
  func completeness(under list: TruncationList) -> LSN { clip(status.scl, under: list) }

  /// Returns the group's last retained record at or below both `vdl` and the SCL, or nil if `links` do not reach it.
  ///
  /// The SCL is the LSN of a record of the group, or zero. The search starts there and follows the back-links past void
  /// records and records above `vdl`. It skips no retained record, because each record links to its predecessor in the
  /// group, and the chain of void records ends at the last retained record below their range.
  func lastRecord(atOrBelow vdl: LSN, under list: TruncationList) -> LSN? {
    var lsn = status.scl
    while lsn > vdl || list.isVoid(lsn) {
      guard let found = link(at: lsn) else { return nil }
      lsn = found.previousInGroup
    }
    return lsn
  }
}

/// Returns `lsn`, or the lower end of the truncation range that contains it.
func clip(_ lsn: LSN, under list: TruncationList) -> LSN {
  guard let last = list.ranges.last, lsn <= last.through else { return lsn }
  for range in list.ranges where range.contains(lsn) { return range.after }
  return lsn
}

/// The end of the volume's log, computed from the responses of a read quorum of every group (protocol §6, steps 3-5).
struct RecoveredChain: Sendable, Equatable {
  /// The VCL, up to which the back-links between the volume's records form an unbroken chain.
  var vcl: LSN
  /// Volume durable LSN: the last consistency point at or below VCL.
  var vdl: LSN
  /// `tail(g, VDL)` of each group, by number.
  var tails: [LSN]

  /// The reason why the responses are insufficient even though they form read quorums.
  struct Obstacle: Error, Sendable, Equatable {
    var group: Int
    var reason: StaticString
    static func == (lhs: Obstacle, rhs: Obstacle) -> Bool {
      lhs.group == rhs.group && lhs.reason.description == rhs.reason.description
    }
  }

  /// Follows the back-links of the records to compute the VCL, the VDL and the tails.
  ///
  /// - Parameters:
  ///   - samples: For each group, the responses of a read quorum of the rule in force.
  ///   - list: The truncation list with the highest epoch among all responses.
  ///   - isReadQuorum: Whether the given nodes form a read quorum of a group.
  init(
    samples: [[RecoveryAnswer]], list: TruncationList, isReadQuorum: (_ group: Int, _ subset: [NodeID]) -> Bool
  ) throws(Obstacle) {
    // Start at the highest VDL that any writer is known to have reached, because all records up to it are on write
    // quorums. The lower end of the last truncation range also qualifies, because a recovery sends its truncation list
    // only after it has put all records below the new range on write quorums.
    var start = list.ranges.last?.after ?? .zero
    for sample in samples {
      for answer in sample { start = max(start, clip(answer.status.knownVDL, under: list)) }
    }

    // The recovered PGCL is the highest completeness in the group. The segment with that completeness holds all records
    // of the group up to the PGCL, so only that segment's links are needed. If the PGCL is above `start`, those links
    // must reach back to `start`, or the chain could appear to end too early.
    var merged: [RecordLink] = []
    for (group, sample) in samples.enumerated() {
      var best: Int?
      for i in sample.indices {
        guard let b = best else {
          best = i
          continue
        }
        let (mine, other) = (sample[i].completeness(under: list), sample[b].completeness(under: list))
        if mine > other || (mine == other && sample[i].linksBegin < sample[b].linksBegin) { best = i }
      }
      guard let best else { throw Obstacle(group: group, reason: "no segment has responded") }
      let pgcl = sample[best].completeness(under: list)
      guard sample[best].linksBegin <= start || pgcl <= start else {
        throw Obstacle(
          group: group, reason: "the log of the most complete segment does not reach back to the known VDL")
      }
      for link in sample[best].links where link.lsn > start && link.lsn <= pgcl && !list.isVoid(link.lsn) {
        merged.append(link)
      }
    }
    if samples.count > 1 { merged.sort { $0.lsn < $1.lsn } }

    vcl = start
    vdl = start
    for link in merged {
      guard link.previousInVolume == vcl else { break }
      vcl = link.lsn
      if link.isConsistencyPoint { vdl = link.lsn }
    }

    tails = []
    tails.reserveCapacity(samples.count)
    for (group, sample) in samples.enumerated() {
      tails.append(
        try RecoveredChain.tail(of: group, sample: sample, vdl: vdl, list: list, isReadQuorum: isReadQuorum))
    }
  }

  /// Computes the exact `tail(g, VDL)`.
  ///
  /// The group's next record links back to it, so a wrong value would break the chain permanently.
  ///
  /// `lastRecord` yields a record at or below the tail, and yields the tail itself for a segment whose SCL has reached
  /// it. The highest result is therefore correct if such a segment yields a result. This is certain in two cases:
  ///
  /// - The most complete segment yields a result. It holds all records up to the recovered PGCL, including the tail.
  /// - The segments that yield a result form a read quorum. This case is needed if the SCL of the most complete segment
  ///   is void, and that segment's `links` do not reach back to a retained record. The tail is then below a truncation
  ///   range, because a segment with a record above the range would be the most complete. The recovery that wrote the
  ///   range first put the tail on a write quorum, which intersects every read quorum.
  ///
  /// Otherwise the function throws, and recovery waits for more responses.
  private static func tail(
    of group: Int, sample: [RecoveryAnswer], vdl: LSN, list: TruncationList,
    isReadQuorum: (_ group: Int, _ subset: [NodeID]) -> Bool
  ) throws(Obstacle) -> LSN {
    var tail = LSN.zero
    var mostCompleteThatNames: LSN?
    var mostComplete = LSN.zero
    var naming: [NodeID] = []
    for answer in sample {
      let completeness = answer.completeness(under: list)
      mostComplete = max(mostComplete, completeness)
      guard let record = answer.lastRecord(atOrBelow: vdl, under: list) else { continue }
      tail = max(tail, record)
      naming.append(answer.node)
      mostCompleteThatNames = max(mostCompleteThatNames ?? .zero, completeness)
    }
    guard mostCompleteThatNames == mostComplete || isReadQuorum(group, naming) else {
      throw Obstacle(group: group, reason: "no response identifies the last retained record")
    }
    return tail
  }
}

extension RecoveryAnswer {
  /// The LSN above which `links` covers every record of the segment.
  fileprivate var linksBegin: LSN { max(status.knownVDL, status.gcPoint) }
}

extension TruncationList {
  /// Returns this list as a recovery at `epoch` extends it, to void every LSN that may have been issued above `vdl`.
  ///
  /// A writer normally assigns no LSN above VDL + LAL. A new writer, however, starts with its VDL below the last range
  /// and its first LSN above that range, so it counts the LAL from the end of the range until its VDL advances. The new
  /// range therefore ends LAL above the higher of `vdl` and the end of the last range. Otherwise LSNs could be reused
  /// (I16).
  func extended(above vdl: LSN, allocationLimit: UInt64, epoch: VolumeEpoch) -> TruncationList {
    var result = TruncationList(epoch: epoch, ranges: ranges)
    guard allocationLimit > 0 else { return result }
    let through = max(vdl, ranges.last?.through ?? .zero).advanced(by: allocationLimit)
    if let last = ranges.last, vdl <= last.through {
      // No record above the last range was retained, so the two ranges merge.
      result.ranges[result.ranges.count - 1].through = through
    } else {
      result.ranges.append(LSNRange(after: vdl, through: through))
    }
    return result
  }
}
