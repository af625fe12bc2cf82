import BorealisComputeEngine
import BorealisFileSystem

extension ServerOptions {
  /// Returns `freeSpace`, or else the measurement of the cluster that starts an instance.
  package func freeSpace(for start: InstanceStart) -> (@Sendable () -> MountCapacity)? {
    guard freeSpace == nil, let measure = start.features.storageSpace else { return freeSpace }
    return {
      let (total, free) = measure()
      return MountCapacity(total: total, free: free)
    }
  }
  /// Whether the servers listen on a loopback address, at which a relay then reaches them.
  package var listensOnLoopback: Bool {
    host.hasPrefix("127.") || ["0.0.0.0", "::", "::1", "localhost"].contains(host)
  }
}
