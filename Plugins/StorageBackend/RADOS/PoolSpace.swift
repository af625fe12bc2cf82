#if RADOS
  import BorealisCore
  import BorealisSystem
  import Foundation

  /// Caches the total and free space of Ceph's pools, as reported by `ceph df`.
  ///
  /// The values are unavailable if Ceph runs no manager daemon (`ceph-mgr`), which collects these statistics.
  final class PoolSpace: Sendable {
    /// The usable space, which excludes the overhead of Ceph's replication or erasure coding.
    typealias Space = (total: ByteCount, free: ByteCount)
    private struct State: Sendable {
      var pools: [String: Space] = [:]
      /// The earliest time of the next refresh, or nil during one.
      var next: Instant? = .zero
    }
    /// The refresh interval, which matches that of Ceph's own statistics.
    private static let intervalMilliseconds: UInt64 = 5000
    private let state = Guarded(State())
    private let connection: RADOSConnection

    init(_ connection: RADOSConnection) { self.connection = connection }

    /// Returns the cached capacity of a pool, and starts a background refresh if one is due.
    func last(of pool: String) -> Space? {
      state.withLock { state in
        if let next = state.next, next <= SystemClock.now {
          state.next = nil
          _ = WorkerThread("ceph room") { [self] in refresh() }
        }
        return state.pools[pool]
      }
    }

    /// Queries Ceph's monitors synchronously, and keeps the previous values on failure.
    func refresh() {
      let found = (try? connection.ask("df", ["detail": "detail"])).map(Self.spaces)
      state.withLock { state in
        state.pools.merge(found ?? [:]) { $1 }
        state.next = SystemClock.now.advanced(byMilliseconds: Self.intervalMilliseconds)
      }
    }

    private static func spaces(in answer: [String: Any]) -> [String: Space] {
      var spaces: [String: Space] = [:]
      for pool in answer["pools"] as? [[String: Any]] ?? [] {
        guard let name = pool["name"] as? String, let figures = pool["stats"] as? [String: Any] else { continue }
        func bytes(_ name: String) -> UInt64 { (figures[name] as? NSNumber)?.uint64Value ?? 0 }
        let (stored, quota) = (bytes("stored"), bytes("quota_bytes"))
        let free = min(bytes("max_avail"), quota == 0 ? .max : quota - min(quota, stored))
        // A pool shows zeros until its OSDs have reported.
        if stored + free > 0 { spaces[name] = (ByteCount(stored + free), ByteCount(free)) }
      }
      return spaces
    }
  }
#endif
