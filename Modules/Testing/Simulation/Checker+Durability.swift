import BorealisCore
import BorealisVolume
import BorealisWire

/// I1: an acknowledged commit is never lost, and is acknowledged only when a write quorum holds it durably.
struct DurabilityChecker {
  /// The highest VDL that each writer has announced.
  private var durable: [(epoch: VolumeEpoch, vdl: LSN)] = []
  /// The epoch and VDL of the completed recovery or volume creation with the highest epoch.
  private var opening: (epoch: VolumeEpoch, vdl: LSN) = (.zero, .zero)

  /// Returns the highest VDL observed for the writer of `epoch`.
  func vdl(of epoch: VolumeEpoch) -> LSN { durable.first { $0.epoch == epoch }?.vdl ?? .zero }
  /// The highest VDL of any writer.
  var highest: LSN { durable.reduce(opening.vdl) { max($0, $1.vdl) } }

  /// Checks a VDL that a writer announces.
  ///
  /// `configurations` are the group configurations that the writer uses. A write quorum of each group's current quorum
  /// rule must already hold the group's records up to `vdl`, because a recovery forms its read quorum under that rule.
  /// `QuorumChecker` requires the same of the pending rule when it takes effect.
  mutating func advanced(
    epoch: VolumeEpoch, to vdl: LSN, configurations: [GroupConfiguration], ledger: RecordLedger, fleet: FleetHistory,
    _ verdicts: inout ViolationLog
  ) {
    if let i = durable.firstIndex(where: { $0.epoch == epoch }) {
      durable[i].vdl = max(durable[i].vdl, vdl)
    } else {
      durable.append((epoch, vdl))
    }
    for configuration in configurations {
      let tail = ledger.tail(configuration.group, at: vdl)
      guard tail > .zero else { continue }
      let holders = fleet.holders(configuration, of: tail)
      verdicts.require(
        configuration.rule.isWriteQuorum(holders), .i1,
        "VDL \(vdl) of epoch \(epoch) is announced, but only \(holders) hold record \(tail) of \(configuration.group)"
          + " durably; \(configuration.rule)")
    }
    if epoch < opening.epoch, vdl > opening.vdl {
      verdicts.report(
        .i6,
        "the writer of epoch \(epoch) announces VDL \(vdl) although epoch \(opening.epoch) opened at \(opening.vdl)")
    }
  }

  /// Checks that a completed recovery kept everything that was announced as durable.
  mutating func opened(_ volume: OpenedVolume, oracle: Oracle, fleet: FleetHistory, _ verdicts: inout ViolationLog) {
    for promise in durable where promise.epoch < volume.epoch {
      verdicts.require(
        promise.vdl <= volume.vdl, .i1,
        "epoch \(volume.epoch) opened at VDL \(volume.vdl), but epoch \(promise.epoch) had announced \(promise.vdl)")
    }
    let promises = durable
    let lost = oracle.open(epoch: volume.epoch, vdl: volume.vdl) { transaction in
      promises.contains { $0.epoch == transaction.epoch && $0.vdl >= transaction.lsn }
    }
    for transaction in lost {
      verdicts.report(
        .i1,
        "commit \(transaction.lsn) of epoch \(transaction.epoch) was acknowledged and is lost: epoch"
          + " \(volume.epoch) opened at VDL \(volume.vdl)")
    }
    // Records must reach a write quorum before clients see them, or the next recovery could void them.
    for group in volume.groups {
      let holders = fleet.holders(group.configuration, of: group.tail)
      verdicts.require(
        group.tail == .zero || group.configuration.rule.isWriteQuorum(holders), .i1,
        "epoch \(volume.epoch) opened although only \(holders) hold the tail \(group.tail) of \(group.configuration.group)"
      )
    }
    if volume.epoch > opening.epoch { opening = (volume.epoch, volume.vdl) }
  }

  /// Checks that a commit is durable and not void when it is acknowledged.
  func acknowledged(_ transaction: Oracle.Transaction, vdl: LSN, _ verdicts: inout ViolationLog) {
    verdicts.require(
      transaction.lsn <= vdl, .i1, "the waiter for \(transaction.lsn) was woken at VDL \(vdl)")
    verdicts.require(
      !transaction.isRemoved, .i1,
      "commit \(transaction.lsn) of epoch \(transaction.epoch) is acknowledged although it is void")
  }
}
