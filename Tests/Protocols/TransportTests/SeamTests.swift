import BorealisTestSupport
import Borealis
import BorealisConformance
import BorealisSystem
import Foundation
import Synchronization
import Testing

/// The suites of transports and metadata stores: what is built in passes, and what is broken does not.
@Suite struct SeamTests {
  @Test(arguments: TransportConformance.checks)
  func theTransportInProcessConforms(check: TransportConformance.Check) throws {
    let transport = InProcessTransport()
    try check.run(transport, transport)
  }
  @Test(arguments: MetadataStoreConformance.checks)
  func storesConform(check: MetadataStoreConformance.Check) throws {
    let memory = InMemoryMetadataStore()
    try check.run { memory }
    try withTemporaryDirectory { path in try check.run { FileMetadataStore(directory: path) } }
  }

  @Test(arguments: zip(BrokenTransport.Flaw.allCases, [0, 1, 1, 2, 3, 4]))
  func aBrokenTransportIsRejected(flaw: BrokenTransport.Flaw, check: Int) {
    let broken = BrokenTransport(flaw)
    #expect(throws: ConformanceFailure.self) {
      try TransportConformance.checks[check].run(broken, broken, patience: .milliseconds(500))
    }
  }
  @Test(arguments: zip(BrokenStore.Flaw.allCases, [0, 1, 2, 3, 4]))
  func aBrokenStoreIsRejected(flaw: BrokenStore.Flaw, check: Int) {
    #expect(throws: ConformanceFailure.self) {
      // A planted race shows only in a run whose threads overlap.
      for _ in 0..<(flaw == .comparesAndThenSwaps ? 100 : 1) {
        let shared = InMemoryMetadataStore()
        try MetadataStoreConformance.checks[check].run { BrokenStore(flaw, shared) }
      }
    }
  }
}

final class BrokenTransport: Transport {
  enum Flaw: CaseIterable {
    case sendsOnlyTheFirst, cutsLongMessages, sendsToAll, neverUnregisters, countsNoDrops, holdsALock
  }
  private let flaw: Flaw
  private let base = InProcessTransport()
  private let lock = Guarded(())
  init(_ flaw: Flaw) { self.flaw = flaw }

  func register(_ peer: PeerID, _ receiver: any MessageReceiver) { base.register(peer, receiver) }
  func unregister(_ peer: PeerID) { if flaw != .neverUnregisters { base.unregister(peer) } }
  func send(_ bytes: [UInt8], to peer: PeerID) {
    if flaw == .holdsALock { return lock.withLock { _ in base.send(bytes, to: peer) } }
    if flaw == .sendsToAll { base.send(bytes, to: .instance(2)) }
    base.send(flaw == .cutsLongMessages ? Array(bytes.prefix(65_536)) : bytes, to: peer)
  }
  func send(_ messages: [Outgoing]) { base.send(flaw == .sendsOnlyTheFirst ? Array(messages.prefix(1)) : messages) }
  var statistics: TransportStatistics { flaw == .countsNoDrops ? TransportStatistics() : base.statistics }
}

final class BrokenStore: MetadataStore {
  enum Flaw: CaseIterable {
    case hidesConflicts, finishesAnyCreation, comparesNothing, comparesAndThenSwaps, readsStale
  }
  private let flaw: Flaw
  private let base: InMemoryMetadataStore
  private let seen = Mutex<VolumeMetadata?>(nil)
  init(_ flaw: Flaw, _ base: InMemoryMetadataStore) { (self.flaw, self.base) = (flaw, base) }

  func load() throws(MetadataStoreError) -> VolumeMetadata? {
    let now = try base.load()
    return seen.withLock { seen in
      if seen == nil || flaw != .readsStale { seen = now }
      return seen
    }
  }
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) {
    do { try base.create(metadata) } catch { if flaw != .hidesConflicts { throw error } }
  }
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) {
    try base.finishCreation(at: flaw == .finishesAnyCreation ? try base.load()?.epoch ?? epoch : epoch)
  }
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    if flaw == .comparesAndThenSwaps, try base.load()?.epoch == from {
      usleep(20_000)
      _ = try? base.advanceEpoch(from: from)
      return from.next
    }
    return try base.advanceEpoch(from: flaw == .comparesNothing ? try base.load()?.epoch ?? from : from)
  }
}
