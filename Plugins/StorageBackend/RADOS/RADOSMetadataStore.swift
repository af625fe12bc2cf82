#if RADOS
  import BorealisCore
  import BorealisMetadataStore
  import BorealisStorageBackend
  import BorealisSystem

  /// A metadata store that keeps a volume's metadata in one Ceph object and updates it by compare-and-swap.
  ///
  /// Every call blocks, and each of its requests to Ceph times out after `RADOSOptions.answerLimit`. A successful
  /// change is durable. After `.unavailable`, a change may or may not have been applied.
  package final class RADOSMetadataStore: MetadataStore {
    private let objects: RADOSObjects
    static let object = "volume.meta"
    /// The maximum number of compare-and-swap attempts.
    private static let attemptsMax = 32

    /// Opens the store of the volume that `options` describes on a dedicated connection, blocking until it is
    /// connected.
    ///
    /// - Throws: `.cannotOpen` if Ceph is unreachable, rejects the user, or does not have the pool.
    package convenience init(_ options: RADOSOptions) throws(StorageBackendError) {
      self.init(try RADOSObjects(RADOSConnection(options), pool: options.pool))
    }
    init(_ objects: RADOSObjects) { self.objects = objects }

    private var place: String { objects.place(of: Self.object) }

    /// Returns the volume's metadata, or nil if there is none.
    ///
    /// - Throws: `.corrupt` if the checksum does not match, or `.unavailable` if Ceph does not respond.
    package func load() throws(MetadataStoreError) -> VolumeMetadata? { try read().metadata }

    /// Stores the metadata of a new volume, or of a volume whose earlier creation was interrupted.
    package func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(metadata)) }

    /// Marks the creation of the volume as complete.
    package func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }

    /// Advances the epoch with a compare-and-swap.
    package func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
      try advanceEpoch(from: from, atLeast: .zero)
    }

    /// Advances the epoch to at least `atLeast`, in a single compare-and-swap.
    package func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
      try change(.advance(from: from, atLeast: atLeast)).epoch
    }

    private func read() throws(MetadataStoreError) -> (bytes: [UInt8], metadata: VolumeMetadata?) {
      let bytes: [UInt8]
      do throws(RADOSFailure) {
        bytes = try objects.withTimeout { [objects] () throws(RADOSFailure) in try objects.contents(of: Self.object) }
      } catch { throw error.ofMetadata }
      return (bytes, bytes.isEmpty ? nil : try VolumeMetadata(CheckedRecord(bytes, at: place)))
    }

    /// Applies the change with a compare-and-swap, and retries after a conflict.
    package func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
      for _ in 0..<Self.attemptsMax {
        let (bytes, found) = try read()
        let new = try change.applied(to: found, in: place)
        // Ceph compares only the beginning of the object with `bytes`. That suffices, because the stored metadata ends
        // with its checksum, so no other valid metadata begins with the same bytes.
        let condition = found == nil ? ObjectChange().ifMissing() : ObjectChange().ifPresent().ifBeginning(with: bytes)
        let swap = condition.replace(with: new.record.text)
        do throws(RADOSFailure) {
          try objects.withTimeout { [objects] () throws(RADOSFailure) in
            try objects.perform(swap, on: Self.object, whenFull: .force)
          }
          return new
        } catch {
          guard [EEXIST, ENOENT].contains(error.number) || error.number >= ObjectChange.mismatch else {
            throw error.ofMetadata
          }
        }
      }
      throw MetadataStoreError(.conflict, "could not update \(place) because other processes kept changing it")
    }
  }
#endif
