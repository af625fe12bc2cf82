public import BorealisCore

/// A backend that forwards every call that it does not implement to another backend.
///
/// Use it to count, delay or transform some of the calls. The calls that the wrapper implements must still satisfy the
/// contract of `StorageBackend`.
///
/// The optional fast path is not forwarded by default, so the wrapper's `read`, `write` and `sync` see every read,
/// write and sync. A wrapper that need not see the log can keep the lower commit latency of the base's queue:
///
///     var queuesLogJobs: Bool { base.queuesLogJobs }
///
/// `readFromDevice` is not forwarded either, but calls the wrapper's `read`, because the wrapper may transform the
/// bytes. Implement it with `base.readFromDevice`, so that a scrub bypasses the caches of the base.
public protocol WrappingStorageBackend: StorageBackend {
  /// The wrapped backend.
  var base: any StorageBackend { get }
}

extension WrappingStorageBackend {
  /// Forwards to `base`.
  public func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try base.size(of: file) }
  /// Forwards to `base`.
  public func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try base.read(file, at: offset, into: buffer) }
  /// Forwards to `base`.
  public func write(
    _ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(StorageBackendError) { try base.write(file, at: offset, bytes) }
  /// Forwards to `base`.
  public func sync(_ file: StorageFile) throws(StorageBackendError) { try base.sync(file) }
  /// Forwards to `base`.
  public func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try base.reserve(file, upTo: size)
  }
  /// Forwards to `base`.
  public func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try base.release(file, from: offset, length: length)
  }
  /// Forwards to `base`.
  public func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try base.truncate(file, to: size)
  }
  /// Returns false, because a queue of `base` would write the log without calling the wrapper's `write` and `sync`.
  public var queuesLogJobs: Bool { false }
  /// Forwards to `base` if the wrapper's `queuesLogJobs` is true, and otherwise declines the job.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { queuesLogJobs && base.begin(job, for: lane) }
  /// Forwards to `base` if the wrapper's `queuesLogJobs` is true.
  public var leadership: (any FlushLeadership)? { queuesLogJobs ? base.leadership : nil }
  /// Forwards to `base`.
  public var freeBytes: ByteCount? { base.freeBytes }
  /// Forwards to `base`.
  public func findLoss() -> StorageBackendError? { base.findLoss() }
  /// Forwards to `base`.
  public func repairOwnData() throws(StorageBackendError) -> Int { try base.repairOwnData() }
  /// Forwards to `base`.
  public func close() { base.close() }
}
