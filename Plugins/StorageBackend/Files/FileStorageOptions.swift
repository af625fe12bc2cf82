/// The options of a `FileStorageBackend`.
public struct FileStorageOptions: Sendable, Hashable {
  /// What to do when the directory does not exist.
  public enum Creation: Sendable, Hashable {
    /// Creates the directory and its parents.
    case createIfMissing
    /// Throws `.cannotOpen`, which prevents an unmounted disk from being mistaken for a new node.
    case mustExist
  }
  /// The behavior of `sync`.
  public enum Flush: Sendable, Hashable {
    /// Flushes to the device, which makes writes durable.
    case device
    /// Does not flush, so writes survive a process crash but not a power loss.
    ///
    /// Use this only for disposable volumes.
    case unsafeNever
  }

  /// The thread that writes commits to the log.
  public enum LogWrites: Sendable, Hashable {
    /// One thread writes for all nodes of the process, using io_uring.
    ///
    /// Without io_uring, this behaves like `blocking`.
    case queued
    /// Each node writes on its own thread.
    case blocking
  }

  /// What to do when the directory does not exist.
  public var creation: Creation
  /// The behavior of `sync`.
  public var flush: Flush
  /// The thread that writes commits to the log.
  public var logWrites: LogWrites

  /// Creates options, which by default create the directory, flush to the device and queue log writes.
  public init(creation: Creation = .createIfMissing, flush: Flush = .device, logWrites: LogWrites = .queued) {
    self.creation = creation
    self.flush = flush
    self.logWrites = logWrites
  }
}
