import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import CBorealisSystem
import Synchronization

/// Prefetches 8 MiB ranges of files (*regions*) into the kernel's page cache when random reads in them keep causing
/// cache misses.
///
/// Reading a single page from storage costs more than ten times as much as reading it as part of a sequential range.
/// Without prefetching, a new reader or a promoted writer would take minutes to reach its normal throughput.
///
/// The regions are read through the mount with ordinary system calls, so the kernel keeps them coherent with concurrent
/// writes.
final class RegionPrefetcher: Sendable {
  /// The size of the largest read that counts as random; longer ones come from the kernel's own read-ahead.
  private static let randomBytesMax = 32 << 10
  private static let pieceBytes = 256 << 10

  private let files: VolumeFileSystem
  private let names: BlockFiles
  private let mountPoint: String
  private let isWanted: @Sendable () -> Bool
  private let isStopped = Atomic(false)
  private let state = Guarded((misses: RegionMisses(memoryBytes: SystemInfo.memoryBytes), isRunning: false))

  init(_ files: VolumeFileSystem, _ names: BlockFiles, at mountPoint: String, isWanted: @escaping @Sendable () -> Bool)
  {
    (self.files, self.names, self.mountPoint, self.isWanted) = (files, names, mountPoint, isWanted)
  }

  /// Takes note of a read that the kernel could not serve from its cache.
  func noteRead(_ file: OpenFile, at offset: UInt64, count: Int) {
    guard count <= Self.randomBytesMax, isActive, let size = try? files.attributes(of: file).size,
      size >= RegionMisses.regionBytes
    else { return }
    let now = SystemClock.now
    let starts = state.withLock { state in
      state.misses.note(file.inode, at: offset, now: now) && !exchange(&state.isRunning, with: true)
    }
    if starts { _ = WorkerThread("prefetch") { [self] in run() } }
  }
  /// Stops prefetching permanently, without waiting for a read that is in progress.
  func stop() { isStopped.store(true, ordering: .relaxed) }
  private var isActive: Bool { !isStopped.load(ordering: .relaxed) && isWanted() }

  private func run() {
    WorkerThread.useBatchScheduling()
    while let region = nextRegion() {
      if let path = names.path(of: region.inode) { prefetch(region, at: path) }
      state.withLock { $0.misses.finish(region) }
    }
  }
  /// Reads a region now, unless misses have already caused it to be read; blocks.
  func prefetch(_ planned: FileRegion) {
    let region = RegionMisses.Region(inode: planned.inode, number: planned.number)
    if state.withLock({ $0.misses.claim(region) }) { prefetch(region, at: planned.path) }
    state.withLock { $0.misses.finish(region) }
  }
  private func prefetch(_ region: RegionMisses.Region, at path: [FileName]) {
    guard load(region), isActive else { return }
    let bytes = Array(mountPoint.utf8) + path.flatMap { [UInt8(ascii: "/")] + $0.bytes }
    WorkerThread("prefetch") { [self] in
      readThroughMount(region, at: bytes.map(CChar.init(truncatingIfNeeded:)) + [0])
    }
    .join()
  }
  private func nextRegion() -> RegionMisses.Region? {
    let available = isActive ? SystemInfo.cacheableMemoryBytes() : 0
    return state.withLock { state in
      let region = state.misses.next(availableBytes: available)
      state.isRunning = region != nil
      return region
    }
  }

  /// Reads a region into the volume's cache first, so that `readThroughMount` does not make FUSE threads wait for
  /// storage.
  private func load(_ region: RegionMisses.Region) -> Bool {
    // Prefetching is optional. An error only skips the region, because a process that needs the data gets the error
    // from its own read.
    guard let file = try? files.open(region.inode) else { return false }
    defer { try? files.close(file) }
    // A view would have to preserve a deleted file for as long as it is open.
    guard (try? files.attributes(of: file))?.links != 0 else { return false }
    return forEachPiece(of: region) { offset, buffer in (try? files.read(file, at: offset, into: buffer)) ?? -1 }
  }
  /// Reads a region through the mount, which puts it into the kernel's page cache.
  ///
  /// Call it on a thread of its own, because the thread permanently loses access to the process's file descriptors.
  private func readThroughMount(_ region: RegionMisses.Region, at path: [CChar]) {
    // Give this thread a private descriptor table without /dev/fuse. A thread that waits for a FUSE reply cannot be
    // killed until the FUSE connection ends, which happens when the last descriptor of /dev/fuse for it is closed. If
    // the waiting thread itself held such a descriptor, the process would never end after kill -9.
    guard borealis_leave_descriptors() == 0 else { return stop() }
    let file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
    guard file >= 0 else { return }
    defer { close(file) }
    var status = borealis_stat()
    guard fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_ino == region.inode.value else {
      return
    }
    _ = posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM)
    _ = forEachPiece(of: region) { offset, buffer in pread(file, buffer.baseAddress, buffer.count, off_t(offset)) }
  }
  /// Calls `read` up to the end of the region or of its file; returns false after a failure or a stop.
  private func forEachPiece(of region: RegionMisses.Region, _ read: (UInt64, UnsafeMutableRawBufferPointer) -> Int)
    -> Bool
  {
    withUnsafeTemporaryAllocation(byteCount: Self.pieceBytes, alignment: 16) { buffer in
      let start = region.number * RegionMisses.regionBytes
      for offset in stride(from: start, to: start + RegionMisses.regionBytes, by: Self.pieceBytes) {
        let count = isActive ? read(offset, buffer) : -1
        if count < Self.pieceBytes { return count >= 0 }
      }
      return true
    }
  }
}

extension FUSEMount: PrefetchingMount {
  func prefetch(_ region: FileRegion) { prefetcher?.prefetch(region) }
}
