/// The additional calls of a backend that stores its data in local files.
package protocol LocalFilesBackend: StorageBackend {
  /// The disk space that the files take, without their holes; nil if it cannot be determined.
  var allocatedBytes: UInt64? { get }
  /// Tells the backend whether the storage node will soon read back the log that it writes, so that caching it helps.
  func expectLogReads(_ isExpected: Bool)
}
