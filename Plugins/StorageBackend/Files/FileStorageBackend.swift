public import BorealisCore
public import BorealisStorageBackend
import BorealisSystem

/// A storage backend that uses the files `log`, `pages`, `journal-a`, `journal-b` and `lock` in a directory.
///
/// Writes go through the page cache, so they survive a process crash immediately, and a power loss after `sync`
/// (fdatasync). Where the system allows it, sector-aligned writes to the log bypass the cache and are durable on
/// return; `begin` queues the small ones, which commits produce, for a shared thread (see
/// `FileStorageOptions.LogWrites`). Reserved space is allocated, and for the log also zero-filled. Released ranges
/// become holes. An exclusive `flock` on `lock` keeps others from opening the directory until the backend is closed or
/// the process exits.
///
/// All methods are thread-safe. `close` waits for calls in progress.
public final class FileStorageBackend: StorageBackend {
  /// The path of the directory, as it was passed to the initializer.
  public let directory: String
  private let files: [DataFile]
  private let lock: Descriptor
  private let names: FileNames
  private let renewal = Guarded(DeviceFileRenewal(openedAt: SystemClock.now))
  private let use = UseLock()
  private let queue: FlushQueue?
  private let logWrite: QueuedLogWrite?

  /// Opens `directory` exclusively, and creates it and its files if they are missing and `options.creation` allows it.
  ///
  /// - Throws: `.locked` if another object or process has it open, `.noSpace` if the disk is full, or otherwise
  ///   `.cannotOpen`.
  public init(
    directory: String, options: FileStorageOptions = FileStorageOptions()
  ) throws(StorageBackendError) {
    var opened: [Descriptor] = []
    do throws(OpenFailure) {
      if options.creation == .createIfMissing {
        try step(directory) { () throws(SystemFailure) in try makeDirectory(directory) }
      }
      let place = try step(directory) { () throws(SystemFailure) in
        try Descriptor.open(directory, flags: O_RDONLY | O_DIRECTORY)
      }
      opened.append(place)
      // With `.mustExist`, missing files mean that the disk is unmounted or empty, and creating them would hide that.
      let flags = O_RDWR | (options.creation == .createIfMissing ? O_CREAT : 0)
      let lockPath = "\(directory)/lock"
      let lock = try step(lockPath) { () throws(SystemFailure) in
        try Descriptor.open(lockPath, flags: flags, mode: 0o600)
      }
      opened.append(lock)
      if !(try step(lockPath) { () throws(SystemFailure) in try lock.lock() }) { throw .locked }
      var files: [DataFile] = []
      for file in StorageFile.allCases {
        let path = "\(directory)/\(file)"
        let descriptor = try step(path) { () throws(SystemFailure) in
          try Descriptor.open(path, flags: flags, mode: 0o600)
        }
        opened.append(descriptor)
        files.append(
          try step(path) { () throws(SystemFailure) in
            // This flush consumes any writeback error from before the file was opened. It comes first, because Linux
            // would otherwise also report that error to the descriptors that are opened below.
            if options.flush == .device { try descriptor.forgetLostWrites() }
            let isDirect = file == .log && options.flush == .device
            let direct = isDirect ? DirectWrites(path, device: descriptor.deviceFile(in: place)) : nil
            // `reserve` needs its own descriptor, or its flush could consume a writeback error that a commit must see.
            let reserving = file == .log ? try Descriptor.open(path, flags: O_RDWR) : descriptor
            if file == .log { opened.append(reserving) }
            return try DataFile(
              file, descriptor, reserving: reserving, flush: options.flush, direct: direct, path: path)
          })
      }
      // All logs in a `FlushQueue` share one device flush. The queue is therefore chosen by the device of the log
      // itself, which may be a link to another disk.
      let log = files[Int(StorageFile.log.rawValue)].descriptor
      let device = try step(directory) { () throws(SystemFailure) in try log.identity().device }
      // Flush the directory even if the files existed, because their creator may have been killed before its own flush.
      try step(directory) { () throws(SystemFailure) in try place.flushDirectory() }
      place.close()
      self.directory = directory
      self.files = files
      self.lock = lock
      names = FileNames(in: directory, files, lock)
      queue = options.logWrites == .queued && options.flush == .device ? FlushQueue.of(device: device) : nil
      logWrite = queue == nil ? nil : QueuedLogWrite(use)
    } catch {
      // The second descriptor in `opened` is that of the lock file.
      if opened.count > 1 { opened[1].unlock() }
      for descriptor in opened { descriptor.close() }
      throw Self.error(for: error, opening: directory, options)
    }
  }
  private static func error(
    for failure: OpenFailure, opening directory: String, _ options: FileStorageOptions
  ) -> StorageBackendError {
    switch failure {
    case .locked: return StorageBackendError(.locked, operation: "open", file: nil, detail: directory)
    case .failed(let path, let failure):
      let isGone: Bool = options.creation == .mustExist && failure.number == ENOENT
      return StorageBackendError(
        failure.code == .noSpace ? .noSpace : .cannotOpen, operation: "open", file: nil,
        detail: "\(path): \(failure.detail)",
        advice: isGone
          ? "mount the original disk or, if it is lost, replace the node with a spare" : systemAdvice(failure.number))
    }
  }
  deinit { close() }

  /// Returns the size of a file.
  public func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount {
    try begin("size", file)
    defer { use.leave() }
    return ByteCount(try files[Int(file.rawValue)].size())
  }
  /// Reads through the page cache.
  ///
  /// Bytes beyond the end of the file read as zeros.
  public func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    try begin("read", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].read(at: offset, into: buffer)
  }
  /// Reads only from the page cache, and returns whether that succeeded.
  ///
  /// It needs a system with non-blocking reads (`RWF_NOWAIT` on Linux).
  public func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    guard use.enter() else { return false }
    defer { use.leave() }
    return files[Int(file.rawValue)].readIfReady(at: offset, into: buffer)
  }
  /// Writes to the page cache, or directly to the device for an aligned write to the log.
  public func write(
    _ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(StorageBackendError) {
    try begin("write", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].write(at: offset, bytes)
  }
  /// Flushes a file with fdatasync.
  ///
  /// After a failure, the file rejects all changes until the directory is reopened.
  public func sync(_ file: StorageFile) throws(StorageBackendError) {
    try begin("sync", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].sync()
  }
  /// Allocates space from the end of the file up to `size`.
  ///
  /// Log space is also zero-filled and flushed.
  public func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try begin("reserve", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].reserve(upTo: size.value)
  }
  /// Deallocates a range by punching a hole.
  public func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try begin("release", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].release(from: offset, length: length.value)
  }
  /// Truncates or extends a file.
  public func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try begin("truncate", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].truncate(to: size.value)
  }
  /// Whether this backend can queue writes to its log with `begin`.
  public var queuesLogJobs: Bool { queue != nil }
  /// The object through which a committing thread can perform the queued writes itself, or nil without a queue.
  public var leadership: (any FlushLeadership)? { queue }
  /// Queues a job that makes one small sector-aligned write to the log's reserved space and then flushes the log.
  ///
  /// It returns false if the job was not queued, in which case the caller must perform the job itself.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool {
    guard let queue, let logWrite, job.operations.count == 2, case .sync(.log) = job.operations[1],
      case .write(.log, let offset, let bytes) = job.operations[0], use.enter()
    else { return false }
    let file = files[Int(StorageFile.log.rawValue)]
    guard let direct = file.directWrites(at: offset, bytes.count),
      logWrite.take(bytes, at: offset, of: job, in: file, direct, for: lane)
    else {
      use.leave()
      return false
    }
    queue.put(logWrite)
    return true
  }
  /// The free space of the disk, or the smaller value if `log` and `pages` are on different disks.
  public var freeBytes: ByteCount? {
    guard use.enter() else { return nil }
    defer { use.leave() }
    return [StorageFile.log, .pages].compactMap { files[Int($0.rawValue)].descriptor.freeBytes }.min().map {
      ByteCount($0)
    }
  }
  /// Checks whether any file was deleted, moved, replaced or truncated.
  ///
  /// The call also recreates a deleted `lock` file, and changes that file's length about once an hour. On ext4 with a
  /// journal, the backend syncs `lock` in order to flush the disk's write cache. Without the change, ext4 would skip
  /// that flush once its journal's commit numbers wrap around (see `DeviceFileRenewal`).
  public func findLoss() -> StorageBackendError? {
    guard use.enter() else { return nil }
    defer { use.leave() }
    renewDeviceFile(now: SystemClock.now)
    return names.findLoss(files, lock)
  }
  /// Waits for calls and queued jobs in progress, closes the files and releases the lock.
  public func close() {
    use.end {
      for file in files { file.close() }
      lock.unlock()
      lock.close()
    }
  }

  /// Makes the periodic change to `lock` that `findLoss` describes, and returns false if the change is not due yet.
  @discardableResult func renewDeviceFile(now: Instant) -> Bool {
    guard renewal.withLock({ $0.isDue(now) }) else { return false }
    files[Int(StorageFile.log.rawValue)].renewDeviceFile()
    return true
  }

  /// Enters the use lock: every descriptor stays open until `use.leave()`.
  private func begin(_ operation: String, _ file: StorageFile) throws(StorageBackendError) {
    if !use.enter() { throw StorageBackendError(.closed, operation: operation, file: file) }
  }
}

extension FileStorageBackend: LocalFilesBackend {
  package var allocatedBytes: UInt64? {
    guard use.enter() else { return nil }
    defer { use.leave() }
    return files.compactMap(\.descriptor.allocatedBytes).reduce(0, +)
  }
  package func expectLogReads(_ isExpected: Bool) { files[Int(StorageFile.log.rawValue)].expectReads(isExpected) }
}

extension FileStorageBackend {
  /// Reads without the page cache, if the file system allows that.
  public func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    try begin("read", file)
    defer { use.leave() }
    try files[Int(file.rawValue)].readFromDevice(at: offset, into: buffer)
  }
}

/// Why opening failed.
private enum OpenFailure: Error {
  case locked
  case failed(String, SystemFailure)
}

/// Runs one step of opening, and adds the path to its error.
private func step<Result>(
  _ path: String, _ body: () throws(SystemFailure) -> Result
) throws(OpenFailure) -> Result {
  do throws(SystemFailure) { return try body() } catch { throw .failed(path, error) }
}
