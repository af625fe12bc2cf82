import BorealisConformance
import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import Testing

/// Runs a test that blocks on a thread of its own, since other suites need the few threads of Swift's pool.
func offThePool(_ body: @escaping @Sendable () throws -> Void) async throws { try await onThread(throwing: body) }

@Suite struct ClusterStoreTests {
  @Test(arguments: ClusterStoreConformance.checks)
  func theStoreInMemoryConforms(check: ClusterStoreConformance.Check) async throws {
    let store = InMemoryClusterStore()
    try await offThePool { try check.run { store } }
  }

  @Test(arguments: MetadataStoreConformance.checks)
  func metadataUnderAKeyConform(check: MetadataStoreConformance.Check) async throws {
    let store = InMemoryClusterStore()
    try await offThePool { try check.run { KeyedMetadataStore(store, key: "volume") } }
  }

  @Test(arguments: zip([FlawedStore.Flaw.staleReads, .swapsInTwoSteps, .losesWrites], [1, 3, 4]))
  func aFlawedStoreIsRejected(flaw: FlawedStore.Flaw, check: Int) async {
    await #expect(throws: ConformanceFailure.self) {
      // A planted race shows only in a run whose threads overlap.
      for _ in 0..<(flaw == .swapsInTwoSteps ? 100 : 1) {
        let shared = InMemoryClusterStore()
        try await offThePool { try ClusterStoreConformance.checks[check].run { FlawedStore(flaw, shared) } }
      }
    }
  }

  @Test func aSwapThatSaysFalseAndHasHappenedGivesNoEpoch() throws {
    let shared = InMemoryClusterStore()
    let sound = KeyedMetadataStore(shared, key: "volume")
    var unlucky: KeyedMetadataStore { KeyedMetadataStore(FlawedStore(.losesFirstAnswer, shared), key: "volume") }
    var metadata = VolumeMetadata(
      volume: VolumeID(7), epoch: .zero, pageSize: 4096, extentPages: 8, groupPages: 64, policy: "p", allocationLimit: 9
    )
    metadata.isBeingCreated = true
    try unlucky.create(metadata)
    #expect(try sound.load()?.epoch == VolumeEpoch(1))
    #expect(
      #expect(throws: MetadataStoreError.self) { try unlucky.finishCreation(at: VolumeEpoch(1)) }?.code == .conflict)
    #expect(try sound.load()?.isBeingCreated == false)
    #expect(
      #expect(throws: MetadataStoreError.self) { try unlucky.advanceEpoch(from: VolumeEpoch(1)) }?.code == .conflict)
    #expect(try sound.advanceEpoch(from: VolumeEpoch(2)) == VolumeEpoch(3))
  }
}

/// One opening of a shared store, with a flaw.
final class FlawedStore: ClusterStore {
  enum Flaw { case losesWrites, staleReads, swapsInTwoSteps, losesFirstAnswer }
  private let flaw: Flaw
  private let shared: InMemoryClusterStore
  private let own = InMemoryClusterStore()
  private let seen = Guarded<[String: String?]>([:])
  private let hasSwapped = Guarded(false)

  init(_ flaw: Flaw, _ shared: InMemoryClusterStore) { (self.flaw, self.shared) = (flaw, shared) }

  func value(of key: String) -> String? {
    if flaw == .losesWrites { return own.value(of: key) }
    guard flaw == .staleReads else { return shared.value(of: key) }
    return seen.withLock { seen in
      if let known = seen[key] { return known }
      return seen.updateValue(shared.value(of: key), forKey: key) ?? shared.value(of: key)
    }
  }

  func replace(_ key: String, expecting old: String?, with new: String) -> Bool {
    switch flaw {
    case .losesWrites: return own.replace(key, expecting: old, with: new)
    case .staleReads:
      seen.withLock { $0[key] = nil }
      return shared.replace(key, expecting: old, with: new)
    case .swapsInTwoSteps:
      guard shared.value(of: key) == old else { return false }
      usleep(5000)
      while !shared.replace(key, expecting: shared.value(of: key), with: new) {}
      return true
    case .losesFirstAnswer:
      defer { hasSwapped.withLock { $0 = true } }
      return shared.replace(key, expecting: old, with: new) && hasSwapped.withLock { $0 }
    }
  }
}
