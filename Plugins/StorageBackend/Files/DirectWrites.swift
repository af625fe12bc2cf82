import BorealisCore
import BorealisSystem
import Synchronization

/// Writes that are durable when they return: around the page cache (O_DIRECT), each with its flush (O_DSYNC).
///
/// O_DSYNC promises of one write what fdatasync promises of all before it: the bytes, and whatever is needed to find
/// them, are on the device when the call returns, through a flush of the device's cache where it has one. Around the
/// page cache, because otherwise the kernel copies the bytes, marks the page, looks for marked pages at the flush and
/// waits for each: measured on six files, 350 instead of 590 us for four of six.
///
/// A failure leaves nothing in the page cache that a later flush could lose in silence; but the device may have failed
/// to flush, so that the caller must treat it as a failed flush.
final class DirectWrites: @unchecked Sendable {
  // @unchecked: `buffer` is used only under `turn`, and `largeBuffer` only under `largeTurn`.

  /// What was written so is fetched into the page cache when it has come to this much, in one read that nobody waits
  /// for: it is read soon, record by record, when the log is folded into pages.
  private static let fetchLength: UInt64 = 256 << 10
  /// The page cache is emptied in steps of this, before the first write into each.
  private static let emptiedLength: UInt64 = 1 << 20

  /// The longest write of a commit; longer ones use `writeLarge`.
  static let lengthMax = 64 << 10
  /// The size of the pieces of those.
  private static let largeLength = 1 << 20
  /// Offsets and lengths must be multiples of this; a device that asks for more refuses, and is left alone from then
  /// on.
  static let sector: UInt64 = 512

  enum Outcome {
    /// Durable.
    case written
    /// Nothing was done: to be written in another way.
    case declined
  }

  let descriptor: Descriptor
  /// The same without a flush, where one of `device` makes its writes durable; else nil.
  let unflushed: Descriptor?
  /// The file through which a flush reaches the device; nil where none is known.
  let device: Descriptor?
  private let buffer: UnsafeMutableRawBufferPointer
  /// The range written last, one piece behind the other, that was not fetched back yet.
  private let turn = Mutex<Range<UInt64>>(0..<0)
  /// Where the range begins whose pages were taken out of the page cache last.
  ///
  /// Relaxed: it guards nothing.
  private let emptied: Atomic<UInt64> = Atomic(.max)
  private let largeBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: largeLength, alignment: 4096)
  private let largeTurn = Mutex(())
  /// Whether what is written is fetched back into the page cache.
  let fetchesBack = Atomic(true)
  private let isRefused = Atomic(false)
  private let isClosed = Atomic(false)

  /// For a file that is open by its path; nil where the system or the file system knows no such writes.
  ///
  /// - Parameter device: the file's `deviceFile`, closed with this.
  init?(_ path: String, device: Descriptor?) {
    guard let flags = DirectWrites.flags,
      let descriptor = try? Descriptor.open(path, flags: O_RDWR | flags)
    else {
      device?.close()
      return nil
    }
    self.descriptor = descriptor
    self.device = device
    // ext4 takes such writes for all files, and passes them through the page cache in silence where it journals or
    // encrypts the contents: a flush of the device would leave them there. It tells no alignment then, or its blocks'.
    let isAround = (1...DirectWrites.sector).contains(descriptor.directAlignment)
    unflushed = device != nil && isAround ? try? Descriptor.open(path, flags: O_RDWR | flags & ~O_DSYNC) : nil
    buffer = .allocate(byteCount: DirectWrites.lengthMax, alignment: 4096)
  }
  deinit {
    close()
    buffer.deallocate()
    largeBuffer.deallocate()
  }
  func close() {
    if isClosed.exchange(true, ordering: .acquiringAndReleasing) { return }
    descriptor.close()
    unflushed?.close()
    device?.close()
  }

  /// O_DIRECT and O_DSYNC, which Swift does not import.
  private static var flags: Int32? {
    #if os(Linux) && (arch(x86_64) || arch(i386) || arch(riscv64) || arch(s390x))
      0o40000 | 0o10000
    #elseif os(Linux) && (arch(arm64) || arch(arm))
      0o200000 | 0o10000
    #else
      nil
    #endif
  }

  /// Writes where that can be done in this way; throws what the system said.
  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(SystemFailure) -> Outcome {
    guard takes(offset, bytes.count) else { return .declined }
    emptyCache(offset)
    // Somebody else is writing: no reason to wait for them.
    let outcome = try turn.withLockIfAvailable {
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
  /// Writes more than `lengthMax` bytes, which would cost several times as much CPU time through the page cache.
  func writeLarge(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(SystemFailure) -> Outcome {
    guard bytes.count > DirectWrites.lengthMax, isAligned(offset, bytes.count) else { return .declined }
    for start in stride(from: 0, to: bytes.count, by: DirectWrites.largeLength) {
      let piece = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(DirectWrites.largeLength))
      do throws(SystemFailure) {
        try largeTurn.withLock { (_: inout sending Void) throws(SystemFailure) in
          largeBuffer.copyMemory(from: piece)
          try descriptor.write(at: offset + UInt64(start), .init(rebasing: largeBuffer[..<piece.count]))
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
  /// Whether a failure says that the device asks for larger sectors, or that it cannot be done here at all.
  ///
  /// Nothing was written then, and it is not tried again.
  func refuses(_ failure: SystemFailure) -> Bool {
    guard failure.number == EINVAL || failure.number == EOPNOTSUPP else { return false }
    isRefused.store(true, ordering: .relaxed)
    return true
  }
  /// Takes what is written over next out of the page cache: the zeros of a new chunk, the records of one that had its
  /// place.
  ///
  /// Where the kernel finds such pages it does not begin with a write at once, but has another thread do it.
  func emptyCache(_ offset: UInt64) {
    let start = offset - offset % DirectWrites.emptiedLength
    guard emptied.exchange(start, ordering: .relaxed) != start else { return }
    #if os(Linux)
      _ = posix_fadvise(
        descriptor.number, off_t(start), off_t(DirectWrites.emptiedLength), Int32(POSIX_FADV_DONTNEED))
    #endif
  }
  /// A piece was written through a queue, or with `writeLarge`.
  func note(_ offset: UInt64, _ length: Int) {
    turn.withLock { recent in note(offset, UInt64(length), in: &recent) }
  }
  private func note(_ offset: UInt64, _ length: UInt64, in recent: inout Range<UInt64>) {
    recent = (recent.upperBound == offset ? recent.lowerBound : offset)..<(offset + length)
    // Whole pages: the last one is written on.
    let end = recent.upperBound - recent.upperBound % 4096
    guard end >= recent.lowerBound + DirectWrites.fetchLength else { return }
    #if os(Linux)
      if fetchesBack.load(ordering: .relaxed) {
        // A wish: where it is not granted, reading is slower.
        _ = posix_fadvise(
          descriptor.number, off_t(recent.lowerBound), off_t(end - recent.lowerBound), Int32(POSIX_FADV_WILLNEED))
      }
    #endif
    recent = end..<recent.upperBound
  }
}
