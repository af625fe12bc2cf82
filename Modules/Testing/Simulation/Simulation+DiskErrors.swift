import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

/// The state of the faults of disks.
struct DiskFaultState {
  /// The generator of each kind of fault; the dictionary must not be iterated.
  var generators: [String: DeterministicGenerator] = [:]
  /// Whether the next compaction of a journal is followed by damage.
  var awaitsCompaction: Bool = false
  /// Whether the next chunk that a node coalesces is damaged meanwhile.
  var awaitsCoalescing: Bool = false
  /// The member whose damage recurs until it is replaced.
  var recurring: (node: Int, group: ProtectionGroupID)?
  var rollback: Rollback?
}

// Makes writes, syncs and the reads of a start fail. These faults have no budget, because they destroy no durable data.
extension Simulation {
  private static let failingChanges: String = "an injected failure"
  private static let failingReads: String = "an injected failure during the start"

  /// Returns a new generator from the sequence of one kind of fault.
  func generator(of fault: String) -> DeterministicGenerator {
    diskFaults.generators[fault, default: options.draws(fault)].fork()
  }

  func prepareForDiskFaults(_ node: SimulatedNode) {
    if options.injects("lost-write") || options.injects("misdirected-write") { node.disk.device.recentWrites = [] }
    var chance: DeterministicGenerator = generator(of: "kind of backend")
    node.disk.device.rejectsChangesAfterFailedSync = chance.chance(1, in: 2)
  }

  /// Makes some of the next writes of one node fail, completely or in part.
  func failWrites() -> Bool {
    var chance: DeterministicGenerator = generator(of: "failed-write")
    let kinds: [StorageOperationKind] = [.write, .write, .write, .write, .reserve, .release, .truncate]
    let operation: StorageOperationKind = kinds[chance.index(kinds.count)]
    let isTorn: Bool = operation == .write && chance.chance(1, in: 2)
    return fail(operation, isTorn ? .tear(sectors: nil) : .fail(.inputOutput), &chance)
  }
  /// Makes some of the next syncs of one node fail, and usually lose their data.
  func failSyncs() -> Bool {
    var chance: DeterministicGenerator = generator(of: "failed-sync")
    return fail(.sync, chance.chance(3, in: 4) ? .failAndForget : .fail(.inputOutput), &chance)
  }
  private func fail(
    _ operation: StorageOperationKind, _ effect: StorageFault.Effect, _ chance: inout DeterministicGenerator
  ) -> Bool {
    let node: SimulatedNode = nodes[chance.index(nodes.count)]
    guard !node.isLost else { return false }
    let file: StorageFile? = chance.chance(1, in: 3) ? nil : StorageFile.allCases[chance.index(4)]
    let (skipping, times): (Int, Int) = (chance.index(6), chance.chance(2, in: 3) ? 1 : 2 + chance.index(3))
    node.disk.backend.inject(
      StorageFault(
        Self.failingChanges, file: file, operation: operation, skipping: skipping, times: times, effect: effect))
    story.note(now, "\(times) calls of \(operation) on \(node.id) will fail in \(file?.description ?? "any file")")
    return true
  }
  func endDiskErrors() {
    for node in nodes {
      node.disk.backend.removeFaults(labelled: Self.failingChanges)
      node.failingStarts = 0
    }
  }

  /// Restarts a node some time after a job has failed with an I/O error, as `StorageFleet` does.
  func restartAfterDiskFailure(_ i: Int) {
    let (node, incarnation): (SimulatedNode, UInt32) = (nodes[i], nodes[i].incarnation)
    guard node.restartScheduledIn != incarnation else { return }
    node.restartScheduledIn = incarnation
    var chance: DeterministicGenerator = generator(of: "restart after a failure")
    // The pause is usually longer than `diskRetryInterval`, so that the node tries its disk again first.
    after(chance.within(5_000_000...200_000_000)) { simulation in
      guard node.incarnation == incarnation else { return }
      simulation.story.note(simulation.now, "\(node.id) is restarted because its disk has failed")
      simulation.crashNode(i, powerLoss: false, restartAfter: 100_000)
    }
  }

  /// Restarts a node, and makes reads fail during its next starts.
  func failStart() -> Bool {
    var chance: DeterministicGenerator = generator(of: "start-read-error")
    let i: Int = chance.index(nodes.count)
    guard !nodes[i].isLost else { return false }
    nodes[i].failingStarts = 1 + chance.index(2)
    if nodes[i].isUp { crashNode(i, powerLoss: chance.chance(1, in: 2), restartAfter: chance.within(1...20_000_000)) }
    return true
  }
  /// Calls `start`, during which one read or all reads from a random one on fail if the node has `failingStarts`.
  func withStartErrors(of node: SimulatedNode, _ start: () throws(StorageBackendError) -> StorageNode)
    throws(StorageBackendError) -> StorageNode
  {
    guard node.failingStarts > 0 else { return try start() }
    var chance: DeterministicGenerator = generator(of: "start-read-error")
    node.failingStarts -= 1
    node.hadStartErrors = true
    node.disk.backend.inject(
      StorageFault(
        Self.failingReads, file: chance.chance(2, in: 3) ? .log : nil, operation: .read,
        skipping: chance.index(2 << chance.index(7)), times: chance.chance(1, in: 2) ? 1 : nil,
        effect: .fail(.inputOutput)))
    defer { node.disk.backend.removeFaults(labelled: Self.failingReads) }
    return try start()
  }
}
