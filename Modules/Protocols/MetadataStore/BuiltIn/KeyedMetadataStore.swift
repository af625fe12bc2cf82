import BorealisCore

/// Stores a volume's metadata as a checksummed text (`CheckedRecord`) under one key of a `ClusterStore`.
///
/// Each change reads the key, attempts a compare-and-swap, and starts over if that returns false. After a lost reply, a
/// swap can return false although it took effect. The retry then mistakes its own result for another process's change,
/// and fails with `.conflict`. The exception is `create` with `isBeingCreated` set: a volume in that state may be
/// replaced, so the retry records it again with the next epoch. In either case an epoch can go unused, but is never
/// issued twice.
package struct KeyedMetadataStore: MetadataStore {
  private let store: any ClusterStore
  private let key: String

  /// Creates the store without reading the key.
  package init(_ store: any ClusterStore, key: String) { (self.store, self.key) = (store, key) }

  /// The metadata of the volume, or nil if there is none.
  package func load() throws(MetadataStoreError) -> VolumeMetadata? { try read().metadata }
  /// Records a new volume.
  package func create(_ new: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(new)) }
  /// Marks the creation of the volume as finished.
  package func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }
  /// Increments the epoch with a compare-and-swap.
  package func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }
  /// Advances the epoch to at least `atLeast` with one compare-and-swap.
  package func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  private func read() throws(MetadataStoreError) -> (text: String?, metadata: VolumeMetadata?) {
    guard let text = try store.value(of: key) else { return (nil, nil) }
    return (text, try VolumeMetadata(CheckedRecord(Array(text.utf8), at: "the key \(key)")))
  }
  /// Applies a change atomically, and returns the new metadata.
  package func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    while true {
      let (text, current) = try read()
      let new = try change.applied(to: current, in: "the key \(key)")
      if try store.replace(key, expecting: text, with: new.record.text) { return new }
    }
  }
}
