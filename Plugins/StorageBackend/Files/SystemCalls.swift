import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import CBorealisSystem

/// An errno value as it was when a call failed.
struct SystemFailure: Error {
  let number: Int32

  static var last: SystemFailure { SystemFailure(number: errno) }

  /// The corresponding error code of the storage backend protocol.
  var code: StorageBackendError.Code {
    switch number {
    // EFBIG reports the process's file size limit. It counts as a lack of space, because that limit acts like a quota.
    case ENOSPC, EDQUOT, EFBIG: .noSpace
    default: .inputOutput
    }
  }
  /// Whether the failure is transient, so that the call can be retried.
  var isTemporary: Bool { number == EINTR || number == EAGAIN }
  var detail: String { "\(String(cString: strerror(number))), errno \(number)" }
}

/// Retries a system call after EINTR, and throws any other error.
@discardableResult
func retrying<Count: FixedWidthInteger>(_ call: () -> Count) throws(SystemFailure) -> Count {
  while true {
    let result = call()
    if result >= 0 { return result }
    if errno != EINTR { throw .last }
  }
}

/// A file descriptor, with throwing wrappers for its system calls.
struct Descriptor: Sendable {
  let number: Int32

  static func open(_ path: String, flags: Int32, mode: mode_t = 0) throws(SystemFailure) -> Descriptor {
    #if canImport(Darwin)
      Descriptor(number: try retrying { Darwin.open(path, flags | O_CLOEXEC, mode) })
    #elseif canImport(Musl)
      Descriptor(number: try retrying { Musl.open(path, flags | O_CLOEXEC, mode) })
    #else
      Descriptor(number: try retrying { Glibc.open(path, flags | O_CLOEXEC, mode) })
    #endif
  }
  /// Closes the descriptor without retrying after EINTR, because Linux has already released it by then.
  func close() {
    #if canImport(Darwin)
      _ = Darwin.close(number)
    #elseif canImport(Musl)
      _ = Musl.close(number)
    #else
      _ = Glibc.close(number)
    #endif
  }

  func size() throws(SystemFailure) -> UInt64 {
    var status = stat()
    try retrying { fstat(number, &status) }
    return UInt64(status.st_size)
  }
  /// The disk space that the file takes; nil if it cannot be determined.
  var allocatedBytes: UInt64? {
    var status = stat()
    return fstat(number, &status) == 0 ? UInt64(clamping: status.st_blocks) * 512 : nil
  }
  /// The free space available to this user, or nil if the file system does not report it.
  var freeBytes: UInt64? {
    var system = statvfs()
    guard fstatvfs(number, &system) == 0, system.f_blocks > 0 else { return nil }
    return UInt64(system.f_bavail) * UInt64(system.f_frsize)
  }
  /// Returns the file's device and inode numbers.
  func identity() throws(SystemFailure) -> (device: UInt64, inode: UInt64) {
    var status = stat()
    try retrying { fstat(number, &status) }
    return (UInt64(truncatingIfNeeded: status.st_dev), UInt64(truncatingIfNeeded: status.st_ino))
  }
  /// The alignment that direct I/O requires, or 0 if writes are not known to bypass the page cache.
  var directAlignment: UInt64 { UInt64(borealis_direct_alignment(number)) }
  /// Returns the ranges of written blocks, or no ranges if the file system does not report them.
  func writtenBlocks() -> ByteRanges {
    var (found, start) = (ByteRanges(), Int64(0))
    while case let end = borealis_next_written(number, &start), end > start {
      found.insert(UInt64(start)..<UInt64(end))
      start = end
    }
    return found
  }
  /// Fills `buffer`, with zeros from the end of the file on.
  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(SystemFailure) {
    var rest = buffer[...]
    while !rest.isEmpty {
      let piece = UnsafeMutableRawBufferPointer(rebasing: rest)
      let position = offset + UInt64(rest.startIndex)
      let count = try retrying { pread(number, piece.baseAddress, piece.count, off_t(position)) }
      if count == 0 {
        piece.initializeMemory(as: UInt8.self, repeating: 0)
        return
      }
      rest = rest.dropFirst(count)
    }
  }
  /// Whether the file lives in memory, so that no read of it waits for a device.
  var isInMemory: Bool { borealis_is_in_memory(number) == 1 }
  /// Fills `buffer` from the page cache, or returns false if some of the data is not cached.
  ///
  /// Unlike `read`, it does not supply zeros beyond the end of the file, but returns false. The reason is that on Linux
  /// 5.9 and 5.10, a read of 0 bytes can mean either the end of the file or uncached data.
  func readCached(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    borealis_read_cached(number, buffer.baseAddress, buffer.count, offset) == Int64(buffer.count)
  }
  /// Writes all of `bytes`.
  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(SystemFailure) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let piece = UnsafeRawBufferPointer(rebasing: rest)
      let position = offset + UInt64(rest.startIndex)
      let count = try retrying { pwrite(number, piece.baseAddress, piece.count, off_t(position)) }
      // A write that makes no progress would loop forever.
      if count == 0 { throw SystemFailure(number: EIO) }
      rest = rest.dropFirst(count)
    }
  }
  /// An aligned block of zeros that all threads share, and that is never changed.
  ///
  /// A block for each call would stay resident after it is freed, in the `malloc` arena of every thread that has
  /// reserved space. A process that starts many clusters would then grow until all arenas held several.
  nonisolated(unsafe) private static let zeros: UnsafeRawBufferPointer = {
    let block = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
    block.initializeMemory(as: UInt8.self, repeating: 0)
    return UnsafeRawBufferPointer(block)
  }()
  /// Writes zeros over a range, in steps; `afterStep` runs after each.
  func writeZeros(
    from start: UInt64, to end: UInt64, step: Int, afterStep: () throws(SystemFailure) -> Void
  ) throws(SystemFailure) {
    let (zeros, step) = (Self.zeros, min(step, Self.zeros.count))
    var offset = start
    while offset < end {
      let count = min(end - offset, UInt64(step))
      try write(at: offset, UnsafeRawBufferPointer(rebasing: zeros[..<Int(count)]))
      try afterStep()
      offset += count
    }
  }
  func truncate(to size: UInt64) throws(SystemFailure) {
    try retrying { ftruncate(number, off_t(size)) }
  }
  /// Allocates a range and extends the file to its end; false when the file system cannot.
  func preallocate(from start: UInt64, to end: UInt64) throws(SystemFailure) -> Bool {
    while true {
      let number = borealis_preallocate(self.number, Int64(start), Int64(end - start))
      switch number {
      case 0: return true
      case EINTR: continue
      case EOPNOTSUPP, ENOSYS, EINVAL: return false
      default: throw SystemFailure(number: number)
      }
    }
  }
  /// Deallocates a range, or returns false if the file system does not support that.
  func punchHole(from start: UInt64, length: UInt64) throws(SystemFailure) -> Bool {
    do throws(SystemFailure) {
      try retrying { borealis_punch_hole(number, Int64(start), Int64(length)) }
      return true
    } catch {
      if error.number == EOPNOTSUPP || error.number == ENOSYS || error.number == ENOTSUP { return false }
      throw error
    }
  }
  func flushData() throws(SystemFailure) { try retrying { borealis_data_sync(number) } }
  /// Flushes the file and evicts it from the page cache, so that reads return the contents of the device.
  ///
  /// When Linux fails to write a cached page, it marks the page as clean and keeps it. Without the eviction, a process
  /// that reopens the file would mistake that page for durable data.
  func forgetLostWrites() throws(SystemFailure) {
    #if os(Linux)
      // The first flush may report an error from before the file was opened, which must not prevent opening.
      do throws(SystemFailure) { try flushData() } catch { try flushData() }
      _ = posix_fadvise(number, 0, 0, Int32(POSIX_FADV_DONTNEED))
    #endif
  }
  /// Flushes a directory's entries.
  func flushDirectory() throws(SystemFailure) {
    do throws(SystemFailure) {
      try retrying { flushToDisk(number) }
    } catch {
      // Some file systems have nothing to flush for a directory, and return EINVAL.
      if error.number != EINVAL { throw error }
    }
  }
  /// Takes an exclusive `flock` without waiting, or returns false if the file is already locked by another opener.
  func lock() throws(SystemFailure) -> Bool {
    do throws(SystemFailure) {
      try retrying { flock(number, LOCK_EX | LOCK_NB) }
      return true
    } catch {
      if error.number == EWOULDBLOCK { return false }
      throw error
    }
  }
  /// Closes this descriptor's file and makes its number refer to the file of `other`.
  func become(_ other: Descriptor) {
    _ = dup2(other.number, number)
    _ = fcntl(number, F_SETFD, FD_CLOEXEC)
  }
  /// Releases the lock if this open file holds it.
  ///
  /// Closing is not sufficient, because the lock lasts until every copy of the descriptor is closed, and a child
  /// process has a copy between fork and exec.
  func unlock() { _ = flock(number, LOCK_UN) }
}

/// Creates a directory and its missing ancestors, and flushes the parent of each.
func makeDirectory(_ path: String) throws(SystemFailure) {
  var missing: [String] = []
  var current = path
  // Ascend to the first directory that exists or can be created.
  while true {
    do throws(SystemFailure) {
      try retrying { mkdir(current, 0o700) }
      try flushParent(of: current)
      break
    } catch {
      if error.number == EEXIST { break }
      let above = parent(of: current)
      if error.number != ENOENT || above == current { throw error }
      missing.append(current)
      current = above
    }
  }
  for path in missing.reversed() {
    do throws(SystemFailure) {
      try retrying { mkdir(path, 0o700) }
    } catch {
      if error.number != EEXIST { throw error }
    }
    try flushParent(of: path)
  }
}

private func flushParent(of path: String) throws(SystemFailure) {
  let descriptor = try Descriptor.open(parent(of: path), flags: O_RDONLY | O_DIRECTORY)
  defer { descriptor.close() }
  try descriptor.flushDirectory()
}

/// The directory above, by the text of the path alone.
private func parent(of path: String) -> String {
  var text = path[...]
  while text.count > 1, text.last == "/" { text = text.dropLast() }
  guard let slash = text.lastIndex(of: "/") else { return "." }
  let above = text[..<slash]
  return above.isEmpty ? "/" : String(above)
}
