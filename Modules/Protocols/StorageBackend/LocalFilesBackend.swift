/// What a storage node asks and tells a backend that keeps its data in local files.
package protocol LocalFilesBackend: StorageBackend {
  /// The disk space that the files take, without their holes; nil if it cannot be determined.
  var allocatedBytes: UInt64? { get }
  /// Tells whether what is appended to the log will be read soon, so that it is worth keeping in a cache.
  func expectLogReads(_ isExpected: Bool)
}
