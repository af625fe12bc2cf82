import Borealis
import BorealisCore
import BorealisMetadataStore
import Testing

@Suite struct UnreadableMetadataTests {
  private struct UnavailableStore: MetadataStore {
    let failure = MetadataStoreError(.unavailable, "the store is offline")
    func load() throws(MetadataStoreError) -> VolumeMetadata? { throw failure }
    func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { throw failure }
    func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { throw failure }
    func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch { throw failure }
  }

  @Test func emptyDisksAreNotFormatted() {
    do throws(StorageBackendError) {
      let fleet = try StorageFleet(
        volume: VolumeID(1), topology: StorageFleet.topology(for: AuroraPolicy()), metadataStore: UnavailableStore()
      ) { _ throws(StorageBackendError) in InMemoryStorageBackend() }
      fleet.stop()
      Issue.record("The nodes started although the volume may exist.")
    } catch {
      #expect(error.code == .cannotOpen)
      #expect(error.detail.contains("the store is offline"))
    }
  }
}
