import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// Loads the database of a new reader into a cache, on threads for which no other operation waits.
package final class CacheWarmer: Sendable {
  /// With two threads, one can wait for storage while the other copies pages.
  private static let threads = 2

  private struct State: Sendable {
    var regions: ArraySlice<FileRegion> = []
    var bytes: UInt64 = 0
    var running = 0
    var deadline = Instant.zero
    var isEnded = false

    var isActive: Bool { !isEnded && running > 0 && SystemClock.now < deadline }
  }
  private let state = Guarded(State())

  package init() {}

  /// The size of the plan while warming is in progress; it becomes nil at the timeout even if a read is blocked.
  package var bytes: UInt64? { state.withLock { $0.isActive ? $0.bytes : nil } }
  /// Ends warming permanently, without waiting for the regions that are being loaded.
  package func end() { state.withLock { $0.isEnded = true } }

  /// Makes a plan and calls `load` for its regions, in the background; call it at most once.
  ///
  /// Warming is optional, so an error only prevents it.
  package func start(plan: @escaping @Sendable () throws -> WarmingPlan, load: @escaping @Sendable (FileRegion) -> Void)
  {
    _ = WorkerThread("cache warmer") { [state] in
      guard let plan = try? plan(), plan.bytes > 0 else { return }
      // The timeout is 30 s for each GB, but at least half a minute and at most ten minutes.
      let timeout = min(600_000, max(30_000, plan.bytes / 1_000_000 * 30))
      state.withLock { state in
        (state.regions, state.bytes, state.running) = (plan.regions[...], plan.bytes, Self.threads)
        state.deadline = SystemClock.now.advanced(byMilliseconds: timeout)
      }
      for _ in 0..<Self.threads {
        _ = WorkerThread("cache warmer") {
          WorkerThread.useBatchScheduling()
          while let region = state.withLock({ $0.isActive ? $0.regions.popFirst() : nil }) { load(region) }
          state.withLock { $0.running -= 1 }
        }
      }
    }
  }
}
