import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

/// The progress of a rollback of all disks but that of one node, the *witness*.
struct Rollback {
  enum Step { case committing, recovering, exporting, rejoining, done }
  var step: Step = .committing
  var chance: DeterministicGenerator
  let witness: Int
  let snapshots: [SimulatedDevice.Snapshot]
  /// The VDL of the snapshots.
  let start: LSN
  var commitsLeft: Int
  /// The pages after the last commit.
  var pages: [[UInt8]] = []
  /// Whether the witness has acknowledged commits that it must save.
  var mustExport: Bool = false
}

// Rolls disks back to an older copy, and checks that the remaining node saves the commits that recovery then voids.
//
// This fault is outside the fault model and loses acknowledged commits, so it follows all other checks of a run.
extension Simulation {
  /// Performs the next step of the rollback, and returns whether it has ended or the run has none.
  func advanceRollback() -> Bool {
    guard var rollback = diskFaults.rollback ?? beginRollback() else { return true }
    defer { diskFaults.rollback = rollback }
    diskFaults.rollback = rollback
    let witness: SimulatedNode = nodes[rollback.witness]
    liveness.waitingFor = "the rollback of the disks beside \(witness.id) is \(rollback.step)"
    switch rollback.step {
    case .committing: commitBeforeRollback(&rollback)
    case .recovering:
      guard newestWriter != nil else { break }
      witness.isHeldDown = false
      startNode(rollback.witness)
      guard let process = witness.process else { break }
      let vdl: LSN =
        process.machine.configurations.compactMap { process.machine.status(of: $0.group)?.knownVDL }.max() ?? .zero
      rollback.mustExport = vdl > rollback.start && !recordsToSave(rollback).isEmpty
      rollback.step = .exporting
    case .exporting, .rejoining:
      guard let process = witness.process, witness.lanes[Int(StorageLane.background.rawValue)].job == nil else { break }
      if let lost = process.machine.unsavedLostCommits {
        rollback.step = export(lost, rollback) && process.machine.lostCommitsWereSaved() ? .rejoining : .done
      } else if process.machine.journaled.truncation.epoch >= ledger.void.epoch {
        verdicts.require(
          rollback.step == .rejoining || !rollback.mustExport, .machine,
          "\(witness.id) discards acknowledged commits after \(rollback.start) without saving them")
        rollback.step = .done
      }
    case .done: return true
    }
    return false
  }

  /// Copies the disks; a run with a backup has no rollback, because its backup would keep the voided commits.
  private func beginRollback() -> Rollback? {
    guard options.injects("rollback"), !options.isBackedUp, let writer = newestWriter else { return nil }
    // With any other planted bug, the nodes do not look for lost commits.
    guard options.plantedBug == nil || options.plantedBug == .exportStopsAtDamagedLog else { return nil }
    var chance: DeterministicGenerator = generator(of: "rollback")
    let groups: [GroupConfiguration] = configurations(of: writer)
    guard let witness = chance.element(of: groups.flatMap(\.members))?.node, !fleet[witness].isLost else { return nil }
    for group in groups {
      let others: MemberSet = fleet.existing(group).filter(group.members) { $0.node != witness }
      guard group.pending == nil, group.isWriteQuorum(others) else { return nil }
    }
    story.note(now, "the disks are copied at VDL \(writer.vdl)")
    liveness.deadline = now.advanced(byNanoseconds: options.livenessTime)
    return Rollback(
      chance: chance, witness: Int(witness.value) - 1, snapshots: nodes.map { $0.disk.device.snapshot() },
      start: writer.vdl, commitsLeft: 2 + chance.index(30))
  }

  private func commitBeforeRollback(_ rollback: inout Rollback) {
    guard let writer = newestWriter, writer.waiters.isEmpty else { return }
    // The lost commits stay within the range that recovery voids, which is millions of records in production.
    if rollback.commitsLeft > 0, writer.nextLSN.value + 8 < rollback.start.value + options.allocationLimit {
      let pages: [Int] = (0..<oracle.pageCount).filter { ledger.group(of: oracle.page($0)) != nil }
      let bytes: Int = rollback.chance.chance(1, in: 3) ? options.pageSize : 16
      if let page = rollback.chance.element(of: pages) { _ = commit([drawWrite(page, bytes: bytes)], on: writer) }
      return rollback.commitsLeft -= 1
    }
    let witness: SimulatedNode = nodes[rollback.witness]
    guard let process = witness.process, witness.isIdle else { return }
    for group in configurations(of: writer) where group.index(of: witness.id) != nil {
      guard process.machine.status(of: group.group)?.scl == ledger.tail(group.group, at: writer.vdl) else { return }
    }
    rollback.pages = (0..<oracle.pageCount).map { oracle.contents($0, at: writer.vdl) }
    if options.injects("block-damage"),
      let text = Self.damageLog(witness.disk.device, process.machine.layout, &rollback.chance)
    {
      fleet.update(witness.id) { $0.hasRot = true }
      story.note(now, "\(witness.id) \(text)")
    }
    story.note(now, "all disks but that of \(witness.id) are rolled back from VDL \(writer.vdl) to \(rollback.start)")
    verdicts = ViolationLog(ignored: options.ignoredInvariants.union([.i1, .i2, .prefix]))
    witness.isHeldDown = true
    for (i, snapshot) in rollback.snapshots.enumerated() where !nodes[i].isLost {
      crashNode(i, powerLoss: true, restartAfter: 1_000_000)
      guard i != rollback.witness else { continue }
      // The history of the node no longer applies.
      nodes[i].hasForgotten = true
      do throws(StorageBackendError) { try nodes[i].disk.device.restore(snapshot) } catch {
        verdicts.report(.machine, "the disk of \(nodes[i].id) cannot be rolled back: \(error)")
      }
    }
    metadata.isAvailable = true
    for reader in readers { end(reader) }
    for writer in writers { end(writer) }
    rollback.step = .recovering
  }

  /// Returns the voided records that are intact on the witness's disk and that it has not coalesced.
  private func recordsToSave(_ rollback: Rollback) -> [LSN] {
    let witness: SimulatedNode = nodes[rollback.witness]
    guard let process = witness.process else { return [] }
    return witness.disk.device.intactRecords(chunkSize: process.machine.layout.chunkSize).map(\.header).filter {
      $0.lsn > max(rollback.start, process.machine.status(of: $0.group)?.gcPoint ?? .max)
    }.map(\.lsn)
  }

  /// Reads the lost commits as `StorageFleet` does and checks them, or returns false if damage prevents that.
  private func export(_ lost: LostCommits, _ rollback: Rollback) -> Bool {
    let witness: SimulatedNode = nodes[rollback.witness]
    let (isDamaged, expected): (Bool, [LSN]) = (fleet[witness.id].hasRot, recordsToSave(rollback))
    var file: [UInt8] = []
    do throws(StoreReadError) {
      while let records = try witness.process?.machine.nextLostRecords() { file += records }
    } catch {
      verdicts.require(isDamaged, .machine, "\(witness.id) cannot save its lost commits: \(error)")
      story.note(now, "\(witness.id) is stopped, because it cannot save its lost commits: \(error)")
      return false
    }
    var saved: [(header: RecordHeader, payload: [UInt8])] = []
    do throws(DecodeError) {
      try RecordBatch(file).forEach(verifying: true) { saved.append(($0, Array($1[RecordHeader.encodedSize...]))) }
    } catch { verdicts.report(.machine, "\(witness.id) saves a malformed record: \(error)") }
    saved.sort { $0.header.lsn < $1.header.lsn }
    story.note(now, "\(witness.id) saves \(saved.count) records after \(lost.after)")
    verdicts.require(
      lost.after == rollback.start, .machine,
      "\(witness.id) saves the commits after \(lost.after), not \(rollback.start)")
    for lsn in expected where !saved.contains(where: { $0.header.lsn == lsn }) {
      verdicts.report(.machine, "\(witness.id) does not save the lost record \(lsn), which is intact")
    }
    guard !isDamaged else { return true }
    // Apply the file as `borealis restore --lost-commits` does.
    var pages: [[UInt8]] = (0..<oracle.pageCount).map { oracle.contents($0, at: rollback.start) }
    for (header, payload) in LostCommits.needed(of: saved.map(\.header)).map({ saved[$0] }) {
      guard let index = oracle.index(of: header.page), lost.groups.contains(header.group) else { continue }
      let isApplied: Bool = pages[index].withUnsafeMutableBytes { page in
        payload.withUnsafeBytes { (try? RecordPayload.apply(kind: header.kind, payload: $0, to: page)) != nil }
      }
      verdicts.require(isApplied, .machine, "the saved record \(header.lsn) of \(witness.id) does not apply")
    }
    for index in pages.indices where pages[index] != rollback.pages[index] {
      guard let group = ledger.group(of: oracle.page(index)), lost.groups.contains(group) else { continue }
      verdicts.report(.machine, "the commits that \(witness.id) saves do not restore page \(oracle.page(index))")
    }
    return true
  }
}
