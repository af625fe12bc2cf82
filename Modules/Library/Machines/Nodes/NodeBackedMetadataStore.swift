import Borealis

/// Wraps a metadata store that may lose its contents, and restores them from the storage machines.
///
/// The machines store the metadata with which the volume was created, and report the epochs that they have promised.
struct NodeBackedMetadataStore: MetadataStore {
  private let store: any MetadataStore
  private let link: NodeLink

  init(_ store: any MetadataStore, link: NodeLink) { (self.store, self.link) = (store, link) }

  func load() throws(MetadataStoreError) -> VolumeMetadata? {
    var found = try store.load()
    guard let roster = link.roster else { return found }
    if found?.isBeingCreated != false, let text = roster.metadata {
      let created = try VolumeMetadata(CheckedRecord(Array(text.utf8), at: "the storage nodes' node.json"))
      do { try store.create(created) } catch { guard error.code == .conflict else { throw error } }
      found = try store.load()
    }
    guard let found, !found.isBeingCreated else { return found }
    guard found.volume != roster.volumeID else { return exchangingLostNodes(found, roster) }
    throw MetadataStoreError(
      .corrupt, "the metadata belongs to a different volume than the one on the storage nodes",
      advice:
        "check the node addresses; if the cluster was recreated, delete the old metadata (volume.meta, or its keys in etcd)"
    )
  }
  /// Copies the nodes that were declared lost from the store to the machines and back, and returns them all.
  ///
  /// Recovery ignores those nodes even if a copy fails, which the next call then tries again.
  private func exchangingLostNodes(_ stored: VolumeMetadata, _ roster: Roster) -> VolumeMetadata {
    var metadata = stored
    metadata.lostNodes = DeclaredLosses.excluded(metadata: stored.lostNodes, journals: [roster.lostNodes])
    if metadata.lostNodes != roster.lostNodes { _ = link.exclude(metadata.lostNodes) }
    if metadata.lostNodes != stored.lostNodes { _ = try? change(.exclude(metadata.lostNodes)) }
    return metadata
  }
  func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata { try store.change(change) }
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) {
    // If the volume exists, loading restores its metadata, so that the creation fails with a conflict.
    _ = try load()
    try store.create(metadata)
  }
  /// Stores the metadata on all machines before it marks the volume as created.
  ///
  /// The stored metadata proves that the volume exists. A machine that is later found empty is therefore recognized as
  /// one that has lost its disk, and is not mistaken for a machine of a new volume.
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) {
    if var created = try store.load(), created.isBeingCreated, created.epoch == epoch, var roster = link.roster {
      created.isBeingCreated = false
      roster.metadata = roster.metadata ?? created.record.text
      for address in link.addresses {
        do { try link.ask(address, .learn(roster)) } catch {
          throw MetadataStoreError(.unavailable, error.detail, advice: error.advice)
        }
      }
    }
    try store.finishCreation(at: epoch)
  }
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }
  /// Advances the epoch beyond all epochs that the nodes report as promised.
  ///
  /// A store that has lost its contents could otherwise issue an epoch again. A writer's peer ID is derived from its
  /// epoch, so a writer that reused an epoch could receive the messages for the earlier writer of that epoch. This
  /// could happen even before the nodes reject the reused epoch.
  func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    let promised = link.nodes().values.compactMap { $0.running?.promisedEpoch }.max() ?? 0
    return try store.advanceEpoch(from: from, atLeast: max(atLeast, VolumeEpoch(promised).next))
  }
}
