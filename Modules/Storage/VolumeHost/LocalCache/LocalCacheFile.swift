import BorealisCore
import BorealisDiskSpace
import BorealisSystem
import BorealisVolume
import CBorealisSystem
import Synchronization

/// The file of one instance's local cache, and the thread that fills it.
///
/// The file has no name, so it disappears with the process, and it is never synced. An error never reaches a caller,
/// because the page then comes from the storage nodes.
final class LocalCacheFile: Sendable {
  /// The instance that owns the cache's index.
  protocol Owner: AnyObject, Sendable {
    /// Calls `body` under the instance's lock.
    func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T
    func reviewLocalCache()
  }
  private struct WeakOwner: Sendable { weak var value: (any Owner)? }
  /// The number of pages that are written before the thread waits for the disk.
  private static let batchPages: Int = 256
  /// The time for which the thread waits for further pages before it ends, in steps of `pollMilliseconds`.
  private static let (pollMilliseconds, idlePolls): (UInt64, Int) = (4, 100)

  let settings: LocalCacheSettings
  let (pageSize, chunkBytes): (Int, Int)
  /// The most chunks that the file can ever have.
  let chunksMax: Int
  /// The device number of the file system, by which the caches of one disk are recognized.
  let device: UInt64
  let shortage: DiskShortage
  private let descriptor: Int32
  /// A descriptor through which the file cannot be changed.
  let readOnlyDescriptor: Int32
  private let cipher: (any SectorCipher)? = ProcessKeys.temporaryCipher()
  private let weakOwner: WeakOwner
  /// The lock under which the file is changed.
  private let changes: Guarded<Void> = Guarded(())
  private let allocated: Atomic<Int> = Atomic(0)
  private let isFilling: Atomic<Bool> = Atomic(false)
  private let isClosed: Atomic<Bool> = Atomic(false)
  private let closing: ThreadSignal = ThreadSignal()

  init(_ settings: LocalCacheSettings, for owner: any Owner) throws(SystemError) {
    let path: String = "\(settings.directory)/local-cache-\(UInt64.random(in: 0...UInt64.max))"
    let writable: Int32 = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o400)
    let readOnly: Int32 = writable < 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
    var status: stat = stat()
    let reason: String? = readOnly < 0 || fstat(writable, &status) != 0 ? Files.reason() : nil
    if writable >= 0 { unlink(path) }
    if let reason {
      for file in [writable, readOnly] where file >= 0 { close(file) }
      throw SystemError(.file, settings.directory, "could not create the file of the local cache: \(reason)")
    }
    (descriptor, readOnlyDescriptor, device) = (writable, readOnly, UInt64(truncatingIfNeeded: status.st_dev))
    // Adjacent chunks are unrelated, so the kernel's own read-ahead would be wasted.
    for file in [writable, readOnly] { borealis_advise_random(file) }
    (self.settings, weakOwner) = (settings, WeakOwner(value: owner))
    shortage = DiskShortage(ofDiskWith: settings.directory)
    let sizes: (page: Int, chunk: Int) = owner.withLocalCache { ($0.pageSize, $0.chunkBytes) }
    (pageSize, chunkBytes) = sizes
    let most: UInt64 = min(settings.bytes ?? LocalCacheBudget.defaultBytesMax, borealis_file_size_limit())
    chunksMax = Int(min(most / UInt64(sizes.chunk), 1 << 24))
  }
  deinit {
    close(descriptor)
    close(readOnlyDescriptor)
  }

  var owner: (any Owner)? { hasEnded ? nil : weakOwner.value }
  var isEncrypted: Bool { cipher != nil }
  var hasEnded: Bool { isClosed.load(ordering: .sequentiallyConsistent) }
  /// The disk space of the file.
  var allocatedBytes: Int { allocated.load(ordering: .relaxed) }
  /// The free and the usable space of the file's disk, or nil if they are unknown.
  var diskSpace: (free: UInt64, total: UInt64)? {
    var disk: statvfs = statvfs()
    guard fstatvfs(descriptor, &disk) == 0 else { return nil }
    let (unit, free): (UInt64, UInt64) = (UInt64(disk.f_frsize), UInt64(disk.f_bavail))
    return (free * unit, (UInt64(disk.f_blocks) - UInt64(min(disk.f_blocks, disk.f_bfree)) + free) * unit)
  }

  // MARK: Reading

  /// Reads a page into `buffer` for a client; blocks.
  func read(_ entry: LocalPage, into buffer: UnsafeMutableRawBufferPointer) -> LocalRead {
    let start: UInt64 = SystemClock.monotonic
    let count: Int = pread(descriptor, buffer.baseAddress, pageSize, off_t(entry.slot * pageSize))
    return LocalRead(
      of: entry, contents: count == pageSize ? decrypt(entry, buffer) : nil, nanoseconds: SystemClock.monotonic - start)
  }
  /// Reads a page only if the kernel has it in memory, so that a commit never waits for this disk.
  func readWithoutWaiting(_ entry: LocalPage, into buffer: UnsafeMutableRawBufferPointer) -> LocalRead? {
    guard borealis_read_cached(descriptor, buffer.baseAddress, pageSize, Int64(entry.slot * pageSize)) == pageSize
    else { return nil }
    return LocalRead(of: entry, contents: decrypt(entry, buffer), nanoseconds: nil)
  }
  private func decrypt(_ entry: LocalPage, _ buffer: UnsafeMutableRawBufferPointer) -> UnsafeRawBufferPointer {
    let page: UnsafeMutableRawBufferPointer = UnsafeMutableRawBufferPointer(rebasing: buffer[..<pageSize])
    cipher?.decrypt(page, at: UInt64(entry.slot * pageSize), stream: 0)
    return UnsafeRawBufferPointer(page)
  }
  /// Asks the kernel to read the slots that scans are about to need.
  func prefetch() {
    guard allocatedBytes > 0 else { return }
    for slots in owner?.withLocalCache({ $0.takeUpcoming() }) ?? [] {
      borealis_prefetch(descriptor, Int64(slots.lowerBound * pageSize), Int64(slots.count * pageSize))
    }
  }

  // MARK: Writing

  /// Starts the thread that writes the queued pages, unless it is running.
  func startFilling() {
    guard !isFilling.exchange(true, ordering: .acquiringAndReleasing) else { return }
    _ = WorkerThread("local cache") { [self] in
      WorkerThread.useBatchScheduling()
      var polls: Int = 0
      while polls < Self.idlePolls, let fills = owner?.withLocalCache({ $0.takeFills(atMost: Self.batchPages) }) {
        polls = fills.isEmpty ? polls + 1 : 0
        let pause: UInt64 = fills.isEmpty ? 0 : store(fills)
        // A short batch is followed by a wait for more pages, because each batch has a fixed cost.
        let least: UInt64 = fills.count < Self.batchPages ? Self.pollMilliseconds * 1_000_000 : 0
        closing.wait(untilMonotonic: SystemClock.monotonic + max(pause, least))
      }
      isFilling.store(false, ordering: .releasing)
      if hasEnded { changes.withLock { _ in cut(to: 0) } }
    }
  }
  /// Writes pages and waits until the disk has them, and returns the time for which to pause.
  private func store(_ fills: [LocalFill]) -> UInt64 {
    // The sort is stable, so the newer of two versions of a slot is written last.
    let sorted: [LocalFill] = fills.sorted { $0.entry.slot < $1.entry.slot }
    var results: [Bool] = []
    var requests: Int = 0
    changes.withLock { _ in
      while results.count < sorted.count {
        var end: Int = results.count + 1
        while end < sorted.count, sorted[end].entry.slot == sorted[end - 1].entry.slot + 1 { end += 1 }
        results += repeatElement(write(sorted[results.count..<end]), count: end - results.count)
        requests += 1
      }
    }
    owner?.withLocalCache { cache in
      for (fill, isWritten) in zip(sorted, results) { cache.finish(fill, isWritten: isWritten) }
    }
    // The wait bounds the dirty pages in the kernel, and measures the disk. A failed write is detected by its checksum.
    let start: UInt64 = SystemClock.monotonic
    borealis_write_back(descriptor)
    let pause: UInt64 = LocalBalance.pause(
      afterWriting: fills.count * pageSize, requests: requests, nanoseconds: SystemClock.monotonic - start)
    return results.contains(false) ? max(pause, 1_000_000_000) : pause
  }
  /// Writes the pages of consecutive slots, and returns whether that has succeeded.
  private func write(_ run: ArraySlice<LocalFill>) -> Bool {
    guard let first = run.first, !hasEnded else { return false }
    let (offset, count): (Int, Int) = (first.entry.slot * pageSize, run.count * pageSize)
    // Whole chunks are allocated, so that each is contiguous on the disk whatever the order of its writes.
    let (size, end): (Int, Int) = (allocatedBytes, (offset + count + chunkBytes - 1) / chunkBytes * chunkBytes)
    if end > size {
      let number: Int32 = borealis_preallocate(descriptor, Int64(size), Int64(end - size))
      guard number == 0 else {
        shortage.report(number)
        cut(to: size)
        return false
      }
      allocated.store(end, ordering: .relaxed)
    }
    var bytes: [UInt8] = first.bytes
    if run.count > 1 { bytes.reserveCapacity(count) }
    for fill in run.dropFirst() { bytes += fill.bytes }
    if let cipher {
      bytes.withUnsafeMutableBytes { raw in
        for start in stride(from: 0, to: count, by: pageSize) {
          cipher.encrypt(.init(rebasing: raw[start..<start + pageSize]), at: UInt64(offset + start), stream: 0)
        }
      }
    }
    let written: Int = pwrite(descriptor, bytes, count, off_t(offset))
    if written < 0 { shortage.report(errno) }
    return written == count
  }

  // MARK: Releasing space

  /// Truncates the file if it is larger than `bytes`, unless a write is taking long; the caller tries again later.
  func shrink(to bytes: Int) {
    guard allocatedBytes > bytes else { return }
    _ = changes.withLock(within: 50) { _ in cut(to: min(bytes, allocatedBytes)) }
  }
  private func cut(to bytes: Int) {
    if ftruncate(descriptor, off_t(bytes)) == 0 { allocated.store(bytes, ordering: .relaxed) }
  }
  /// Empties the index and the file, whose space a server's descriptor would otherwise keep in use.
  func end() {
    guard !isClosed.exchange(true, ordering: .sequentiallyConsistent) else { return }
    weakOwner.value?.withLocalCache { $0.resize(chunks: 0) }
    closing.raise()
    // Truncating a large file takes time, which must not delay a failover.
    if allocatedBytes > 0 { _ = WorkerThread("local cache") { [self] in changes.withLock { _ in cut(to: 0) } } }
  }
}
