import BorealisSystem

/// Divides the memory of a process among the caches of its instances, so that their sum stays within the memory limit.
///
/// A database server's own buffers, such as `shared_buffers`, are fixed or slow to change, so they are granted first,
/// from up to two thirds of the budget. Each instance also has a cache of volume pages in this process. These page
/// caches share the rest in proportion to the sizes that they request.
package struct CacheBudget: Sendable {
  package static let own = Guarded(CacheBudget(memoryBytes: SystemInfo.memoryBytes))
  /// The minimum sizes of a page cache and of a server's buffer pool, in bytes.
  ///
  /// A page cache allocates its memory in units of `pagesMin`, so it cannot be smaller.
  package static let (pagesMin, buffersMin): (UInt64, UInt64) = (32 << 20, 16 << 20)
  /// The bounds of the memory that no cache gets, which is half of the memory between them.
  private static let (reserveMin, reserveMax): (UInt64, UInt64) = (512 << 20, 768 << 20)

  /// The memory for all caches; the remainder is for the storage nodes, connections and queries.
  package let bytes: UInt64
  private var buffers: [ObjectIdentifier: UInt64] = [:]
  private var pages: [ObjectIdentifier: UInt64] = [:]
  private var surplus: [ObjectIdentifier: UInt64] = [:]

  /// The bytes that are withheld from the page caches because memory use has exceeded 80 %; see `observe`.
  private var withheld: UInt64 = 0
  private let memoryBytes: UInt64
  private var nextReview = ContinuousClock.now

  package init(memoryBytes: UInt64) {
    let reserve: UInt64 = min(max(memoryBytes / 2, Self.reserveMin), Self.reserveMax)
    (self.memoryBytes, bytes) = (memoryBytes, (memoryBytes - min(memoryBytes, reserve)) / 4 * 3)
  }

  /// Adjusts the budget to the memory use of the cgroup or of a small machine, at most once a second; blocks.
  static func review() {
    let isDue = own.withLock { budget in
      guard .now >= budget.nextReview else { return false }
      budget.nextReview = .now + .seconds(1)
      return true
    }
    guard isDue, let pinned = ControlGroup.own.pinnedMemoryBytes() ?? pinnedOnSmallMachine() else { return }
    if own.withLock({ $0.observe(pinnedBytes: pinned) }) { _ = WorkerThread("heap trimmer") { HeapMemory.giveBack() } }
  }
  /// Returns the memory in use on a machine that is too small for the full reserve, and nil on any other.
  private static func pinnedOnSmallMachine() -> UInt64? {
    let memory: UInt64 = SystemInfo.memoryBytes
    return memory / 2 < reserveMax ? SystemInfo.availableMemoryBytes().map { memory - min(memory, $0) } : nil
  }
  /// Shrinks the page caches above 80 % memory use, grows them below 70 %, and returns whether use exceeds 80 %.
  ///
  /// `pinned` is the memory that counts against the limit and that the kernel cannot reclaim.
  package mutating func observe(pinnedBytes pinned: UInt64) -> Bool {
    let (low, high) = (memoryBytes / 10 * 7, memoryBytes / 5 * 4)
    if pinned > high { withheld = min(bytes, withheld + pinned - high) }
    if pinned < low { withheld -= min(withheld, (low - pinned) / 8) }
    return pinned > high
  }

  /// Reserves memory for the buffers of a server in place of its earlier reservation, and returns the granted bytes.
  ///
  /// Two thirds of the budget are available for buffers. A server gets at most half of what other servers have left of
  /// that amount, so that later servers get buffers too. It can always get `buffersMin`, even if that exceeds the
  /// budget.
  package mutating func reserveBuffers(_ wanted: UInt64, for owner: ObjectIdentifier) -> UInt64 {
    buffers[owner] = nil
    let (all, taken) = (bytes / 3 * 2, buffers.values.reduce(0, +))
    let granted = min(wanted, max(Self.buffersMin, (all - min(all, taken)) / 2))
    buffers[owner] = granted
    return granted
  }
  /// Returns the current share of a page cache, which changes when other caches are added, removed or resized.
  package mutating func sharePages(_ wanted: UInt64, for owner: ObjectIdentifier) -> UInt64 {
    pages[owner] = wanted
    let (free, total) = (bytes - min(bytes, buffers.values.reduce(withheld, +)), pages.values.reduce(0, +))
    return max(Self.pagesMin, total <= free ? wanted : UInt64(Double(wanted) * Double(free) / Double(total)))
  }
  /// Returns the size that free memory allows for a cache that replaces the kernel's and now holds `used` bytes.
  ///
  /// The kernel cannot reclaim such a cache, so it leaves a third of the memory available, and takes at most half. It
  /// grows by only a quarter of the spare memory in one step, because other processes may grow at the same time.
  package func sizeInFreeMemory(used: UInt64, available: UInt64) -> UInt64 {
    let reserve = max(memoryBytes / 3, 768 << 20)
    let size = available >= reserve ? used + (available - reserve) / 4 : used - min(used, reserve - available)
    return min(size, memoryBytes / 2) / Self.pagesMin * Self.pagesMin
  }
  /// The memory that caches hold beyond their shares, and release when processes allocate it.
  ///
  /// They do not release it for the kernel's file cache, whose memory counts as available.
  package var reclaimableBytes: UInt64 { surplus.values.reduce(0, +) }
  /// Records how much a cache that uses free memory holds, and its share.
  package mutating func note(used: UInt64, share: UInt64, for owner: ObjectIdentifier) {
    surplus[owner] = used > share ? used - share : nil
  }
  package mutating func release(_ owner: ObjectIdentifier) {
    (buffers[owner], pages[owner], surplus[owner]) = (nil, nil, nil)
  }
}
