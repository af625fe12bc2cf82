import Borealis

/// A storage backend that keeps the log and the journals on a small, fast device and the pages on a large, slow one.
///
/// A commit waits only for the log, so commit latency depends on the fast device alone. The backend implements the
/// eight mandatory calls of `StorageBackend` and the four optional health checks, but none of the optional calls that
/// only improve performance.
struct TieredStorageBackend: StorageBackend {
  let fast: any StorageBackend
  let slow: any StorageBackend

  /// Opens both tiers, or neither of them.
  ///
  /// `openSlow` receives whether the node is new. If it is not, the slow tier must exist already: a device that is not
  /// mounted would otherwise look like a node whose pages are all zero (rule 8 of the `StorageBackend` contract).
  init(
    fast: any StorageBackend, openSlow: (_ isNew: Bool) throws(StorageBackendError) -> any StorageBackend
  ) throws(StorageBackendError) {
    self.fast = fast
    do throws(StorageBackendError) {
      var isNew = true
      for file in StorageFile.allCases where try fast.size(of: file).value > 0 { isNew = false }
      slow = try openSlow(isNew)
    } catch {
      // An open backend locks its storage, so a later attempt could not open the fast tier otherwise.
      fast.close()
      throw error
    }
  }

  /// Opens the two directories of a node, and creates them the first time.
  init(fast: String, slow: String) throws(StorageBackendError) {
    try self.init(fast: try FileStorageBackend(directory: fast)) { isNew throws(StorageBackendError) in
      try FileStorageBackend(
        directory: slow, options: FileStorageOptions(creation: isNew ? .createIfMissing : .mustExist))
    }
  }

  private func tier(of file: StorageFile) -> any StorageBackend { file == .pages ? slow : fast }

  // MARK: The mandatory calls

  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try tier(of: file).size(of: file) }
  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try tier(of: file).read(file, at: offset, into: buffer) }
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    try tier(of: file).write(file, at: offset, bytes)
  }
  func sync(_ file: StorageFile) throws(StorageBackendError) { try tier(of: file).sync(file) }
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try tier(of: file).reserve(file, upTo: size)
  }
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try tier(of: file).release(file, from: offset, length: length)
  }
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try tier(of: file).truncate(file, to: size)
  }
  func close() {
    // The fast tier is opened first, so it is closed last.
    slow.close()
    fast.close()
  }

  // MARK: The optional health checks

  var freeBytes: ByteCount? { [fast.freeBytes, slow.freeBytes].compactMap(\.self).min() }
  func findLoss() -> StorageBackendError? { fast.findLoss() ?? slow.findLoss() }
  func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try tier(of: file).readFromDevice(file, at: offset, into: buffer) }
  func repairOwnData() throws(StorageBackendError) -> Int { try fast.repairOwnData() + slow.repairOwnData() }
}

extension StorageLocation {
  /// Storage nodes with their logs under the directory `fast` and their pages under the directory `slow`.
  static func tiered(fast: String, slow: String) -> StorageLocation {
    .custom(metadataIn: slow) { try TieredStorageBackend(fast: "\(fast)/\($0.node)", slow: "\(slow)/\($0.node)") }
  }
}
