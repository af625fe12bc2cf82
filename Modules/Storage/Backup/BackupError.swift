import BorealisBackupSink
import BorealisCore
import BorealisVolume

/// An error from creating, finding or restoring a backup.
public struct BackupError: Error, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  ///
  /// Include a `default` case when you switch over them, because later releases may add kinds.
  public enum Code: String, Sendable, Hashable {
    /// The backup or snapshot does not exist, or the name is ambiguous.
    case notFound
    /// The requested time or commit cannot be restored.
    ///
    /// The description says what can be restored instead.
    case notRestorable
    /// The request is not allowed in the current state.
    ///
    /// The description gives the reason.
    case refused
    /// A backup object is missing or corrupt.
    case damaged
    /// The sink failed.
    ///
    /// `sinkError` has the cause.
    case sink
    /// The cluster or its volume failed.
    case cluster
  }
  /// The kind of failure.
  public let code: Code
  /// A message that says what failed and what to do.
  public let description: String
  /// The sink's error, or nil if the sink was not the cause.
  public let sinkError: BackupSinkError?

  package init(_ code: Code, _ description: String) {
    (self.code, self.description, sinkError) = (code, description, nil)
  }
  init(_ error: BackupSinkError, in place: String) {
    let isLost = error.code == .notFound || error.code == .damaged
    (code, description, sinkError) = (isLost ? .damaged : .sink, "\(place): \(error)", error)
  }
  package init(_ error: VolumeError) { self.init(.cluster, "\(error)") }
  /// Whether the same call may succeed later, which is true only after a transient failure of the sink.
  public var isRetryable: Bool { sinkError?.isRetryable ?? false }
}

extension VolumeError {
  /// Creates the error for an inherited page that could not be read from its backup.
  init(_ error: BackupError, advice: String? = nil) {
    self.init(
      error.code == .sink ? .unavailable : .damaged, operation: "read",
      detail: "the volume depends on pages in its source backup, which cannot be read: \(error)",
      advice: advice
        ?? "make the source backup available at its original address; if it has moved, name its new destination "
        + "with --backup-source, or in `Backup.sources` in Swift")
  }
}
