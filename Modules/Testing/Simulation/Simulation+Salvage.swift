import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume

// The operator saves the newest consistent state of the surviving disks, as `borealis salvage` does.
extension Simulation {
  /// Checks that the salvaged state is the volume after one commit.
  ///
  /// - Parameter isProven: Whether the disks provably hold every acknowledged commit, so that the state must have them.
  func salvage(_ survivors: [SimulatedNode], isProven: Bool) {
    let acknowledged: LSN = oracle.transactions.filter(\.isAcknowledged).map(\.lsn).max() ?? .zero
    let isIntact: Bool = memory.wrongBase == nil && !survivors.contains { fleet[$0.id].hasRot }
    // A proof can count on an empty segment that a node with a full disk has only in memory.
    let isStored: Bool = survivors.allSatisfy { node in
      node.process.map { $0.machine.journaled.segments.count >= $0.machine.configurations.count } ?? true
    }
    let isComplete: Bool = isProven && isIntact && isStored && acknowledged > .zero
    // The files of a running node are what a crash of its process would leave.
    let disks: [SurvivingDisk] = survivors.compactMap { try? SurvivingDisk($0.disk.device) }
    guard !disks.isEmpty else { return }
    do throws(SalvageError) {
      let state: SalvagedState = try Salvage(disks, declaredLost: metadata.declared, readCatalog: StoredCatalog.read)
        .newestState()
      story.note(now, "the state after commit \(state.commit) can be salvaged")
      counts.salvages += 1
      verdicts.require(
        ledger.entry(state.commit)?.isConsistencyPoint == true && !ledger.isVoid(state.commit), .i4,
        "the salvaged state ends at \(state.commit), which is void or not a commit")
      verdicts.require(
        state.commit >= acknowledged || !isComplete, .i1,
        "the salvaged state ends at \(state.commit), although the disks hold the acknowledged commit \(acknowledged)")
      // The oracle learns the pages of a discarded extent from its records, whereas the catalog suffices for salvage.
      let hasUnsentRecords: Bool = oracle.transactions.contains { transaction in
        !transaction.isRemoved && transaction.lsn <= state.commit
          && stride(from: transaction.first.value, through: transaction.lsn.value, by: 1).contains {
            ledger.entry(LSN($0)) == nil
          }
      }
      for index in oracle.indices {
        let bytes: [UInt8] = try state.page(oracle.page(index)) ?? []
        if bytes.isEmpty, hasUnsentRecords { continue }
        bytes.withUnsafeBytes { raw in
          guard !oracle.matches(index, at: state.commit, raw) else { return }
          verdicts.report(
            .i9, "salvaged page \(oracle.page(index)): \(oracle.explain(index, raw, expected: state.commit))")
        }
      }
    } catch {
      story.note(now, "nothing can be salvaged: \(error)")
      verdicts.require(!isComplete, .liveness, "the disks hold every acknowledged commit, but salvage fails: \(error)")
    }
  }
}
