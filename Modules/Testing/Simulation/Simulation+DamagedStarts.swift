import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

// Checks what a node does when it starts on a damaged disk.
extension Simulation {
  /// Handles a start that damage has prevented: the node counts as a lost disk, if the budget has room for one.
  func damagePreventsStart(_ i: Int, _ error: StorageBackendError) {
    let (node, device): (SimulatedNode, SimulatedDevice) = (nodes[i], nodes[i].disk.device)
    verdicts.require(
      device.damage.contains { $0.key.file.isJournal || $0.key.file == .log && $0.value == .unreadable }, .machine,
      "\(node.id) does not start, although its journal is intact and its log is readable: \(error)")
    guard !liveness.isMinimal, diskFaults.rollback == nil, toleratesLoss(of: node) else {
      story.note(now, "the damage of \(node.id) is withdrawn, because the budget allows no loss of a disk")
      return device.withdrawDamage()
    }
    markLost(node)
    replaceDisk(of: node)
  }

  /// Checks the index that a start has built from a damaged log, and accepts what a damaged journal has forgotten.
  ///
  /// `hadJournalDamage` is the state before the start, which formats a disk that has neither a header nor any data.
  func checkDamagedStart(of node: SimulatedNode, hadJournalDamage: Bool) {
    let device: SimulatedDevice = node.disk.device
    guard options.world != nil, let process = node.process else { return }
    let live: StorageFile = process.machine.layout.journal.file
    if device.stored(0..<512, of: live) != device.stored(512..<1024, of: live) { node.hadTornHeader = true }
    guard fleet[node.id].hasRot else { return }
    device.settleDamage()
    let indexed: [RecordEntry] = process.machine.unsealedRecords
    for entry in indexed where device.record(at: entry.position, length: Int(entry.length))?.lsn != entry.lsn {
      return verdicts.report(.machine, "\(node.id) indexes record \(entry.lsn) at \(entry.position), where it is not")
    }
    if hadJournalDamage {
      // An older journal can still list a retired chunk, and so hide the newer chunk in its slot.
      node.hasForgotten = true
      fleet.update(node.id) { history in
        history.reportedEpoch = min(history.reportedEpoch, process.machine.volumeEpoch)
        for g in history.segments.indices where process.machine.status(of: ProtectionGroupID(UInt32(g))) == nil {
          history.segments[g].exists = false
        }
      }
    }
    guard !node.hasForgotten else { return }
    let (known, lastSealed): (Set<LSN>, UInt64) = (Set(indexed.map(\.lsn)), process.machine.journaled.lastSealed)
    let layout: DiskLayout = process.machine.layout
    for record in device.intactRecords(chunkSize: layout.chunkSize) where record.chunk > lastSealed {
      // A block that a misdirected write has put into another slot than its chunk's is lost.
      let start: UInt64? = layout.chunks.first { $0.sequence == record.chunk }?.records.offset
      if let start, Int(start) / layout.chunkSize != record.slot { continue }
      let (lsn, history): (LSN, SegmentHistory) = (record.header.lsn, fleet[node.id][record.header.group])
      guard lsn <= history.scl, !known.contains(lsn) else { continue }
      return verdicts.report(
        .machine, "\(node.id) starts without its record \(lsn), which is intact in chunk \(record.chunk)")
    }
  }

  /// Whether a segment reports a lower SCL only because its start could not read an index, which it reads again later.
  func awaitsIndex(_ node: SimulatedNode, _ group: ProtectionGroupID, _ status: SegmentStatus) -> Bool {
    node.hadStartErrors && node.process?.machine.isRebuilding(group) == true && status.scl < fleet[node.id][group].scl
  }
}
