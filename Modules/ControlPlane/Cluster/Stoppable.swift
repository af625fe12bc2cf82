import BorealisClusterModel
import BorealisSystem

/// Something that runs one or more clusters until it is stopped, such as a `Cluster` or a `Deployment`.
public protocol Stoppable: Sendable {
  /// Stops it gracefully, and returns when it has stopped.
  func stop() async
}

extension Cluster: Stoppable {
  /// Stops the cluster, together with the service that runs it in a directory if there is one.
  package nonisolated func stopWithOwner() async {
    await ownerStop.current?()
    await stop()
  }
  /// Warns, unless the cluster has stopped, that a program has released the object that it needs to stop the cluster.
  package nonisolated func warnIfNotStopped(_ message: String) {
    if !directory.isOver { Self.warn(.clusterNotStopped, message, of: identifier, in: log) }
  }
}
