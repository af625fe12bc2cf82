import BorealisCore
import BorealisVolume
import BorealisWire

/// I1: an acknowledged commit is never lost, and is acknowledged only when a write quorum holds it durably.
struct DurabilityChecker {
  /// How far each writer said that everything is durable.
  private var durable: [(epoch: VolumeEpoch, vdl: LSN)] = []
  /// The latest completed opening.
  private var opening: (epoch: VolumeEpoch, vdl: LSN) = (.zero, .zero)

  /// The VDL that `epoch`'s writer has reached, as far as anybody saw.
  func vdl(of epoch: VolumeEpoch) -> LSN { durable.first { $0.epoch == epoch }?.vdl ?? .zero }
  /// The highest VDL of any writer.
  var highest: LSN { durable.reduce(opening.vdl) { max($0, $1.vdl) } }

  /// A writer's VDL advanced: a promise.
  ///
  /// `configurations` are the writer's. A write quorum of the rule in force must hold the record now, because an opener
  /// reads by that rule. At the handover, `QuorumChecker` requires the same of the coming rule.
  mutating func advanced(
    epoch: VolumeEpoch, to vdl: LSN, configurations: [GroupConfiguration], ledger: RecordLedger, fleet: FleetTruth,
    _ verdicts: inout Verdicts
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

  /// A recovery was completed.
  mutating func opened(_ volume: OpenedVolume, oracle: Oracle, fleet: FleetTruth, _ verdicts: inout Verdicts) {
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
    // What is shown to clients must be on a write quorum first, or the next recovery may un-happen it.
    for group in volume.groups {
      let holders = fleet.holders(group.configuration, of: group.tail)
      verdicts.require(
        group.tail == .zero || group.configuration.rule.isWriteQuorum(holders), .i1,
        "epoch \(volume.epoch) opened although only \(holders) hold the tail \(group.tail) of \(group.configuration.group)"
      )
    }
    if volume.epoch > opening.epoch { opening = (volume.epoch, volume.vdl) }
  }

  /// A waiter was woken.
  func acknowledged(_ transaction: Oracle.Transaction, vdl: LSN, _ verdicts: inout Verdicts) {
    verdicts.require(
      transaction.lsn <= vdl, .i1, "the waiter for \(transaction.lsn) was woken at VDL \(vdl)")
    verdicts.require(
      !transaction.isRemoved, .i1,
      "commit \(transaction.lsn) of epoch \(transaction.epoch) is acknowledged although it is void")
  }
}
