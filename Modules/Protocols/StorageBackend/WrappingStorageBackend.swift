public import BorealisCore

/// A backend that forwards every call that it does not implement to another backend.
///
/// Use it to count, delay or transform some of the calls. The calls that the wrapper implements must still satisfy the
/// contract of `StorageBackend`.
///
/// `readIfReady`, the optional non-blocking read, is not forwarded. It returns false by default, so every read goes
/// through the wrapper's `read`.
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
  /// Forwards to `base`.
  ///
  /// If it is true, `base` can perform jobs of the log lane itself, without calling the wrapper's `write` and `sync`. A
  /// wrapper that must see every write and sync has to return false.
  public var queuesLogJobs: Bool { base.queuesLogJobs }
  /// Forwards to `base`.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { base.begin(job, for: lane) }
  /// Forwards to `base`.
  public var leadership: (any FlushLeadership)? { base.leadership }
  /// Forwards to `base`.
  public var freeBytes: ByteCount? { base.freeBytes }
  /// Forwards to `base`.
  public func findLoss() -> StorageBackendError? { base.findLoss() }
  /// Forwards to `base`.
  public func close() { base.close() }
}
