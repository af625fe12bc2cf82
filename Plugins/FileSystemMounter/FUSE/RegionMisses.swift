import BorealisCore
import BorealisFileSystem

/// Counts the misses of the kernel's cache in each region of a file, and decides which regions to read as a whole.
///
/// A region here is an aligned range of `regionBytes`, and reading it costs about as much as 80 single misses. A region
/// is first read after only `firstMisses` misses, because nearly all of it is still uncached, so the read prevents many
/// future misses. Reading it again gains less, so each later read requires `laterMisses` misses, which together cost
/// more than that read.
struct RegionMisses: Sendable {
  struct Region: Hashable, Sendable {
    var inode: InodeNumber
    var number: UInt64
  }
  private struct Entry: Sendable {
    var misses = 0
    var lastMiss: Instant
    var wasRead = false
    var isQueued = false
  }

  static let regionBytes = FileRegion.bytes
  private static let (firstMisses, laterMisses) = (8, 128)
  /// The counts are halved at this interval, and a region is forgotten after ten intervals without a miss.
  private static let intervalMilliseconds: UInt64 = 30_000
  /// The time for which no region is queued after the memory was found to be too small.
  ///
  /// Each check of the memory starts a thread and reads files in /proc, which costs more than several misses.
  private static let pauseMilliseconds: UInt64 = 1000

  private let regionsMax: Int
  private var entries: [Region: Entry] = [:]
  private var queue: [Region] = []
  private var nextAging = Instant.zero
  private var pausedUntil = Instant.zero

  /// Creates a counter that tracks at most as many regions as fit in `memoryBytes`, plus one.
  ///
  /// Reaching that number shows that the regions in use cannot all be cached.
  init(memoryBytes: UInt64) { regionsMax = Int(clamping: memoryBytes / Self.regionBytes) + 1 }

  /// Counts a miss, and returns whether any region is waiting for `next`.
  ///
  /// If the miss is in a new region and `regionsMax` regions are already tracked, it is ignored and the result is
  /// false.
  mutating func note(_ inode: InodeNumber, at offset: UInt64, now: Instant) -> Bool {
    if now >= nextAging { age(now) }
    let region = Region(inode: inode, number: offset / Self.regionBytes)
    guard var entry = entries[region] ?? (entries.count < regionsMax ? Entry(lastMiss: now) : nil) else { return false }
    (entry.misses, entry.lastMiss) = (entry.misses + 1, now)
    if !entry.isQueued, now >= pausedUntil, entry.misses >= (entry.wasRead ? Self.laterMisses : Self.firstMisses) {
      entry.isQueued = true
      queue.append(region)
    }
    entries[region] = entry
    return !queue.isEmpty
  }
  private mutating func age(_ now: Instant) {
    nextAging = now.advanced(byMilliseconds: Self.intervalMilliseconds)
    entries = entries.compactMapValues { entry in
      var entry = entry
      entry.misses /= 2
      return entry.isQueued || now < entry.lastMiss.advanced(byMilliseconds: 10 * Self.intervalMilliseconds)
        ? entry : nil
    }
  }

  /// Returns the next region to read, which must be passed to `finish`.
  ///
  /// If the regions with recent misses do not all fit in `availableBytes`, reading one would only evict another. The
  /// waiting regions are then dropped.
  mutating func next(availableBytes: UInt64) -> Region? {
    guard UInt64(entries.count) * Self.regionBytes <= availableBytes, entries.count < regionsMax else {
      for region in queue {
        entries[region]?.misses = 0
        entries[region]?.isQueued = false
        pausedUntil = entries[region]?.lastMiss.advanced(byMilliseconds: Self.pauseMilliseconds) ?? pausedUntil
      }
      queue = []
      return nil
    }
    return queue.isEmpty ? nil : queue.removeFirst()
  }
  /// Takes a region out of turn, and returns whether it is still unread; it must be passed to `finish`.
  mutating func claim(_ region: Region) -> Bool {
    queue.removeAll { $0 == region }
    entries[region]?.isQueued = true
    return entries[region]?.wasRead != true
  }
  mutating func finish(_ region: Region) {
    guard let entry = entries[region] else { return }
    entries[region] = Entry(lastMiss: entry.lastMiss, wasRead: true)
  }
}
