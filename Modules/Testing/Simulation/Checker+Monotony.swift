import BorealisCore
import BorealisWire

/// I2: VDL, VCL, SCL and epochs never decrease, and VDL is a consistency point.
struct MonotonyChecker {
  private struct Writer {
    var epoch: VolumeEpoch
    var vdl: LSN
    var vcl: LSN
  }
  private var writers: [Writer] = []

  /// Checks a writer's VDL and VCL against their previous values; `base` is the VDL at the end of its recovery.
  mutating func writer(
    epoch: VolumeEpoch, vdl: LSN, vcl: LSN, base: LSN, ledger: RecordLedger, _ verdicts: inout ViolationLog
  ) {
    guard let i = writers.firstIndex(where: { $0.epoch == epoch }) else {
      return writers.append(Writer(epoch: epoch, vdl: vdl, vcl: vcl))
    }
    let before = writers[i]
    verdicts.require(vdl >= before.vdl, .i2, "VDL of epoch \(epoch) went from \(before.vdl) back to \(vdl)")
    verdicts.require(vcl >= before.vcl, .i2, "VCL of epoch \(epoch) went from \(before.vcl) back to \(vcl)")
    verdicts.require(vcl >= vdl, .i2, "VDL \(vdl) of epoch \(epoch) is above VCL \(vcl)")
    if vdl > before.vdl, vdl > base {
      verdicts.require(
        ledger.entry(vdl)?.isConsistencyPoint == true, .i2,
        "VDL \(vdl) of epoch \(epoch) is not the end of a mini-transaction")
    }
    writers[i] = Writer(epoch: epoch, vdl: vdl, vcl: vcl)
  }

  /// Checks a segment after a step of its node.
  ///
  /// `wasReleased` returns whether the node was removed from the group. If so, the node may have dropped its segment
  /// and created a new one.
  func segment(
    _ node: NodeID, _ group: ProtectionGroupID, _ status: SegmentStatus, fleet: FleetHistory,
    wasReleased: () -> Bool, _ verdicts: inout ViolationLog
  ) {
    let hasRot = fleet[node].hasRot
    fleet.update(node, group) { segment in
      let hasSameList = status.truncationEpoch == segment.truncationEpoch
      // A segment counts as new if the node had none, or if its SCL has fallen without a new truncation list after the
      // node was removed from the group. The history of the previous segment then no longer applies.
      if !segment.exists || (hasSameList && status.scl < segment.scl && wasReleased()) {
        // If the simulator has flipped bits in the files of the node (`hasRot`), the SCL may have fallen although the
        // segment is still the same. Its earlier acknowledgements (`highest`) are therefore kept, and still count
        // toward quorums.
        let (ever, acknowledged) = (segment.highestEver, segment.exists && hasRot ? segment.highest : .zero)
        segment = SegmentHistory()
        (segment.highestEver, segment.highest) = (ever, acknowledged)
      }
      if status.truncationEpoch < segment.truncationEpoch {
        verdicts.require(
          hasRot, .i2,
          "\(node) \(group) went from the truncation list of epoch \(segment.truncationEpoch) back to \(status.truncationEpoch)"
        )
      } else if hasSameList {
        verdicts.require(
          status.scl >= segment.scl || hasRot, .i2,
          "SCL of \(node) \(group) went from \(segment.scl) back to \(status.scl)")
      }
      segment.exists = true
      segment.gcPoint = max(segment.gcPoint, status.gcPoint)
      segment.scl = status.scl
      segment.truncationEpoch = status.truncationEpoch
      segment.highest = max(segment.highest, status.scl)
      segment.highestEver = max(segment.highestEver, status.scl)
    }
  }

  /// Checks a node that has no segment of the group.
  ///
  /// A segment may disappear only if the node was removed from the group, or has not reported an SCL above zero.
  func absent(
    _ node: NodeID, _ group: ProtectionGroupID, wasReleased: () -> Bool, fleet: FleetHistory,
    _ verdicts: inout ViolationLog
  ) {
    let segment = fleet[node][group]
    guard segment.exists else { return }
    verdicts.require(
      segment.reportedSCL == .zero || wasReleased(), .i2,
      "\(node) has dropped its segment of \(group), of which it is a member")
    // Earlier acknowledgements continue to count toward quorums until the node creates a new segment.
    fleet.update(node, group) { $0.exists = false }
  }

  /// Checks the epoch of a node's message, and records the state that the message reports as durable.
  func reported(
    _ envelope: Envelope, _ bytes: [UInt8], by node: NodeID, fleet: FleetHistory, _ verdicts: inout ViolationLog
  ) {
    let before = fleet[node].reportedEpoch
    verdicts.require(
      envelope.volumeEpoch >= before, .i2,
      "\(node) answered at volume epoch \(before) earlier and now uses epoch \(envelope.volumeEpoch)")
    switch envelope.kind {
    case MessageKind.appendAck, MessageKind.prepared, MessageKind.truncated: break
    default: return
    }
    if envelope.volumeEpoch > before { fleet.update(node) { $0.reportedEpoch = envelope.volumeEpoch } }
    let scl = Envelope.lsn(bytes, at: 0)
    let list = envelope.kind == MessageKind.appendAck ? .zero : VolumeEpoch(Envelope.number(bytes, at: 32))
    fleet.update(node, envelope.group) { segment in
      if segment.reportedSCLEpoch != segment.truncationEpoch { segment.reportedSCL = .zero }
      segment.reportedSCLEpoch = segment.truncationEpoch
      segment.reportedSCL = max(segment.reportedSCL, scl)
      segment.reportedTruncationEpoch = max(segment.reportedTruncationEpoch, list)
    }
  }

  /// Checks that a restarted node still has all state that it reported as durable, unless its files were corrupted.
  func restarted(
    _ node: NodeID, _ group: ProtectionGroupID, _ status: SegmentStatus, fleet: FleetHistory,
    _ verdicts: inout ViolationLog
  ) {
    let truth = fleet[node]
    if !truth[group].exists {
      // The node dropped its earlier segment, which `absent` has checked, and crashed while creating a new one.
      fleet.update(node, group) { segment in
        let ever = segment.highestEver
        segment = SegmentHistory()
        segment.highestEver = ever
      }
    }
    let before = fleet[node][group]
    let scl = status.scl
    let truncation = status.truncationEpoch
    if !truth.hasRot {
      verdicts.require(
        truncation >= before.reportedTruncationEpoch, .i2,
        "\(node) \(group) forgot the truncation list of epoch \(before.reportedTruncationEpoch) in a restart (now \(truncation))"
      )
      if truncation == before.reportedSCLEpoch {
        verdicts.require(
          scl >= before.reportedSCL, .i2,
          "\(node) \(group) reported SCL \(before.reportedSCL) but has \(scl) after a restart")
      }
    }
    fleet.update(node, group) { segment in
      segment.scl = scl
      segment.truncationEpoch = truncation
    }
  }
}
