import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisStorageBackend
public import BorealisVolume

/// The reason why a cluster could not start or could not make a change.
///
/// No cases will be added, so that exhaustive switches keep compiling. New kinds of errors are reported as a
/// `ManagementError` with a `reason`.
public enum ClusterError: Error, Sendable, CustomStringConvertible {
  /// The configuration is invalid.
  case configuration(ClusterConfigurationError)
  /// The storage nodes cannot be started.
  case storage(StorageBackendError)
  /// The volume cannot be created or opened.
  case volume(VolumeError)
  /// An instance cannot be started or changed.
  case engine(EngineError)
  /// The instance, zone, node or endpoint does not exist; the text lists those that do.
  case notFound(String)
  /// The current state of the cluster does not allow the change; the text explains why.
  case refused(String)
  /// The cluster was stopped.
  case stopped

  /// A message for operators, whose wording can change between releases.
  public var description: String {
    switch self {
    case .configuration(let error): "\(error)"
    case .storage(let error): "storage: \(error)"
    case .volume(let error): "\(error)"
    case .engine(let error): "\(error)"
    case .notFound(let what): "not found: \(what)"
    case .refused(let why): "refused: \(why)"
    case .stopped: "the cluster was stopped; start it again"
    }
  }
}
