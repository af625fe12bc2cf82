import Borealis
import BorealisSystem

/// Stops the growth of a managed cluster's tables at the limit that the API service has set, as a full disk would.
final class StorageLimit: Sendable {
  private let isReached = Guarded(false)

  /// Wraps the function that reports free space to the servers, so that it reports none while the limit is reached.
  func applied(to freeSpace: @escaping @Sendable () -> MountCapacity) -> @Sendable () -> MountCapacity {
    { [self] in
      let capacity = freeSpace()
      return isReached.withLock { $0 } ? MountCapacity(total: capacity.total, free: ByteCount(0)) : capacity
    }
  }

  /// Compares the space used on the fullest storage node with the limit, and posts an event when the limit is reached.
  func update(_ limit: UInt64?, _ status: ClusterStatus, _ cluster: Cluster) {
    // Log records that are not coalesced yet do not count, because they take a bounded amount of temporary space.
    let used = status.nodes.map { $0.usedBytes - min($0.usedBytes, $0.uncoalescedBytes ?? 0) }.max() ?? 0
    let isOver = used >= limit ?? .max
    guard isReached.withLock({ exchange(&$0, with: isOver) }) != isOver, let limit, isOver else { return }
    cluster.post(
      "storageLimitReached",
      "the cluster has reached its storage limit of \(ByteCount(limit)), so its tables cannot grow; raise the limit "
        + "with the tag borealis:storage-limit", level: .warning)
  }
}
