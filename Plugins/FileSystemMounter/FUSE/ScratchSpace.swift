import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE
import Synchronization

/// Stores the contents of a mount's local files in one unlinked file, which is divided into ranges (*extents*).
///
/// These extents are unrelated to those of a volume. Nothing remains on the disk after the process ends or crashes, and
/// all local files share one descriptor. Freed extents become holes, which read as zeros and use no disk space.
final class ScratchSpace: Sendable {
  /// Bytes of the smallest extent.
  static let extentMin: UInt64 = 4096
  /// Bytes of the largest extent.
  static let extentMax: UInt64 = 1 << 20

  private struct State: Sendable {
    /// The offsets of freed extents, by size.
    var free: [UInt64: [UInt64]] = [:]
    /// The offset from which the file has never been allocated.
    var end: UInt64 = 0
    /// The number of allocated bytes.
    var used: UInt64 = 0
  }
  private let descriptor: Int32
  private let limit: UInt64
  private let refusesGrowth: (@Sendable () -> Bool)?
  /// Encrypts the contents, or is nil without encryption.
  ///
  /// Writing part of a cipher block rewrites the whole block. That needs no lock here, because no block spans two
  /// extents, and each extent belongs to one `LocalFile`, which serializes its writes.
  private let cipher = ProcessKeys.temporaryCipher()
  private let state = Mutex(State())

  init(_ options: ScratchFiles) throws(MountError) {
    let path = "\(options.directory)/scratch-\(getpid())-\(UInt64.random(in: 0...UInt64.max))"
    descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else {
      throw MountError(
        .system, options.directory,
        "could not create local temporary files in this directory: \(String(cString: strerror(errno)))")
    }
    unlink(path)
    var numbers = borealis_statvfs()
    let total = fstatvfs(descriptor, &numbers) == 0 ? UInt64(numbers.f_blocks) * UInt64(numbers.f_frsize) : .max
    limit = options.limit?.value ?? total / 2
    refusesGrowth = options.refusesGrowth
  }
  deinit { close(descriptor) }

  /// Bytes that are in use.
  var used: UInt64 { state.withLock { $0.used } }

  /// Allocates an extent that reads as zeros, and returns its offset.
  ///
  /// - Throws: `.noSpace`.
  func allocate(_ size: UInt64) throws(FileSystemError) -> UInt64 {
    // Only files larger than 1 MiB use the largest extents. Smaller extents are granted even when the disk is nearly
    // full, because the statements with which a user frees space may need small temporary files.
    if size == Self.extentMax, refusesGrowth?() == true {
      throw FileSystemError(
        .noSpace, operation: "write", detail: "the local disk has no free space for temporary files")
    }
    return try state.withLock { state throws(FileSystemError) in
      guard state.used + size <= limit else {
        throw FileSystemError(
          .noSpace, operation: "write",
          detail: "temporary files have reached their limit of \(ByteCount(limit)) on the local disk")
      }
      state.used += size
      if let old = state.free[size]?.popLast() { return old }
      defer { state.end += size }
      return state.end
    }
  }
  func free(_ begin: UInt64, _ size: UInt64) {
    // An extent that cannot be zeroed must not be reused.
    let isClear = (try? clear(begin, size)) != nil
    state.withLock { state in
      state.used -= size
      if isClear { state.free[size, default: []].append(begin) }
    }
  }
  /// Makes a range read as zeros.
  func clear(_ begin: UInt64, _ count: UInt64) throws(FileSystemError) {
    guard let cipher else { return try punch(begin..<(begin + count)) }
    try cipher.clear(begin..<(begin + count), punch: punch, put: write)
  }
  func read(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
    guard let cipher else { return try load(buffer, at: offset) }
    try cipher.read(into: buffer, at: offset, load: load)
  }
  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
    guard let cipher else { return try store(bytes, at: offset) }
    try cipher.write(bytes, at: offset, load: load, store: store)
  }

  private func punch(_ range: Range<UInt64>) throws(FileSystemError) {
    if range.isEmpty || borealis_punch_hole(descriptor, Int(range.lowerBound), range.count) == 0 { return }
    // The local file system may not support punching holes, so write zeros instead.
    let zeros = [UInt8](repeating: 0, count: range.count)
    try zeros.withUnsafeBytes { raw in Result { () throws(FileSystemError) in try store(raw, at: range.lowerBound) } }
      .get()
  }
  private func load(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
    var done = 0
    while done < buffer.count {
      let count = pread(
        descriptor, buffer.baseAddress?.advanced(by: done), buffer.count - done, off_t(offset) + off_t(done))
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw failure("read") }
      if count == 0 {
        // Bytes beyond the end of the file read as zeros.
        UnsafeMutableRawBufferPointer(rebasing: buffer[done...]).initializeMemory(as: UInt8.self, repeating: 0)
        return
      }
      done += count
    }
  }
  private func store(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
    var done = 0
    while done < bytes.count {
      let count = pwrite(
        descriptor, bytes.baseAddress?.advanced(by: done), bytes.count - done, off_t(offset) + off_t(done))
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw failure("write") }
      done += count
    }
  }
  private func failure(_ operation: StaticString) -> FileSystemError {
    let code = errno
    let isFull = code == ENOSPC || code == EDQUOT
    return FileSystemError(
      isFull ? .noSpace : .corrupt, operation: operation,
      detail: "could not access a temporary file on the local disk: \(String(cString: strerror(code)))")
  }
}
