import BorealisBackupSink
import BorealisCore
import BorealisVolume

/// Why something could not be backed up, found in a backup, or restored.
public struct BackupError: Error, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  ///
  /// More may come: switch with a `default`.
  public enum Code: String, Sendable, Hashable {
    /// There is no such backup or snapshot, or it is not clear which one is meant.
    case notFound
    /// That moment cannot be restored; the text names the nearest ones that can.
    case notRestorable
    /// The request is not allowed as things are; the text says why.
    case refused
    /// An object is missing, or is not what was written.
    case damaged
    /// The sink has failed, as `sinkError` says.
    case sink
    /// The cluster or its volume has failed.
    case cluster
  }
  /// The kind of failure.
  public let code: Code
  /// What happened and what to do.
  public let description: String
  /// What the sink said, where it has failed.
  public let sinkError: BackupSinkError?

  package init(_ code: Code, _ description: String) {
    (self.code, self.description, sinkError) = (code, description, nil)
  }
  init(_ error: BackupSinkError, in place: String) {
    let isLost = error.code == .notFound || error.code == .damaged
    (code, description, sinkError) = (isLost ? .damaged : .sink, "\(place): \(error)", error)
  }
  package init(_ error: VolumeError) { self.init(.cluster, "\(error)") }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { sinkError?.isRetryable ?? false }
}

extension VolumeError {
  /// A page that the volume inherits could not be read.
  init(_ error: BackupError) {
    self.init(
      error.code == .sink ? .unavailable : .damaged, operation: "read",
      detail: "the volume has pages in the backup that it was made from: \(error)",
      advice: "bring that backup back where it was")
  }
}
