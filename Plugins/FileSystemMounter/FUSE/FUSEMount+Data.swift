import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

// Open files and their data.
extension FUSEMount {
  /// Bytes of one read or write at most: what the kernel sends at once, and one mini-transaction takes.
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
    let file: OpenFile
    do throws(FileSystemError) { file = try files.open(inode) } catch {
      // Unlinked since the kernel looked the name up: it looks again, and makes a new one where it was to.
      guard error.code == .notFound else { throw error }
      return .error(ESTALE)
    }
    let attributes = try files.attributes(of: file)
    if information.flags & O_TRUNC != 0, attributes.size == 0 {
      // Nothing to cut off, and a change all the same.
      var change = AttributeChange()
      change.modified = Int64(clamping: SystemClock.wallClock)
      try files.setAttributes(of: inode, change)
    }
    return .opened(try begin(file, attributes, information))
  }
  /// Gives an open file its number, and empties it where that was asked for.
  func begin(
    _ file: OpenFile, _ attributes: FileAttributes, _ information: fuse_file_info
  ) throws(FileSystemError) -> fuse_file_info {
    if information.flags & O_TRUNC != 0, attributes.size > 0 {
      do throws(FileSystemError) { try files.truncate(file, to: 0) } catch {
        try? files.close(file)
        throw error
      }
      options.promised?.cut(file.inode, to: 0)
    }
    let handle = FileHandle(file: file, blocks: blockFiles?.assembler(for: file.inode))
    return opened(information, as: handles.withLock { $0.add(handle) })
  }
  /// What the kernel is told of an open file.
  func opened(_ information: fuse_file_info, as number: UInt64) -> fuse_file_info {
    var information = information
    information.keep_cache = caching.keepsData ? 1 : 0
    information.direct_io = caching.isDirect ? 1 : 0
    // Nothing is held back until a file is closed.
    borealis_leave_out_flush(&information)
    information.fh = number
    return information
  }
  /// Closes a file; nobody is there any more to hear of an error.
  func release(_ number: UInt64) {
    if let own = localFiles?.file(number) {
      localFiles?.close(own)
      return
    }
    guard let file = handles.withLock({ $0.remove(number) })?.file else { return }
    // It may go with this close, while somebody has it with O_PATH still.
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
    // Asked for first: when the rest comes meanwhile, it is part of what is there.
    let begun = handle.blocks?.begun
    var count = try files.read(handle.file, at: offset, into: buffer)
    if handle.blocks != nil { prefetcher?.noteRead(handle.file, at: offset, count: count) }
    if let begun { count = begun.lay(over: buffer, from: offset, count: count) }
    counters.read(count)
    return .bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
  }
  /// Answers a request for a sync when that is done, on whatever thread it comes to know.
  ///
  /// One thread less that has to wake, and a processor to wait for, before the caller goes on.
  ///
  /// - Parameter written: bytes that the request has written and only waits for: then that is what it is told.
  func sync(_ request: FUSERequest, _ number: UInt64, _ kind: VolumeFileSystem.SyncKind, written: Int? = nil) {
    sync(request, written: written) { end throws(FileSystemError) in
      // What stays on this machine ends with the mount: it is as durable as it will ever be.
      if LocalFiles.owns(number) { return end(nil) }
      try files.sync(try file(number), kind, then: end)
    }
  }
  /// The same for a directory.
  func syncDirectory(_ request: FUSERequest, _ inode: InodeNumber) {
    sync(request, written: nil) { end throws(FileSystemError) in
      do throws(FileSystemError) { try files.sync(inode, then: end) } catch {
        // One that was removed: everything is made durable, its removal too.
        guard error.code == .notFound, removed.attributes(inode) != nil else { throw error }
        try files.syncAll(then: end)
      }
    }
  }
  private func sync(
    _ request: FUSERequest, written: Int?,
    _ begin: (@escaping @Sendable (FileSystemError?) -> Void) throws(FileSystemError) -> Void
  ) {
    let start = SystemClock.now
    let ticket = pending.add(request, written: written)
    let end: @Sendable (Answer) -> Void = { [self] answer in
      counters.synced(SystemClock.now.nanoseconds &- start.nanoseconds)
      pending.end(ticket) { $0.send(answer, caching) }
    }
    let begun = answer { () throws(FileSystemError) in
      try begin { [self] error in
        end(
          told { () throws(FileSystemError) in
            if let error { throw error }
            return written.map { .written($0) } ?? .done
          })
      }
      return .done
    }
    if case .error = begun { end(begun) }
  }
  func sync(_ number: UInt64, _ kind: VolumeFileSystem.SyncKind) throws(FileSystemError) -> Answer {
    let start = SystemClock.now
    defer { counters.synced(SystemClock.now.nanoseconds &- start.nanoseconds) }
    try files.sync(try file(number), kind)
    return .done
  }

  // MARK: Room

  /// Refuses the growth of a file that is not small, where little room is left.
  ///
  /// Growth that is granted counts as promised room, unless it leaves a gap: that is how a segment of a log gets its
  /// size, and the log has a reserve of its own.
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
    func write(_ offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
      try checkGrowth(of: handle.file, from: offset, to: offset &+ UInt64(bytes.count), "write")
      try persistently { () throws(FileSystemError) in _ = try files.write(handle.file, at: offset, bytes) }
      options.promised?.wrote(handle.file.inode, at: offset, bytes)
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
    let file = try file(number)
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
    switch whence {
    case SEEK_DATA: return .offset(try files.seekData(try file(number), from: offset))
    case SEEK_HOLE: return .offset(try files.seekHole(try file(number), from: offset))
    default: return .error(EINVAL)
    }
  }

  /// What `statfs` says; takes no lock, so that it answers while everything else waits.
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
  /// Inode numbers are 64 bits, fewer than this is a number that no program takes for too few.
  private static let inodesMax: UInt64 = 1 << 32
  /// Source: Aurora's limit of a cluster volume, 128 TiB; ours has none before the nodes' disks are full.
  private static let volumeBytesMax = ByteCount.gibibytes(128 << 10)
}
