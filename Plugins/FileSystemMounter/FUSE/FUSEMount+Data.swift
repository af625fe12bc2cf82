import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

// Open files and their data.
extension FUSEMount {
  /// The maximum size of a read or write in bytes, which fits in one kernel request and one mini-transaction.
  static let requestBytesMax: UInt32 = 1 << 20

  private func handle(_ number: UInt64) throws(FileSystemError) -> FileHandle {
    guard let handle = handles.withLock({ $0.file(number) }) else {
      throw FileSystemError(.badHandle, operation: "mount", detail: "handle \(number)")
    }
    return handle
  }
  func file(_ number: UInt64) throws(FileSystemError) -> OpenFile { try handle(number).file }
  func open(_ inode: InodeNumber, _ information: fuse_file_info) throws(FileSystemError) -> Answer {
    if LocalFiles.owns(inode.value) {
      guard let own = localFiles?.file(inode.value) else { return .error(ESTALE) }
      return .opened(try open(own, information))
    }
    if information.flags & O_TRUNC != 0 { try shared?.drain() }
    let file: OpenFile
    do throws(FileSystemError) { file = try files.open(inode) } catch {
      // The file was unlinked after the lookup. ESTALE makes the kernel repeat the lookup, and create the file if
      // requested.
      guard error.code == .notFound else { throw error }
      return .error(ESTALE)
    }
    let attributes = try files.attributes(of: file)
    if information.flags & O_TRUNC != 0, attributes.size == 0 {
      // O_TRUNC updates the modification time even if the file is already empty.
      var change = AttributeChange()
      change.modified = Int64(clamping: SystemClock.wallClock)
      try files.setAttributes(of: inode, change)
    }
    return .opened(try begin(file, attributes, information))
  }
  /// Assigns a handle to an open file, and applies O_TRUNC.
  func begin(
    _ file: OpenFile, _ attributes: FileAttributes, _ information: fuse_file_info
  ) throws(FileSystemError) -> fuse_file_info {
    if information.flags & O_TRUNC != 0, attributes.size > 0 {
      defer { shared?.refresh(file.inode) }
      do throws(FileSystemError) {
        try truncating(file.inode, to: 0) { () throws(FileSystemError) in try files.truncate(file, to: 0) }
      } catch {
        // The caller needs the error of the truncation. The file is closed even if `close` throws.
        try? files.close(file)
        throw error
      }
      options.promised?.cut(file.inode, to: 0)
    }
    let isShared = try shared?.retain(file.inode) == true
    let handle = FileHandle(
      file: file, blocks: blockFiles?.assembler(for: file.inode), scan: isShared ? SequentialScan() : nil)
    var reply = opened(information, as: handles.withLock { $0.add(handle) })
    if isShared {
      // The kernel does not see the writes through shared memory, so it must not cache the file's data. On some
      // kernels, splice and copy_file_range use the cache despite `direct_io`, so each open also has to empty it.
      reply.direct_io = 1
      reply.keep_cache = 0
    }
    return reply
  }
  /// Builds the reply to an open request.
  func opened(_ information: fuse_file_info, as number: UInt64) -> fuse_file_info {
    var information = information
    information.keep_cache = caching.keepsData ? 1 : 0
    information.direct_io = caching.isDirect ? 1 : 0
    // No flush request is needed, because no data is deferred until close.
    borealis_leave_out_flush(&information)
    information.fh = number
    return information
  }
  /// Closes a file and ignores errors, which the kernel cannot report to the process.
  ///
  /// No data depends on the close. An error loses at most the latest timestamps, or leaves the deletion of an unlinked
  /// file to the next mount.
  func release(_ number: UInt64) {
    if let own = localFiles?.file(number) {
      localFiles?.close(own)
      return
    }
    guard let handle = handles.withLock({ $0.remove(number) }) else { return }
    let file = handle.file
    if handle.scan != nil { shared?.release(file.inode) }
    // This close may delete the inode while an O_PATH descriptor still refers to it, so save its attributes for later
    // `fstat` calls on that descriptor.
    if removed.attributes(file.inode) != nil, let last = try? files.attributes(of: file) {
      _ = removed.change(file.inode) { $0 = last }
    }
    try? files.close(file)
  }

  func read(
    _ number: UInt64, at offset: UInt64, _ buffer: UnsafeMutableRawBufferPointer
  ) throws(FileSystemError) -> Answer {
    if let own = localFiles?.file(number) {
      let count = try own.read(at: offset, into: buffer)
      counters.read(count)
      return .bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    }
    let handle = try handle(number)
    // `BlockAssembler` may be buffering the first part of a block write that the kernel has split. Get that part before
    // reading the file: in the opposite order, a block that was completed between the two steps would be missing from
    // both.
    let begun = handle.blocks?.begun
    var count =
      if let shared, let scan = handle.scan {
        try shared.read(handle.file, at: offset, into: buffer, scan)
      } else { try files.read(handle.file, at: offset, into: buffer) }
    if handle.blocks != nil { prefetcher?.noteRead(handle.file, at: offset, count: count) }
    if let begun { count = begun.lay(over: buffer, from: offset, count: count) }
    counters.read(count)
    return .bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
  }
  /// Starts a sync, and replies from the thread that completes it.
  ///
  /// Waking a waiting thread to send the reply would add a scheduling delay.
  ///
  /// - Parameter written: For a synchronous write, the byte count with which to reply.
  func sync(_ request: FUSERequest, _ number: UInt64, _ kind: VolumeFileSystem.SyncKind, written: Int? = nil) {
    let isLocal = LocalFiles.owns(number)
    sync(request, written: written, drains: !isLocal) { [self] end throws(FileSystemError) in
      // Local files do not outlive the mount, so they need no sync.
      if isLocal { return end(nil) }
      try files.sync(try file(number), kind, then: end)
    }
  }
  /// Starts the sync of a directory, and replies on completion.
  func syncDirectory(_ request: FUSERequest, _ inode: InodeNumber) {
    sync(request, written: nil, drains: true) { [self] end throws(FileSystemError) in
      do throws(FileSystemError) { try files.sync(inode, then: end) } catch {
        // For a removed directory, sync everything, which includes its removal.
        guard error.code == .notFound, removed.attributes(inode) != nil else { throw error }
        try files.syncAll(then: end)
      }
    }
  }
  private func sync(
    _ request: FUSERequest, written: Int?, drains: Bool,
    _ begin: @escaping @Sendable (@escaping @Sendable (FileSystemError?) -> Void) throws(FileSystemError) -> Void
  ) {
    let start = SystemClock.now
    let ticket = pending.add(request, written: written)
    let end: @Sendable (Answer) -> Void = { [self] answer in
      counters.synced(SystemClock.now.nanoseconds &- start.nanoseconds)
      pending.end(ticket) { $0.send(answer, caching) }
    }
    let run: @Sendable () -> Void = { [self] in
      let begun = answer { () throws(FileSystemError) in
        if drains { try shared?.drain() }
        try begin { [self] error in
          end(
            answerOnce { () throws(FileSystemError) in
              if let error { throw error }
              return written.map { .written($0) } ?? .done
            })
        }
        return .done
      }
      if case .error = begun { end(begun) }
    }
    if drains, let shared { shared.admitSync(run) } else { run() }
  }
  func sync(_ number: UInt64, _ kind: VolumeFileSystem.SyncKind) throws(FileSystemError) -> Answer {
    let start = SystemClock.now
    defer { counters.synced(SystemClock.now.nanoseconds &- start.nanoseconds) }
    try shared?.drain()
    try files.sync(try file(number), kind)
    return .done
  }

  // MARK: Free space

  /// Rejects the growth of a large file when free space is low.
  ///
  /// Files smaller than `options.growingFreely`, and those that `options.alwaysGrows` selects, can always grow.
  ///
  /// A server extends a table with zeros, which take no disk space until rows replace them. Accepted growth is
  /// therefore reported to `options.promised`, which tracks the space that will be needed. Growth that leaves a hole is
  /// not reported, because PostgreSQL sizes a new WAL segment by writing its last byte, and space for the WAL is
  /// reserved separately.
  func checkGrowth(
    of file: OpenFile, from offset: UInt64, to end: UInt64, _ operation: StaticString
  ) throws(FileSystemError) {
    guard let refusesGrowth = options.refusesGrowth else { return }
    let size = try files.attributes(of: file).size
    guard end > size else { return }
    if size >= options.growingFreely.value, refusesGrowth(), !options.alwaysGrows(file.inode) {
      throw FileSystemError(.noSpace, operation: operation, inode: file.inode)
    }
    if offset <= size { options.promised?.grew(file.inode, by: size..<end) }
  }
  func write(
    _ number: UInt64, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(FileSystemError) -> Answer {
    if let own = localFiles?.file(number) { return .written(try own.write(at: offset, bytes)) }
    let handle = try handle(number)
    try shared?.growth.settle(handle.file)
    if handle.scan == nil || shared?.isExtension(handle.file, at: offset, bytes) != true { try shared?.drain() }
    func write(_ offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
      let isAppend: Bool = try files.attributes(of: handle.file).size == offset && handle.scan != nil
      try checkGrowth(of: handle.file, from: offset, to: offset &+ UInt64(bytes.count), "write")
      try retrying { () throws(FileSystemError) in _ = try files.write(handle.file, at: offset, bytes) }
      options.promised?.wrote(handle.file.inode, at: offset, bytes)
      if handle.scan != nil { shared?.publishWritten(handle.file, at: offset, bytes) }
      if isAppend { shared?.appended(offset..<offset + UInt64(bytes.count), to: handle.file) }
    }
    if let blocks = handle.blocks { try blocks.write(at: offset, bytes, write) } else { try write(offset, bytes) }
    return .written(bytes.count)
  }
  func allocate(
    _ number: UInt64, _ mode: Int32, at offset: UInt64, count: UInt64
  ) throws(FileSystemError) -> Answer {
    let (end, overflow) = offset.addingReportingOverflow(count)
    guard !overflow, end <= VolumeFileSystem.fileSizeMax else { return .error(EFBIG) }
    if let own = localFiles?.file(number) { return try allocate(own, mode, at: offset, count: count) }
    try shared?.drain()
    let file = try file(number)
    // A hole can unmap the extent of a grant.
    shared?.growth.revoke(file.inode)
    try shared?.growth.settle(file)
    if mode & FALLOC_FL_KEEP_SIZE == 0 { try checkGrowth(of: file, from: offset, to: end, "allocate") }
    switch mode {
    case 0: try files.allocate(file, to: end)
    case FALLOC_FL_KEEP_SIZE: break  // A volume has no blocks to reserve beyond the end.
    case FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE: try files.punchHole(file, at: offset, count: count)
    case FALLOC_FL_ZERO_RANGE:
      try files.punchHole(file, at: offset, count: count)
      try files.allocate(file, to: end)
    case FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE: try files.punchHole(file, at: offset, count: count)
    default: return .error(EOPNOTSUPP)
    }
    return .done
  }
  func seek(_ number: UInt64, from offset: UInt64, _ whence: Int32) throws(FileSystemError) -> Answer {
    if let own = localFiles?.file(number) { return seek(own, from: offset, whence) }
    try shared?.growth.settle(try file(number))
    switch whence {
    case SEEK_DATA: return .offset(try files.seekData(try file(number), from: offset))
    case SEEK_HOLE: return .offset(try files.seekHole(try file(number), from: offset))
    default: return .error(EINVAL)
    }
  }

  /// The result of `statfs`.
  ///
  /// It takes no file system lock, so it is available while other requests are blocked.
  var numbers: borealis_statvfs {
    let capacity = options.capacity?() ?? ownCapacity
    let unit = UInt64(files.pageSize)
    var s = borealis_statvfs()
    s.f_bsize = UInt(unit)
    s.f_frsize = UInt(unit)
    s.f_blocks = .init(capacity.total.value / unit)
    s.f_bfree = .init(capacity.free.value / unit)
    s.f_bavail = s.f_bfree
    s.f_files = .init(FUSEMount.inodesMax)
    s.f_ffree = s.f_files
    s.f_favail = s.f_files
    s.f_namemax = UInt(FileName.lengthMax)
    return s
  }
  private var ownCapacity: MountCapacity {
    if let overlay = files.space as? OverlaySpace {
      let used = min(overlay.statistics.bytes, overlay.limit.value)
      return MountCapacity(total: overlay.limit, free: ByteCount(overlay.limit.value - used))
    }
    return MountCapacity(total: FUSEMount.volumeBytesMax, free: FUSEMount.volumeBytesMax)
  }
  /// The reported number of inodes, which is large enough for any program.
  ///
  /// Actual inode numbers have 64 bits.
  private static let inodesMax: UInt64 = 1 << 32
  /// The reported capacity, which is Aurora's volume limit of 128 TiB.
  ///
  /// Only the nodes' disks limit the actual size.
  private static let volumeBytesMax = ByteCount.gibibytes(128 << 10)
}
