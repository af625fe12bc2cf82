import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import CBorealisFUSE
import CBorealisSystem
import Synchronization

/// The mount's side of the shared memory through which a server reads and overwrites cached pages.
///
/// Every request that changes or syncs the volume first calls `drain`, which keeps the server's operations in order.
/// Only the zeros that extend a file may overtake. Plugins/FileSystemMounter/SharedIO.md describes the protocol.
final class SharedIO: Sendable {
  private static let pageSize = UInt64(SIO_PAGE)
  /// The longest time for which a write stays in the ring if no request needs it.
  private static let delayMilliseconds = 20
  /// The longest sleep of an idle mount, which matters only if a process is killed before it can wake the thread.
  private static let idleMilliseconds = 5000
  /// The number of unwritten pages that are published after a write.
  private static let pagesAhead: UInt64 = 64
  /// The memory that is allocated ahead of a cache that has grown by an eighth of this size.
  private static let bytesAhead: Int = 2 << 20

  private struct WaitingSync: Sendable { let start: @Sendable () -> Void }
  private struct OpenFiles: Sendable {
    /// The file to which the writes of each inode are applied, and the number of the kernel's handles for it.
    var entries: [InodeNumber: (file: OpenFile, handles: Int)] = [:]
    /// The files whose last handle was closed, and whose writes may still be in the ring.
    var released: Set<InodeNumber> = []
  }
  let growth: SharedGrowth
  private let files: VolumeFileSystem
  private let promised: PromisedSpace?
  private let counters: MountCounters
  private let onFailure: (@Sendable (String) -> Void)?
  private let syncs: Guarded<ThreadAdmission<WaitingSync>>
  private let selections: [BlockFiles]
  private let frames: SharedMemory
  private let control: SharedControl
  private let localIndex: SharedLocalIndex?
  private let openFiles = Guarded(OpenFiles())
  /// The lock under which writes are applied, and the error of the one that has failed.
  private let failure = Guarded<FileSystemError?>(nil)
  /// The next ticket to apply.
  private let head = Atomic<UInt64>(0)
  private let isClosed = Atomic(false)
  private let thread = Atomic<Int32>(0)

  /// Shares the volume's cache, or returns nil if that is not wanted or not possible.
  init?(_ files: VolumeFileSystem, _ options: MountOptions, _ counters: MountCounters) {
    let count = Int(min(SystemInfo.memoryBytes / Self.pageSize, 1 << 30) * Self.pageSize)
    guard let rules = options.sharedFiles, files.pageSize == Self.pageSize, !options.isReadOnly,
      let frames = files.frameMemory as? SharedMemory ?? SharedMemory("borealis-cache", count: count),
      let control = SharedControl(frames: frames.bytes.count / files.pageSize), files.shareCache(in: frames, control)
    else { return nil }
    (self.files, self.counters, self.frames, self.control) = (files, counters, frames, control)
    (promised, onFailure) = (options.promised, options.onSharedFailure)
    syncs = Guarded(ThreadAdmission(limit: options.threadsMax / 16))
    growth = SharedGrowth(files, control, options.promised)
    selections = rules.map { BlockFiles($0) }
    localIndex = SharedLocalIndex(of: files)
  }

  var descriptors: [Int32] { [control.memory.descriptor, frames.readOnlyDescriptor] + (localIndex?.descriptors ?? []) }
  /// The kernel's ID of the thread that applies writes in the background, or 0.
  var threadNumber: Int32 { thread.load(ordering: .relaxed) }
  /// Whether prefetching a region would evict other pages.
  var isCacheFull: Bool { files.freeCacheBytes < RegionMisses.regionBytes }

  func start(device: Int) {
    sio_set_device(control.map, UInt64(device))
    _ = WorkerThread("mount ring") { [self] in run() }
  }
  /// Sends all further calls of the server to FUSE, and abandons the writes in the ring.
  func close() {
    isClosed.store(true, ordering: .sequentiallyConsistent)
    control.close()
  }
  /// Applies the remaining writes unless `close` was called, and closes the files.
  func end() {
    control.close()
    // No process is left to receive an error, and none of these writes was synced.
    try? drain()
    close()
    let entries = openFiles.withLock { exchange(&$0, with: OpenFiles()).entries }
    for entry in entries.values { try? files.close(entry.file) }
  }

  // MARK: Files

  func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber, _ type: FileType) {
    for selection in selections { selection.found(name, in: directory, inode, type) }
  }
  func removed(_ inode: InodeNumber) { for selection in selections { selection.removed(inode) } }

  /// Counts a new handle of a file, or returns false if the file is not shared.
  func retain(_ inode: InodeNumber) throws(FileSystemError) -> Bool {
    if openFiles.withLock({ ($0.entries[inode]?.handles += 1) != nil }) { return true }
    guard selections.contains(where: { $0.assembler(for: inode) != nil }) else { return false }
    let file = try files.open(inode)
    let isFirst = openFiles.withLock { open in
      defer { open.entries[inode, default: (file, 0)].handles += 1 }
      return open.entries[inode] == nil
    }
    if isFirst { refresh(inode) } else { try? files.close(file) }
    return true
  }
  /// Stops counting a handle, without waiting for its writes.
  func release(_ inode: InodeNumber) {
    let isLast = openFiles.withLock { open in
      open.entries[inode]?.handles -= 1
      return open.entries[inode]?.handles == 0 && open.released.insert(inode).inserted
    }
    if isLast { sio_wake(control.map) }
  }
  /// Reports a file's current object to the server; it changes with the first write and with a truncation.
  func refresh(_ inode: InodeNumber) {
    // The object is read under the lock, so that an older one never replaces a newer one.
    openFiles.withLock { open in
      if let file = open.entries[inode]?.file { sio_set_object(control.map, inode.value, files.soleObject(of: file)) }
    }
  }
  /// Lets the server access the pages that a request has just read or written.
  private func publish(_ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) {
    refresh(file.inode)
    files.publish(file, at: offset, bytes)
  }
  /// Publishes the pages of a write and the unwritten ones after it, so that a new WAL file is filled through the ring.
  func publishWritten(_ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) {
    publish(file, at: offset, bytes)
    files.publishUntouched(file, from: (offset + UInt64(bytes.count)) / Self.pageSize, count: Self.pagesAhead)
  }
  /// Lets the server continue through shared memory after a request has appended the bytes in `range`.
  func appended(_ range: Range<UInt64>, to file: OpenFile) {
    growth.grant(file, after: range) { other in
      selections.allSatisfy { $0.assembler(for: other) == nil } && openFiles.withLock { $0.entries[other] == nil }
    }
  }
  /// Returns whether a write only appends a page of zeros, which need not wait for the writes in the ring.
  func isExtension(_ file: OpenFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) -> Bool {
    guard bytes.count == SIO_PAGE, let start = bytes.baseAddress, bytes[0] == 0,
      memcmp(start, start + 1, bytes.count - 1) == 0, !isClosed.load(ordering: .sequentiallyConsistent)
    else { return false }
    // The write itself reports an invalid handle.
    return offset % Self.pageSize == 0 && (try? files.attributes(of: file))?.size == offset
  }

  /// Serves a read request, and returns the number of bytes.
  ///
  /// It never drains the ring, so that reads continue without a write quorum.
  func read(_ file: OpenFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer, _ scan: SequentialScan)
    throws(FileSystemError) -> Int
  {
    let end = offset + UInt64(buffer.count)
    let blocks = offset / Self.pageSize..<(end + Self.pageSize - 1) / Self.pageSize
    // The ring is read first. In the opposite order, both steps would miss a write that is applied between them.
    let queued = blocks.compactMap { block in queuedPage(file.inode, block).map { (block * Self.pageSize, $0) } }
    guard !isClosed.load(ordering: .sequentiallyConsistent) else { throw Self.ending("the mount has ended") }
    let count = addGrowth(of: file, at: offset, to: buffer, after: try load(file, at: offset, into: buffer))
    for (start, page) in queued {
      let (from, to) = (max(start, offset), min(start + Self.pageSize, offset + UInt64(count)))
      guard from < to else { continue }
      UnsafeMutableRawBufferPointer(rebasing: buffer[Int(from - offset)...])
        .copyBytes(from: page[Int(from - start)..<Int(to - start)])
    }
    if count == buffer.count, scan.note(offset..<end) {
      withUnsafeTemporaryAllocation(byteCount: Int(SequentialScan.windowBytes), alignment: 16) { ahead in
        // A process that needs these pages gets the error from its own read.
        _ = try? load(file, at: end - end % Self.pageSize, into: ahead)
      }
    }
    return count
  }
  /// Adds zeros to a short read for the appended pages that the volume lacks, and returns the new count.
  private func addGrowth(
    of file: OpenFile, at offset: UInt64, to buffer: UnsafeMutableRawBufferPointer, after count: Int
  ) -> Int {
    let end: UInt64 = count < buffer.count ? min(growth.size(of: file.inode), offset + UInt64(buffer.count)) : 0
    guard end > offset + UInt64(count) else { return count }
    buffer[count..<Int(end - offset)].initializeMemory(as: UInt8.self, repeating: 0)
    return Int(end - offset)
  }
  /// Returns the newest write of a block in the ring, or nil if all of its writes have been applied.
  private func queuedPage(_ inode: InodeNumber, _ block: UInt64) -> [UInt8]? {
    guard sio_is_queued(control.map, inode.value, block) else { return nil }
    var page = [UInt8](repeating: 0, count: SIO_PAGE)
    return sio_read_queued(control.map, inode.value, block, &page) ? page : nil
  }
  private func load(_ file: OpenFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(FileSystemError) -> Int
  {
    let count = try files.read(file, at: offset, into: buffer)
    publish(file, at: offset, UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    return count
  }

  // MARK: The ring

  /// Starts a sync and then those that wait for a thread, or lets it wait if too many threads are starting one.
  ///
  /// Starting a sync drains the ring, which blocks for as long as the volume accepts no writes.
  func admitSync(_ start: @escaping @Sendable () -> Void) {
    guard syncs.withLock({ $0.admit { WaitingSync(start: start) } }) else { return }
    start()
    while let next = syncs.withLock({ $0.next() }) { next.start() }
  }
  /// Applies all writes that have returned to the server, in their order.
  ///
  /// - Throws: An error that ends the mount with `EIO` if a write has failed now or earlier.
  func drain() throws(FileSystemError) {
    // The head is read first, so that only damage can put it after the tail.
    let first = head.load(ordering: .sequentiallyConsistent)
    let end = sio_tail(control.map)
    if first == end, !isClosed.load(ordering: .sequentiallyConsistent) { return }
    try failure.withLock { failure throws(FileSystemError) in
      if let failure { throw failure }
      do throws(FileSystemError) {
        let next = head.load(ordering: .relaxed)
        guard first <= end, end <= next + UInt64(SIO_SLOTS) else { throw Self.damage }
        for ticket in next..<max(next, end) { try apply(ticket) }
      } catch {
        let cause = "a write that the server has completed could not be applied: \(error)"
        // After `close`, the writes are abandoned on purpose.
        if !isClosed.load(ordering: .sequentiallyConsistent) { onFailure?(cause) }
        let ending = Self.ending(cause)
        failure = ending
        close()
        throw ending
      }
    }
  }
  private func apply(_ ticket: UInt64) throws(FileSystemError) {
    var write = sio_write()
    let action = Int(sio_take(control.map, ticket, &write))
    if action != SIO_SKIP {
      guard action == SIO_APPLY, let file = openFiles.withLock({ $0.entries[InodeNumber(write.inode)]?.file })
      else { throw Self.damage }
      try retrying { () throws(FileSystemError) in try growth.settle(file) }
      if write.block != SIO_NO_BLOCK { try apply(write, to: file) }
    }
    sio_finish(control.map, ticket)
    head.store(ticket + 1, ordering: .sequentiallyConsistent)
  }
  private func apply(_ write: sio_write, to file: OpenFile) throws(FileSystemError) {
    guard write.block < VolumeFileSystem.fileSizeMax / Self.pageSize else { throw Self.damage }
    // The mini-transaction copies the bytes once, so its record and the cache agree even if the slot changes.
    let (offset, bytes) = (write.block * Self.pageSize, UnsafeRawBufferPointer(start: write.bytes, count: SIO_PAGE))
    try retrying { () throws(FileSystemError) in try files.overwrite(file, at: offset, bytes) }
    promised?.wrote(file.inode, at: offset, bytes)
    files.publish(file, at: offset, bytes)
    counters.wrote(bytes.count)
  }
  /// Runs a change, and retries like `FUSEMount.retrying`.
  private func retrying(_ change: () throws(FileSystemError) -> Void) throws(FileSystemError) {
    while !isClosed.load(ordering: .relaxed) {
      do throws(FileSystemError) { return try change() } catch {
        guard let cause = error.volumeError, cause.code == .unavailable, !cause.isFull else { throw error }
        usleep(FUSEMount.readRetryMicroseconds)
      }
    }
    throw Self.ending("the mount has ended")
  }
  private static var damage: FileSystemError {
    ending("the server has damaged its shared memory")
  }
  private static func ending(_ detail: String) -> FileSystemError {
    FileSystemError(VolumeError(.closed, operation: "write", detail: detail), operation: "write")
  }

  /// Applies the writes that no request needs, and closes the files that have no handle left.
  private func run() {
    thread.store(borealis_thread_number(), ordering: .relaxed)
    var seen: UInt64 = 0
    var cacheBytes: Int = files.allocatedCacheBytes
    while true {
      let tail = sio_tail(control.map)
      let isIdle = exchange(&seen, with: tail) == tail
      let count = isIdle ? 1 : UInt32(SIO_BATCH)
      sio_arm(control.map, count)
      guard !isClosed.load(ordering: .sequentiallyConsistent) else { return }
      if sio_tail(control.map) &- head.load(ordering: .relaxed) < count, openFiles.withLock({ $0.released.isEmpty }) {
        sio_sleep(control.map, count, isIdle ? Self.idleMilliseconds : Self.delayMilliseconds)
      }
      sio_arm(control.map, 0)
      // The next request that drains the ring reports the error.
      do throws(FileSystemError) { try drainAndClose() } catch { return }
      allocateAhead(since: &cacheBytes)
    }
  }
  /// Allocates the memory into which the cache is growing, so that no page fault occurs under the writer's lock.
  private func allocateAhead(since before: inout Int) {
    let now = files.allocatedCacheBytes
    guard abs(now - before) >= Self.bytesAhead / 8 else { return }
    if now > before { frames.allocate(max(now, before + Self.bytesAhead)..<now + Self.bytesAhead) }
    before = now
  }
  private func drainAndClose() throws(FileSystemError) {
    let released = openFiles.withLock { exchange(&$0.released, with: []) }
    try drain()
    for inode in released.sorted() {
      let file = openFiles.withLock { open -> OpenFile? in
        // If the file was opened again in the meantime, the ring can hold newer writes.
        guard let entry = open.entries[inode], entry.handles == 0, !open.released.contains(inode) else { return nil }
        sio_set_object(control.map, inode.value, 0)
        open.entries[inode] = nil
        return entry.file
      }
      // As in `FUSEMount.release`, no data depends on the close.
      if let file { try? files.close(file) }
    }
  }
}
