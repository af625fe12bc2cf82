/// The additional calls of a backend that stores its data in local files.
package protocol LocalFilesBackend: StorageBackend {
  /// The disk space that the files take, without their holes; nil if it cannot be determined.
  var allocatedBytes: UInt64? { get }
  /// Tells the backend whether the storage node will soon read back the log that it writes, so that caching it helps.
  func expectLogReads(_ isExpected: Bool)
}

extension StorageBackend {
  /// This backend or one that it wraps, whichever stores its data in local files; nil if there is none.
  package var localFiles: (any LocalFilesBackend)? {
    self as? any LocalFilesBackend ?? (self as? any WrappingStorageBackend)?.base.localFiles
  }
}

extension FaultyStorageBackend: LocalFilesBackend {
  package var allocatedBytes: UInt64? { base.localFiles?.allocatedBytes }
  package func expectLogReads(_ isExpected: Bool) { base.localFiles?.expectLogReads(isExpected) }
}
