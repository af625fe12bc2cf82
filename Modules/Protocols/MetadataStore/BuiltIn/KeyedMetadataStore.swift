public import BorealisCore

/// A volume's metadata under one key of a `ClusterStore`, as the text of `volume.meta`.
///
/// A swap that says false may have happened. The change is then judged anew against its own result: it ends in
/// `.conflict`, or an unfinished creation is replaced once more. An epoch may so stay unused, but none is given twice.
public struct KeyedMetadataStore: MetadataStore {
  private let store: any ClusterStore
  private let key: String

  /// Names the place; nothing is read yet.
  public init(_ store: any ClusterStore, key: String) { (self.store, self.key) = (store, key) }

  /// The metadata of the volume; nil where there is none.
  public func load() throws(MetadataStoreError) -> VolumeMetadata? { try read().metadata }
  /// Records a new volume.
  public func create(_ new: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(new)) }
  /// Ends the creation.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }
  /// Compare-and-swap of the epoch.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }
  /// The same in one step, to an epoch that is not below `atLeast`.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  private func read() throws(MetadataStoreError) -> (text: String?, metadata: VolumeMetadata?) {
    guard let text = try store.value(of: key) else { return (nil, nil) }
    return (text, try VolumeMetadata(CheckedRecord(Array(text.utf8), at: "the key \(key)")))
  }
  private func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    while true {
      let (text, current) = try read()
      let new = try change.applied(to: current, in: "the key \(key)")
      if try store.replace(key, expecting: text, with: new.record.text) { return new }
    }
  }
}
