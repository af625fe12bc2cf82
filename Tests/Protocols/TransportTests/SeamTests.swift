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

  @Test(arguments: zip(BrokenTransport.Flaw.allCases, [0, 1, 1, 2, 3, 4, 5]))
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

  @Test(arguments: MetadataStoreConformance.checks)
  func aStoreConformsWithAndWithoutTheOptionalChanges(check: MetadataStoreConformance.Check) throws {
    let (changing, shared) = (ChangingStore(nil), InMemoryMetadataStore())
    try check.run { changing }
    try check.run { BrokenStore(nil, shared) }
  }
  @Test(arguments: zip(ChangingStore.Flaw.allCases, [5, 5, 6]))
  func aStoreThatLosesChangesIsRejected(flaw: ChangingStore.Flaw, check: Int) {
    #expect(throws: ConformanceFailure.self) {
      for _ in 0..<(flaw == .loadsAndThenStores ? 100 : 1) {
        let store = ChangingStore(flaw)
        try MetadataStoreConformance.checks[check].run { store }
      }
    }
  }
  /// The suite accepts the default, which would replace an implementation whose signature differs.
  @Test func theBuiltInStoresImplementTheOptionalChanges() throws {
    try withTemporaryDirectory { path in
      let stores: [any MetadataStore] = [
        InMemoryMetadataStore(), KeyedMetadataStore(InMemoryClusterStore(), key: "a"),
        FileMetadataStore(directory: path),
      ]
      for store in stores {
        let error = #expect(throws: MetadataStoreError.self) { try store.change(.exclude([NodeID(1)])) }
        #expect(error?.code == .notFound)
      }
    }
  }
}

final class BrokenTransport: Transport {
  enum Flaw: CaseIterable {
    case sendsOnlyTheFirst, cutsLongMessages, sendsToAll, neverUnregisters, countsNoDrops, holdsALock,
      reportsNoLevelAsZero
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
  var activeFormatLevel: Int? { flaw == .reportsNoLevelAsZero ? 0 : nil }
  var statistics: TransportStatistics { flaw == .countsNoDrops ? TransportStatistics() : base.statistics }
}

final class BrokenStore: MetadataStore {
  enum Flaw: CaseIterable {
    case hidesConflicts, finishesAnyCreation, comparesNothing, comparesAndThenSwaps, readsStale
  }
  private let flaw: Flaw?
  private let base: InMemoryMetadataStore
  private let seen = Mutex<VolumeMetadata?>(nil)
  init(_ flaw: Flaw?, _ base: InMemoryMetadataStore) { (self.flaw, self.base) = (flaw, base) }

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

/// A store that implements all changes with `change`, with one flaw or none.
final class ChangingStore: MetadataStore {
  enum Flaw: CaseIterable { case dropsLostNodes, dropsTheFormatLevel, loadsAndThenStores }
  private let flaw: Flaw?
  private let stored = Mutex<VolumeMetadata?>(nil)
  init(_ flaw: Flaw?) { self.flaw = flaw }

  func load() throws(MetadataStoreError) -> VolumeMetadata? { stored.withLock { $0 } }
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(metadata)) }
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: .zero)).epoch
  }
  func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    let earlier = try load()
    if flaw == .loadsAndThenStores { usleep(2000) }
    return try stored.withLock { stored throws(MetadataStoreError) in
      let new = try change.applied(to: flaw == .loadsAndThenStores ? earlier : stored, in: "the test")
      stored = new
      if flaw == .dropsLostNodes { stored?.lostNodes = [] }
      if flaw == .dropsTheFormatLevel { stored?.formatLevel = 1 }
      return new
    }
  }
}
