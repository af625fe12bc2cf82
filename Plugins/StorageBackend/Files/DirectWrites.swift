import BorealisCore
import BorealisSystem
import Synchronization

/// Performs a storage node's log writes, which bypass the page cache (O_DIRECT) and are durable on return (O_DSYNC).
///
/// O_DSYNC gives one write the guarantee of fdatasync: the data and the metadata needed to find it are on the device,
/// whose cache is flushed. O_DIRECT saves copying the data and tracking dirty pages. In a measurement with six logs, a
/// write quorum of four took 350 us, compared with 590 us through the page cache.
///
/// A failure leaves no dirty pages that could be lost silently. The device flush may have failed, however, so the
/// caller must treat it as a failed flush.
final class DirectWrites: @unchecked Sendable {
  // @unchecked: `buffer` is used only under `recentRange`, and `largeBuffer` only under `largeLock`.

  /// The number of written bytes that are read back into the page cache in one asynchronous request.
  ///
  /// Coalescing soon reads these bytes record by record, which would otherwise take one disk read for each record.
  private static let fetchLength: UInt64 = 256 << 10
  /// The size of the ranges that are evicted from the page cache before the first write to each.
  private static let evictionLength: UInt64 = 1 << 20

  /// The maximum number of bytes that `write` accepts; longer writes use `writeLarge`.
  static let lengthMax = 64 << 10
  /// The size of the pieces into which `writeLarge` splits a write.
  private static let largeLength = 1 << 20
  /// The required alignment of offsets and lengths.
  ///
  /// If a device needs a larger alignment, direct writes are disabled as soon as the kernel rejects one.
  static let sector: UInt64 = 512

  enum Outcome {
    /// The data is durable.
    case written
    /// The caller must write the data through the page cache.
    case declined
  }

  let descriptor: Descriptor
  /// A descriptor without O_DSYNC, whose writes become durable with the next flush of `device`.
  ///
  /// It is nil if such a flush is not known to make them durable.
  let unflushed: Descriptor?
  /// A file whose fdatasync flushes the write cache of the log's disk, or nil if none is known.
  let device: Descriptor?
  private let buffer: UnsafeMutableRawBufferPointer
  /// The latest contiguous range that was written and not yet read back.
  ///
  /// The lock also protects `buffer`.
  private let recentRange = Mutex<Range<UInt64>>(0..<0)
  /// The start of the range that was last evicted from the page cache.
  ///
  /// Relaxed ordering is sufficient, because the value guards no other memory.
  private let evictedStart: Atomic<UInt64> = Atomic(.max)
  /// It is allocated on first use, because a short-lived cluster rarely needs it.
  private var largeBuffer: UnsafeMutableRawBufferPointer?
  private let largeLock = Mutex(())
  /// Whether what is written is fetched back into the page cache.
  let fetchesBack = Atomic(true)
  private let isRefused = Atomic(false)
  private let isClosed = Atomic(false)

  /// Opens a file for direct writes, or returns nil if the platform or file system does not support them.
  ///
  /// - Parameter device: The result of `Descriptor.deviceFile`, which this object takes over and closes.
  init?(_ path: String, device: Descriptor?) {
    guard let flags = DirectWrites.flags,
      let descriptor = try? Descriptor.open(path, flags: O_RDWR | flags)
    else {
      device?.close()
      return nil
    }
    self.descriptor = descriptor
    self.device = device
    // ext4 accepts O_DIRECT for all files, but silently uses the page cache for journaled or encrypted data, which a
    // device flush would not make durable. For such a file it reports a direct I/O alignment of 0 or of its block size,
    // so only an alignment of up to one sector proves that the cache is bypassed.
    let bypassesCache = (1...DirectWrites.sector).contains(descriptor.directAlignment)
    unflushed = device != nil && bypassesCache ? try? Descriptor.open(path, flags: O_RDWR | flags & ~O_DSYNC) : nil
    buffer = .allocate(byteCount: DirectWrites.lengthMax, alignment: 4096)
  }
  deinit {
    close()
    buffer.deallocate()
    largeBuffer?.deallocate()
  }
  func close() {
    if isClosed.exchange(true, ordering: .acquiringAndReleasing) { return }
    descriptor.close()
    unflushed?.close()
    device?.close()
  }

  private static var flags: Int32? { directFlag.map { $0 | O_DSYNC } }
  /// O_DIRECT, which Swift does not import.
  static var directFlag: Int32? {
    #if os(Linux) && (arch(x86_64) || arch(i386) || arch(riscv64) || arch(s390x))
      0o40000
    #elseif os(Linux) && (arch(arm64) || arch(arm))
      0o200000
    #else
      nil
    #endif
  }

  /// Writes up to `lengthMax` aligned bytes durably, or declines the write.
  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(SystemFailure) -> Outcome {
    guard takes(offset, bytes.count) else { return .declined }
    evictCache(offset)
    // If another thread is using the buffer, decline instead of waiting.
    let outcome = try recentRange.withLockIfAvailable {
      (recent: inout sending Range<UInt64>) throws(SystemFailure) -> Outcome in
      buffer.copyMemory(from: bytes)
      do throws(SystemFailure) {
        try descriptor.write(at: offset, UnsafeRawBufferPointer(rebasing: buffer[..<bytes.count]))
        note(offset, UInt64(bytes.count), in: &recent)
        return Outcome.written
      } catch {
        guard refuses(error) else { throw error }
        return Outcome.declined
      }
    }
    return outcome ?? .declined
  }
  /// Writes more than `lengthMax` aligned bytes durably, or declines the write.
  ///
  /// Writing the same bytes through the page cache would cost several times as much CPU time.
  func writeLarge(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(SystemFailure) -> Outcome {
    guard bytes.count > DirectWrites.lengthMax, isAligned(offset, bytes.count) else { return .declined }
    for start in stride(from: 0, to: bytes.count, by: DirectWrites.largeLength) {
      let piece = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(DirectWrites.largeLength))
      do throws(SystemFailure) {
        try largeLock.withLock { (_: inout sending Void) throws(SystemFailure) in
          let aligned = largeBuffer ?? .allocate(byteCount: DirectWrites.largeLength, alignment: 4096)
          largeBuffer = aligned
          aligned.copyMemory(from: piece)
          try descriptor.write(at: offset + UInt64(start), .init(rebasing: aligned[..<piece.count]))
        }
      } catch {
        guard refuses(error) else { throw error }
        return .declined
      }
    }
    return .written
  }
  /// Whether a piece can be written with `write`.
  func takes(_ offset: UInt64, _ length: Int) -> Bool {
    length > 0 && length <= DirectWrites.lengthMax && isAligned(offset, length)
  }
  func isAligned(_ offset: UInt64, _ length: Int) -> Bool {
    (offset | UInt64(length)) % DirectWrites.sector == 0 && !isRefused.load(ordering: .relaxed)
  }
  /// Returns whether the error means that direct writes are unsupported or need a larger alignment.
  ///
  /// In that case nothing was written, and direct writes are disabled.
  func refuses(_ failure: SystemFailure) -> Bool {
    guard failure.number == EINVAL || failure.number == EOPNOTSUPP else { return false }
    isRefused.store(true, ordering: .relaxed)
    return true
  }
  /// Evicts the aligned `evictionLength` bytes around `offset` from the page cache, unless that was just done.
  ///
  /// The log is about to overwrite that range. The kernel would defer a direct write to a worker thread if the write
  /// overlapped cached pages.
  func evictCache(_ offset: UInt64) {
    let start = offset - offset % DirectWrites.evictionLength
    guard evictedStart.exchange(start, ordering: .relaxed) != start else { return }
    #if os(Linux)
      _ = posix_fadvise(
        descriptor.number, off_t(start), off_t(DirectWrites.evictionLength), Int32(POSIX_FADV_DONTNEED))
    #endif
  }
  /// Records a direct write that did not go through `write`, so that its bytes are also read back into the page cache.
  func note(_ offset: UInt64, _ length: Int) {
    recentRange.withLock { recent in note(offset, UInt64(length), in: &recent) }
  }
  private func note(_ offset: UInt64, _ length: UInt64, in recent: inout Range<UInt64>) {
    recent = (recent.upperBound == offset ? recent.lowerBound : offset)..<(offset + length)
    // Read back only whole pages, because the last page is still being written.
    let end = recent.upperBound - recent.upperBound % 4096
    guard end >= recent.lowerBound + DirectWrites.fetchLength else { return }
    #if os(Linux)
      if fetchesBack.load(ordering: .relaxed) {
        // This is only a hint. If it fails, later reads are slower.
        _ = posix_fadvise(
          descriptor.number, off_t(recent.lowerBound), off_t(end - recent.lowerBound), Int32(POSIX_FADV_WILLNEED))
      }
    #endif
    recent = end..<recent.upperBound
  }
}

extension FileStorageBackend {
  /// Returns the alignment that direct writes to a file need, or nil if the file or the kernel does not tell; blocks.
  package static func directAlignment(of path: String) -> UInt64? {
    guard let file = try? Descriptor.open(path, flags: O_RDONLY) else { return nil }
    defer { file.close() }
    return file.directAlignment == 0 ? nil : file.directAlignment
  }
}
