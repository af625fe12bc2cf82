import BorealisCore
import BorealisVolume
import BorealisWire

/// I6: once a read quorum has promised a volume epoch, no append of an older epoch reaches a write quorum.
struct FencingChecker {
  /// Checks that an append that a node has accepted is not of an older epoch than the node had promised.
  func took(_ epoch: VolumeEpoch, promised: VolumeEpoch, by node: NodeID, _ verdicts: inout ViolationLog) {
    verdicts.require(
      epoch >= promised, .i6, "\(node) promised epoch \(promised) but accepted an append of epoch \(epoch)")
  }

  /// Checks that a read quorum of each group has promised the epoch of a completed recovery.
  func opened(_ volume: OpenedVolume, fleet: FleetHistory, _ verdicts: inout ViolationLog) {
    guard !volume.isNew else { return }
    for group in volume.groups {
      let promised = fleet.promised(group.configuration, volume.epoch)
      verdicts.require(
        group.configuration.isReadQuorum(promised), .i6,
        "epoch \(volume.epoch) opened although only \(promised) of \(group.configuration.group) promised it")
    }
  }
}
