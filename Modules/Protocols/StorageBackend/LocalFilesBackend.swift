/// The additional calls of a backend that stores its data in local files.
package protocol LocalFilesBackend: StorageBackend {
  /// The disk space that the files take, without their holes; nil if it cannot be determined.
  var allocatedBytes: UInt64? { get }
  /// Hints whether new log data will be read soon, and is therefore worth caching.
  func expectLogReads(_ isExpected: Bool)
}
