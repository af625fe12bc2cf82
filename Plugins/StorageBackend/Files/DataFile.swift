import BorealisCore
import BorealisDiskSpace
import BorealisStorageBackend
import BorealisSystem
import Synchronization

/// One open file of a `FileStorageBackend`.
///
/// After a failed flush, the file rejects writes but still serves reads. Linux reports the failure once and marks the
/// unwritten pages clean, so a second fdatasync would succeed and acknowledge lost writes. PostgreSQL panics on a
/// failed fsync for the same reason (see Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC
/// 2020). The only safe response is to reopen the file and recover from the contents of the device.
final class DataFile: Sendable {
  /// The number of bytes that are zero-filled at a time.
  private static let zeroStep = 1 << 20

  let file: StorageFile
  let descriptor: Descriptor
  /// The separately opened descriptor through which `reserve` writes and flushes zeros; `descriptor` if none was given.
  ///
  /// Linux reports a writeback error once per open file, so a flush that `reserve` made through `descriptor` could
  /// receive an error that the flush of a concurrent commit would then miss.
  private let reserving: Descriptor
  private let uncached: DirectReads
  private let flush: FileStorageOptions.Flush
  private let isInMemory: Bool
  /// The signal that makes caches and backups release space for this file, or nil if its path is unknown.
  private let shortage: DiskShortage?
  /// Why the first failed flush failed.
  private let flushFailure = Mutex<String?>(nil)
  /// Whether `flushFailure` is set, readable without the lock.
  ///
  /// Relaxed ordering is sufficient: a write that races with the failing flush may be accepted, but the next flush is
  /// refused.
  private let hasFailed = Atomic(false)
  /// Serializes changes of the file size, so that `reserve` cannot zero a concurrent write beyond the old end.
  private let growth = Mutex(())
  /// A lower bound on the file size, up to which writes need not take `growth`.
  ///
  /// Relaxed ordering is sufficient, because the value guards no other memory.
  private let settledEnd: Atomic<UInt64>

  /// Whether the file was ever found to be truncated externally.
  ///
  /// Relaxed ordering is sufficient, because the value guards no other memory.
  private let wasTruncated = Atomic(false)

  /// The ranges that are known to have been written, so that overwriting them changes no file system metadata.
  ///
  /// The file system's metadata for these blocks is durable once `flushed` has reached `changes`.
  private let written: Mutex<ByteRanges>

  /// The direct I/O path of the log, or nil if all writes use the page cache.
  private let direct: DirectWrites?
  /// A counter that each call increments before it returns, if the call has made a change that needs a flush.
  ///
  /// It starts above `flushed`, because an earlier process may have left dirty pages in the page cache.
  private let changes: Atomic<UInt64> = Atomic(1)
  /// The value of `changes` up to which all changes are durable.
  private let flushed: Atomic<UInt64> = Atomic(0)

  init(
    _ file: StorageFile, _ descriptor: Descriptor, reserving: Descriptor? = nil, flush: FileStorageOptions.Flush,
    direct: DirectWrites? = nil, path: String? = nil
  ) throws(SystemFailure) {
    self.file = file
    self.descriptor = descriptor
    self.reserving = reserving ?? descriptor
    self.flush = flush
    self.direct = direct
    isInMemory = descriptor.isInMemory
    shortage = path.map { DiskShortage(ofDiskWith: Files.parent(of: $0)) }
    settledEnd = Atomic(try descriptor.size())
    written = Mutex(direct?.unflushed == nil ? ByteRanges() : descriptor.writtenBlocks())
    uncached = DirectReads(path, cached: descriptor)
  }

  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageBackendError) {
    let limit = UInt64(Int64.max)
    let (end, overflow) = offset.addingReportingOverflow(UInt64(buffer.count))
    if !overflow && end <= limit {
      return try calling("read") { () throws(SystemFailure) in try descriptor.read(at: offset, into: buffer) }
    }
    // Bytes beyond the maximum file offset read as zeros.
    buffer.initializeMemory(as: UInt8.self, repeating: 0)
    if offset >= limit { return }
    try calling("read") { () throws(SystemFailure) in
      try descriptor.read(at: offset, into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<Int(limit - offset)]))
    }
  }

  func readFromDevice(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageBackendError) {
    // No device has data at such an offset, and rounding it up could overflow.
    guard offset < 1 << 62 else { return try read(at: offset, into: buffer) }
    try calling("read") { () throws(SystemFailure) in try uncached.read(at: offset, into: buffer) }
  }

  func readIfReady(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    // tmpfs rejects nonblocking reads, although it never waits for a device.
    if isInMemory { return (try? read(at: offset, into: buffer)) != nil }
    guard let position = Int64(exactly: offset) else { return false }
    return descriptor.readCached(at: position, into: buffer)
  }

  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    try checkUsable("write")
    if bytes.isEmpty { return }
    let end = try end(of: offset, UInt64(bytes.count), "write")
    if end <= settledEnd.load(ordering: .relaxed) {
      if let direct, try writeDirectly(direct, at: offset, bytes) { return }
      if try writeLarge(at: offset, bytes) { return }
      defer { noteChange() }
      return try calling("write") { () throws(SystemFailure) in try descriptor.write(at: offset, bytes) }
    }
    try growth.withLock { (_: inout sending Void) throws(StorageBackendError) in
      noteTruncation()
      if try !writeLarge(at: offset, bytes) {
        defer { noteChange() }
        try calling("write") { () throws(SystemFailure) in try descriptor.write(at: offset, bytes) }
        written.withLock { if offset == 0 || $0.contains(offset - 1) { $0.insert(offset..<end) } }
      }
      settledEnd.max(end, ordering: .relaxed)
    }
  }

  /// Writes a large buffer durably, or returns false if the caller must use the page cache.
  private func writeLarge(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) -> Bool {
    guard let direct else { return false }
    do throws(SystemFailure) {
      guard try direct.writeLarge(at: offset, bytes) == .written else { return false }
    } catch { throw directWriteFailed(error) }
    let range = offset..<(offset + UInt64(bytes.count))
    // A write into zero-filled or reused space holds commits, which coalescing soon reads, so it is read back into the
    // page cache. A write into new space holds bulk data, which is not worth caching.
    if isWritten(range) { direct.note(offset, bytes.count) } else { written.withLock { $0.insert(range) } }
    return true
  }
  func expectReads(_ isExpected: Bool) { direct?.fetchesBack.store(isExpected, ordering: .relaxed) }

  /// Writes a small buffer durably, or returns false if the caller must use the page cache.
  private func writeDirectly(
    _ direct: DirectWrites, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(StorageBackendError) -> Bool {
    do throws(SystemFailure) { return try direct.write(at: offset, bytes) == .written } catch {
      throw directWriteFailed(error)
    }
  }
  /// Converts the error of a direct write, and disables further writes if data may be lost.
  func directWriteFailed(_ failure: SystemFailure) -> StorageBackendError {
    // A lack of space loses no data. Any other error counts as a failed flush.
    if failure.code != .noSpace { rememberFailure(failure) }
    shortage?.report(failure.number)
    return StorageBackendError(failure.code, operation: "write", file: file, detail: failure.detail)
  }

  /// Changes the length of the helper file `direct.device`, whose sync flushes the device's write cache.
  ///
  /// ext4 skips that flush for a file that has not changed for 2^31 commits of ext4's journal; see
  /// `Descriptor.renewAsDeviceFile`.
  ///
  /// A failure is ignored, because the call is repeated every hour and needs to succeed only once in 2^31 journal
  /// commits, which take 50 days at 500 per second.
  func renewDeviceFile() { try? direct?.device?.renewAsDeviceFile() }

  // MARK: Writes through a queue

  /// Returns the direct I/O path for a write, or nil if the write is not eligible.
  func directWrites(at offset: UInt64, _ length: Int) -> DirectWrites? {
    guard let direct, direct.takes(offset, length), !hasFailed.load(ordering: .relaxed) else { return nil }
    let (end, overflow) = offset.addingReportingOverflow(UInt64(length))
    return !overflow && end <= settledEnd.load(ordering: .relaxed) ? direct : nil
  }
  /// Returns whether the range can be overwritten without a metadata change.
  func isWritten(_ range: Range<UInt64>) -> Bool { written.withLock { $0.covers(range) } }
  /// The number of the latest change, or nil if all changes are durable.
  var unflushed: UInt64? {
    // Changes that are counted after this load need another flush.
    let change = changes.load(ordering: .acquiring)
    return change <= flushed.load(ordering: .acquiring) ? nil : change
  }
  /// Records that the changes up to `change` are durable.
  func flushed(_ change: UInt64) { flushed.max(change, ordering: .acquiringAndReleasing) }
  /// Converts the error of a flush, and disables further writes.
  func flushFailed(_ failure: SystemFailure) -> StorageBackendError {
    rememberFailure(failure)
    // This is always an I/O error, because a flush that failed for lack of space has also lost its pages.
    return StorageBackendError(.inputOutput, operation: "sync", file: file, detail: failure.detail)
  }
  private func noteChange() { changes.wrappingAdd(1, ordering: .acquiringAndReleasing) }

  func sync() throws(StorageBackendError) {
    try checkUsable("sync")
    guard let change = unflushed else { return }
    do throws(SystemFailure) { try flushData(descriptor) } catch { throw flushFailed(error) }
    flushed(change)
  }

  func reserve(upTo size: UInt64) throws(StorageBackendError) {
    try checkUsable("reserve")
    defer { noteChange() }
    let end = try end(of: 0, size, "reserve")
    try growing("reserve") { () throws(SystemFailure) in
      let old = try descriptor.size()
      if end <= old { return }
      let isAllocated = try descriptor.preallocate(from: old, to: end)
      // The log is zero-filled even if it was preallocated. Otherwise the first write to an allocated extent would make
      // the file system mark it as written, which adds a metadata change to the flush of each commit. Zeros that go
      // through the page cache are flushed in steps, so that a concurrent commit has few of them to flush. Other files
      // are zero-filled only if the file system cannot preallocate.
      if file == .log || !isAllocated {
        if try !writeZerosDirectly(from: old, to: end) {
          try reserving.writeZeros(from: old, to: end, step: DataFile.zeroStep) { () throws(SystemFailure) in
            try flushData(reserving)
          }
        }
        written.withLock { $0.insert(old..<end) }
      }
      if try descriptor.size() < end { try descriptor.truncate(to: end) }
      settledEnd.store(end, ordering: .relaxed)
    }
  }

  private func writeZerosDirectly(from start: UInt64, to end: UInt64) throws(SystemFailure) -> Bool {
    guard let direct, direct.isAligned(start, Int(clamping: end - start)) else { return false }
    do throws(SystemFailure) {
      try direct.descriptor.writeZeros(from: start, to: end, step: DataFile.zeroStep) { () throws(SystemFailure) in }
      return true
    } catch {
      if direct.refuses(error) { return false }
      if error.code != .noSpace { rememberFailure(error) }
      throw error
    }
  }

  func release(from offset: UInt64, length: UInt64) throws(StorageBackendError) {
    try checkUsable("release")
    defer { noteChange() }
    try growing("release") { () throws(SystemFailure) in
      let size = try descriptor.size()
      let (sum, overflow) = offset.addingReportingOverflow(length)
      let end = overflow ? size : min(sum, size)
      if offset >= end { return }
      written.withLock { $0.remove(offset..<end) }
      if try descriptor.punchHole(from: offset, length: end - offset) { return }
      // The file system cannot punch holes, but the range must still read as zeros.
      try descriptor.writeZeros(from: offset, to: end, step: DataFile.zeroStep) { () throws(SystemFailure) in }
    }
  }

  func truncate(to size: UInt64) throws(StorageBackendError) {
    try checkUsable("truncate")
    defer { noteChange() }
    let end = try end(of: 0, size, "truncate")
    try growing("truncate") { () throws(SystemFailure) in
      written.withLock { $0.remove(end..<UInt64.max) }
      try descriptor.truncate(to: end)
      settledEnd.store(end, ordering: .relaxed)
    }
  }

  /// Returns whether the file was truncated externally, or the previous result while its size is changing.
  func detectTruncation() -> Bool {
    _ = growth.withLockIfAvailable { (_: inout sending Void) in noteTruncation() }
    return wasTruncated.load(ordering: .relaxed)
  }
  /// Records an external truncation before growth can hide it.
  ///
  /// The caller must hold `growth`.
  private func noteTruncation() {
    guard let size = try? descriptor.size(), size < settledEnd.load(ordering: .relaxed) else { return }
    wasTruncated.store(true, ordering: .relaxed)
  }

  func size() throws(StorageBackendError) -> UInt64 {
    do throws(SystemFailure) { return try descriptor.size() } catch {
      throw StorageBackendError(error.code, operation: "size", file: file, detail: error.detail)
    }
  }

  /// Flushes the file, and records a failure permanently.
  private func flushData(_ descriptor: Descriptor) throws(SystemFailure) {
    if flush == .unsafeNever { return }
    do throws(SystemFailure) { try descriptor.flushData() } catch {
      rememberFailure(error)
      throw error
    }
  }
  private func rememberFailure(_ failure: SystemFailure) {
    flushFailure.withLock { $0 = $0 ?? failure.detail }
    hasFailed.store(true, ordering: .relaxed)
  }
  func close() {
    if reserving.number != descriptor.number { reserving.close() }
    descriptor.close()
    direct?.close()
    uncached.close()
  }
  private func checkUsable(_ operation: String) throws(StorageBackendError) {
    if !hasFailed.load(ordering: .relaxed) { return }
    let reason = flushFailure.withLock { $0 } ?? ""
    throw StorageBackendError(
      .inputOutput, operation: operation, file: file,
      detail: "an earlier flush failed (\(reason)) and unsynced writes were lost; reopen the directory")
  }
  private func end(of offset: UInt64, _ length: UInt64, _ operation: String) throws(StorageBackendError) -> UInt64 {
    let (end, overflow) = offset.addingReportingOverflow(length)
    if overflow || end > UInt64(Int64.max) {
      throw StorageBackendError(
        .noSpace, operation: operation, file: file, detail: "the offset exceeds the maximum file size")
    }
    return end
  }
  private func calling(
    _ operation: String, _ body: () throws(SystemFailure) -> Void
  ) throws(StorageBackendError) {
    do throws(SystemFailure) { try body() } catch {
      shortage?.report(error.number)
      throw StorageBackendError(error.code, operation: operation, file: file, detail: error.detail)
    }
  }
  private func growing(
    _ operation: String, _ body: () throws(SystemFailure) -> Void
  ) throws(StorageBackendError) {
    try growth.withLock { (_: inout sending Void) throws(StorageBackendError) in
      noteTruncation()
      try calling(operation, body)
    }
  }
}
