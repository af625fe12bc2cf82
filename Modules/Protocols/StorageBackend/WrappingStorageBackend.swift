public import BorealisCore

/// A backend over another one: what it does not say itself is handed on.
///
/// For what counts, delays or changes some of the calls; the contract of `StorageBackend` is the wrapper's to keep
/// then. Only `readIfReady` is not handed on, so that no read passes the wrapper's `read` by.
public protocol WrappingStorageBackend: StorageBackend {
  /// The backend that is called.
  var base: any StorageBackend { get }
}

extension WrappingStorageBackend {
  /// Handed on.
  public func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try base.size(of: file) }
  /// Handed on.
  public func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try base.read(file, at: offset, into: buffer) }
  /// Handed on.
  public func write(
    _ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(StorageBackendError) { try base.write(file, at: offset, bytes) }
  /// Handed on.
  public func sync(_ file: StorageFile) throws(StorageBackendError) { try base.sync(file) }
  /// Handed on.
  public func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try base.reserve(file, upTo: size)
  }
  /// Handed on.
  public func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try base.release(file, from: offset, length: length)
  }
  /// Handed on.
  public func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try base.truncate(file, to: size)
  }
  /// Handed on, so that jobs pass the wrapper by; one that is to see their writes and syncs says false.
  public var queuesLogJobs: Bool { base.queuesLogJobs }
  /// Handed on.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { base.begin(job, for: lane) }
  /// Handed on.
  public var leadership: (any FlushLeadership)? { base.leadership }
  /// Handed on.
  public var freeBytes: ByteCount? { base.freeBytes }
  /// Handed on.
  public func findLoss() -> StorageBackendError? { base.findLoss() }
  /// Handed on.
  public func close() { base.close() }
}
