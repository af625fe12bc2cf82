import Borealis
import BorealisDatabaseServer
import BorealisSystem

/// Stops the growth of a managed cluster's tables at the limit that the API service has set, as a full disk would.
final class StorageLimit: Sendable {
  private let isReached = Guarded(false)
  private let isMeasuring: Guarded<Bool> = Guarded(false)

  /// Wraps the function that reports free space to the servers, so that it reports none while the limit is reached.
  func applied(to freeSpace: @escaping @Sendable () -> MountCapacity) -> @Sendable () -> MountCapacity {
    { [self] in
      let capacity = freeSpace()
      return isReached.withLock { $0 } ? MountCapacity(total: capacity.total, free: ByteCount(0)) : capacity
    }
  }

  /// Decides whether the limit is reached, and posts an event when it becomes so.
  ///
  /// Both the fullest storage node and the database's files must have reached it. The nodes compress pages, so they
  /// usually have less, but they keep the pages of a dropped table for a long time.
  func update(_ limit: UInt64?, _ status: ClusterStatus, _ cluster: Cluster, _ directories: ServerDirectories) {
    // Log records that are not coalesced yet do not count, because they take a bounded amount of temporary space.
    let used = status.nodes.map { $0.usedBytes - min($0.usedBytes, $0.uncoalescedBytes ?? 0) }.max() ?? 0
    guard let limit, used >= limit else { return set(reached: nil, cluster) }
    guard let files = directories.writerFiles.withLock({ $0[cluster.identifier] }),
      !isMeasuring.withLock({ exchange(&$0, with: true) })
    else { return }
    // The caller must not wait for the volume. After an error, the last result stays until the next measurement.
    _ = WorkerThread("storage limit") { [self] in
      let began: Instant = SystemClock.now
      if let bytes = try? files.bytes() { set(reached: bytes >= limit ? limit : nil, cluster) }
      // The pause keeps a database with very many files from being measured all the time.
      ThreadSignal().wait(milliseconds: min(30_000, SystemClock.now.nanoseconds(since: began) / 1_000_000 * 20))
      isMeasuring.withLock { $0 = false }
    }
  }
  private func set(reached limit: UInt64?, _ cluster: Cluster) {
    guard !isReached.withLock({ exchange(&$0, with: limit != nil) }), let limit else { return }
    cluster.post(
      .storageLimitReached,
      "the cluster has reached its storage limit of \(ByteCount(limit)), so its tables cannot grow; drop or truncate "
        + "a table, or raise the limit with the tag borealis:storage-limit")
  }
}
