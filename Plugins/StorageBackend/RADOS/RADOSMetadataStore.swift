#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisStorageBackend
  import BorealisSystem

  /// A volume's metadata in one object of a pool, which is only replaced where it still holds what was read.
  ///
  /// Every call blocks, for `RADOSOptions.answerLimit` at most; what it returned is durable. After `.unavailable` a
  /// change may or may not have been made.
  public final class RADOSMetadataStore: MetadataStore {
    private let objects: RADOSObjects
    static let object = "volume.meta"
    /// How often a change is tried that others keep overtaking.
    private static let attemptsMax = 32

    /// Uses the object of the volume that `options` describes, on a connection of its own; blocks.
    ///
    /// - Throws: `.cannotOpen` where Ceph cannot be reached, does not let the user in, or has no such pool.
    public convenience init(_ options: RADOSOptions) throws(StorageBackendError) {
      self.init(try RADOSObjects(RADOSConnection(options), pool: options.pool))
    }
    init(_ objects: RADOSObjects) { self.objects = objects }

    private var place: String { objects.place(of: Self.object) }

    /// The metadata of the volume; nil where there is none, `.corrupt` where it fails its checksum.
    public func load() throws(MetadataStoreError) -> VolumeMetadata? { try read().metadata }

    /// Records a new volume, or one whose creation was not finished.
    public func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(metadata)) }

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

    private func read() throws(MetadataStoreError) -> (bytes: [UInt8], metadata: VolumeMetadata?) {
      let bytes: [UInt8]
      do throws(RADOSFailure) {
        bytes = try objects.inTime { [objects] () throws(RADOSFailure) in try objects.contents(of: Self.object) }
      } catch { throw error.ofMetadata }
      return (bytes, bytes.isEmpty ? nil : try VolumeMetadata(CheckedRecord(bytes, at: place)))
    }

    /// Makes the change, and begins again where somebody else was first.
    private func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
      for _ in 0..<Self.attemptsMax {
        let (bytes, found) = try read()
        let new = try change.applied(to: found, in: place)
        // A record ends with its checksum, so one that begins with all bytes of another one is that one.
        let condition = found == nil ? ObjectChange().ifMissing() : ObjectChange().ifPresent().ifBeginning(with: bytes)
        let swap = condition.replace(with: new.record.text)
        do throws(RADOSFailure) {
          try objects.inTime { [objects] () throws(RADOSFailure) in
            try objects.perform(swap, on: Self.object, whenFull: .force)
          }
          return new
        } catch {
          guard [EEXIST, ENOENT].contains(error.number) || error.number >= ObjectChange.mismatch else {
            throw error.ofMetadata
          }
        }
      }
      throw MetadataStoreError(.conflict, "\(place) was changed by others again and again")
    }
  }
#endif
