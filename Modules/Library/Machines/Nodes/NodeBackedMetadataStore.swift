import Borealis

/// A store of a volume's metadata that may forget: the machines of the storage nodes fill it again.
///
/// They keep the volume's shape from its creation on, and tell the epochs that they have promised.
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
    guard let found, !found.isBeingCreated, found.volume != roster.volumeID else { return found }
    throw MetadataStoreError(
      .corrupt, "the metadata belongs to a different volume than the one on the storage nodes",
      advice:
        "check the node addresses; if the cluster was recreated, delete the old metadata (volume.meta, or its keys in etcd)"
    )
  }
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) {
    // Where the volume exists, this has the store say so.
    _ = try load()
    try store.create(metadata)
  }
  /// Has all machines keep the shape first: from then on none of them is taken for new when it is empty.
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
  /// A writer's number on the network is its epoch, so one that the nodes have promised is not even tried.
  func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    let promised = link.nodes().values.compactMap { $0.running?.promisedEpoch }.max() ?? 0
    return try store.advanceEpoch(from: from, atLeast: max(atLeast, VolumeEpoch(promised).next))
  }
}
