import BorealisDiskSpace
import BorealisSystem
import BorealisVolume

/// The thread that fits the local caches of this process to their disks, and that runs while there are any.
enum LocalCacheKeeper {
  private struct State: Sendable {
    var files: [LocalCacheFile] = []
    var isRunning: Bool = false
    /// The monotonic time until which the caches of a disk stay empty, by its device number.
    var emptyUntil: [UInt64: UInt64] = [:]
  }
  private static let state: Guarded<State> = Guarded(State())
  private static let added: ThreadSignal = ThreadSignal()
  /// The interval of the reviews, and the longer one while all caches are empty.
  private static let (milliseconds, idleMilliseconds): (UInt64, UInt64) = (250, 1000)
  /// The time in nanoseconds for which the caches of a disk stay empty after a `DiskShortage`.
  private static let shortagePause: UInt64 = 600_000_000_000

  static func add(_ file: LocalCacheFile) {
    let isRunning: Bool = state.withLock { state in
      state.files.append(file)
      return exchange(&state.isRunning, with: true)
    }
    if isRunning { return added.raise() }
    _ = WorkerThread("local caches") { while let pause = review() { added.wait(milliseconds: pause) } }
  }

  /// Returns the time until the next review, or nil if no cache is left.
  private static func review() -> UInt64? {
    for file in state.withLock({ $0.files }) where file.owner == nil { file.end() }
    let files: [LocalCacheFile] = state.withLock { state in
      state.files.removeAll(where: \.hasEnded)
      state.isRunning = !state.files.isEmpty
      return state.files
    }
    guard !files.isEmpty else { return nil }
    for neighbors in Dictionary(grouping: files, by: \.device).values { fit(neighbors) }
    return files.contains { $0.allocatedBytes > 0 } ? milliseconds : idleMilliseconds
  }
  /// Resizes and reviews the caches of one disk, of which the largest configured size applies to all.
  private static func fit(_ files: [LocalCacheFile]) {
    let used: [UInt64] = files.map { UInt64($0.allocatedBytes) }
    let disk: (free: UInt64, total: UInt64) = files[0].diskSpace ?? (0, .max)
    let size: UInt64 = LocalCacheBudget.size(
      used: used.reduce(0, +), free: disk.free, total: disk.total,
      promised: files.reduce(0) { $0 + $1.settings.promisedBytes() },
      configured: files.compactMap(\.settings.bytes).max(), defaultMax: LocalCacheBudget.defaultBytesMax)
    let (isRaised, now): (Bool, UInt64) = (files[0].shortage.isRaised, SystemClock.monotonic)
    let staysEmpty: Bool = state.withLock { state in
      if isRaised { state.emptyUntil[files[0].device] = now + shortagePause }
      return now < state.emptyUntil[files[0].device] ?? 0
    }
    for (file, limit) in zip(files, LocalCacheBudget.divide(staysEmpty ? 0 : size, among: used)) {
      guard let owner = file.owner else { continue }
      let chunks: Int = min(file.chunksMax, Int(limit / UInt64(file.chunkBytes)))
      let hasFills: Bool = owner.withLocalCache { cache in
        if !file.hasEnded { cache.resize(chunks: chunks) }
        return cache.hasFills
      }
      file.shrink(to: chunks * file.chunkBytes)
      owner.reviewLocalCache()
      if hasFills { file.startFilling() }
    }
  }
}
