import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

// A new reader loads its tables and indexes into the kernel's page cache, where a read needs no request to the mount.
extension PostgreSQLEngineInstance: CacheWarmingEngineInstance {
  package var warmingBytes: UInt64? { state.attachment?.database.warmer.bytes }

  package func warmCache(among readers: Int) {
    guard let database = state.attachment?.database, let overlay = database.overlay,
      let mount = database.mount as? any PrefetchingMount
    else { return }
    // The pages are charged to this process and not to the server's cgroup, so its limit is applied here.
    let limit = resources.flatMap { $0.group == nil ? nil : $0.memoryLimit } ?? .max
    database.warmer.start {
      let budget = min(limit, SystemInfo.cacheableMemoryBytes() / 4 * 3 / UInt64(max(1, readers)))
      // The name of a WAL segment has 24 characters, which may all be digits.
      return try WarmingPlan(.readOnly(on: overlay.base), budget: budget) {
        $0.bytes.count < 24 && DataLayout.isRelation($0.bytes)
      }
    } load: {
      mount.prefetch($0)
    }
  }
}
