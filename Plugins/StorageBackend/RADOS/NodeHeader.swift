#if RADOS
  import BorealisMetadataStore
  import BorealisStorageBackend
  import BorealisSystem

  /// The Ceph object that records the index of the last object of each of a node's files.
  ///
  /// Each file is stored as a sequence of numbered Ceph objects (`StripedFile`). Its size is the last object's index
  /// times the maximum object size, plus the last object's size. The header therefore changes only when another object
  /// becomes a file's last one.
  final class NodeHeader: Sendable {
    private let objects: RADOSObjects
    private let name: String
    /// The index of each file's last object, by the raw value of `StorageFile`.
    ///
    /// This property's mutex is held while the header is written, so that concurrent updates cannot undo each other.
    private let lasts: Guarded<[UInt64]>

    /// The name of the header object, on which the node's `RADOSLock` is also taken.
    static func name(of node: String) -> String { node + ".header" }

    /// Reads a node's header, or writes the initial header of a new node; the caller must hold the node's `RADOSLock`.
    init(of node: String, in objects: RADOSObjects) throws(StorageBackendError) {
      let name = Self.name(of: node)
      (self.objects, self.name) = (objects, name)
      let bytes = try opening { () throws(RADOSFailure) in try objects.contents(of: name) }
      var found = [UInt64](repeating: 0, count: StorageFile.allCases.count)
      if bytes.isEmpty {
        for file in StorageFile.allCases {
          let first = StripedFile.name(of: node, file, 0)
          guard try opening({ () throws(RADOSFailure) in try objects.size(of: first) }) != nil else { continue }
          throw .refusal(
            "\(objects.place(of: name)) was removed, and the node's other objects cannot be read without it",
            "replace the node with a spare, or restore the volume from its backup")
        }
        try opening { [found] () throws(RADOSFailure) in try Self.write(found, to: name, in: objects) }
      } else {
        do throws(MetadataStoreError) {
          let record = try CheckedRecord(bytes, at: objects.place(of: name))
          for file in StorageFile.allCases { found[Int(file.rawValue)] = try record.number("\(file)") }
        } catch { throw .unreadable(error) }
      }
      lasts = Guarded(found)
    }

    func last(of file: StorageFile) -> UInt64 { lasts.withLock { $0[Int(file.rawValue)] } }

    /// Durably records the index of a file's last object.
    func setLast(_ index: UInt64, of file: StorageFile) throws(RADOSFailure) {
      try lasts.withLock { lasts throws(RADOSFailure) in
        var new = lasts
        new[Int(file.rawValue)] = index
        try Self.write(new, to: name, in: objects)
        lasts = new
      }
    }

    /// Returns an error if the header or its pool was removed.
    func findLoss() -> StorageBackendError? {
      do throws(RADOSFailure) { if try objects.size(of: name) ?? 0 > 0 { return nil } } catch { return nil }
      return StorageBackendError(.lost, operation: "look", file: nil, detail: "\(objects.place(of: name)) was removed")
    }

    private static func write(_ lasts: [UInt64], to name: String, in objects: RADOSObjects) throws(RADOSFailure) {
      let record = CheckedRecord(zip(StorageFile.allCases, lasts).map { ("\($0)", "\($1)") })
      try objects.perform(ObjectChange().ifPresent().replace(with: record.text), on: name, whenFull: .force)
    }
  }
#endif
