import BorealisBackupSink
import BorealisSystem

/// A backup sink that stores each object as a file under a directory.
///
/// Slashes in an object's name separate subdirectories. Any number of sinks and processes may share the directory. Only
/// the user who owns the directory can read it, because backups contain all of the data.
///
/// If the file system that held the directory is no longer mounted, every call fails with `.unavailable`, so that the
/// directory is not created again on the file system that contains the mount point.
public final class DirectoryBackupSink: BackupSink {
  /// The largest object, in bytes, that is exempt from `capacity` and `keepingFree`.
  ///
  /// Garbage collection must store a small list of the objects that it will delete, even when the sink is full.
  private static let exemptSizeMax = 64 << 10

  private struct Usage {
    /// The last measured size of all objects in bytes, adjusted by this sink's changes; nil before the first check.
    var stored: UInt64?
    /// The total size of the writes in progress, in bytes.
    var reserved: UInt64 = 0
    /// The time of the last scan for temporary files of killed processes.
    var lastCleanup: ContinuousClock.Instant?
  }

  /// The maximum total size of the objects in bytes, or nil for no limit.
  ///
  /// Writes of up to 64 KiB are exempt. Sinks that share a directory can exceed the limit together, because each sink
  /// measures the directory only for its first check and before it refuses a write. In between, it counts only its own
  /// changes.
  public let capacity: UInt64?
  private let keepingFree: UInt64
  private let tree: ObjectTree
  private let mount: MountGuard
  private let disk: SharedDisk
  /// The space accounting, whose lock this sink also holds while it adds or removes an object's file.
  ///
  /// Because the lock is held during disk I/O, it is taken only on threads that may block.
  private let usage = Guarded(Usage())
  private let limiter = ConcurrencyLimiter(admitting: 32)

  /// Creates a sink without accessing the disk.
  ///
  /// The first write creates the directory. A write of more than 64 KiB fails with `.full` if the objects would exceed
  /// `capacity` bytes, or if less than `keepingFree` bytes would remain free on the disk.
  public convenience init(at path: String, capacity: UInt64? = nil, keepingFree: UInt64 = 0) {
    self.init(at: path, capacity: capacity, keepingFree: keepingFree, mountRecord: nil)
  }
  /// Creates a sink that records the directory's mount point in the file `mountRecord`.
  ///
  /// With that record, the sink detects a missing mount even after the process has restarted.
  package init(at path: String, capacity: UInt64?, keepingFree: UInt64, mountRecord: String?) {
    let tree = ObjectTree(root: path)
    (self.tree, self.capacity, self.keepingFree) = (tree, capacity, keepingFree)
    mount = MountGuard(tree.root, record: mountRecord)
    disk = SharedDisk(of: tree, cluster: mountRecord.map { Files.parent(of: $0) })
  }
  package var path: String { tree.root }
  /// Returns a sink with the same directory and limits, which records its mount point in a cluster directory.
  package func recordingMount(in cluster: String) -> DirectoryBackupSink {
    DirectoryBackupSink(at: path, capacity: capacity, keepingFree: keepingFree, mountRecord: cluster + "/backup.mount")
  }

  /// Returns the size in bytes of the file system that holds `path` or its nearest existing parent, or nil if unknown.
  public static func bytesOfDisk(at path: String) -> UInt64? { ObjectTree(root: path).disk()?.total }

  /// Writes an object atomically and durably, by flushing a temporary file, giving it the object's name and flushing
  /// the directories.
  public func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try BackupObject.check(name, size: bytes.count)
    try await blocking(name) { () throws(BackupSinkError) in try self.storeMakingSpace(name, bytes) }
  }

  /// Reads only the requested byte range, or the whole object if `range` is nil.
  public func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try BackupObject.check(name)
    return try await blocking(name) { () throws(BackupSinkError) in try self.tree.read(name, range) }
  }

  /// Returns up to `limit` objects, skipping files whose names are not valid object names.
  public func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await blocking(prefix) { () throws(BackupSinkError) in try self.tree.list(prefix, after: after, limit: limit) }
  }

  /// Removes an object and any directories that become empty.
  public func delete(_ name: String) async throws(BackupSinkError) {
    try BackupObject.check(name)
    try await blocking(name) { () throws(BackupSinkError) in
      let folder = try self.usage.withLock { usage throws(BackupSinkError) -> String? in
        guard let size = try self.tree.remove(name) else { return nil }
        usage.stored = usage.stored.map { $0 - min($0, size) }
        return self.tree.removeEmptyFolders(above: name)
      }
      if let folder { try self.tree.flush(folder: folder, for: name) }
    }
  }

  private func blocking<Value: Sendable>(
    _ name: String, _ body: @escaping @Sendable () throws(BackupSinkError) -> Value
  ) async throws(BackupSinkError) -> Value {
    try await limiter.pass(for: name) { () throws(BackupSinkError) in
      try await onThread(throwing: { [mount, path] () throws(BackupSinkError) -> Value in
        if let problem = DestinationMark.problem(ofBackupIn: path) ?? mount.problem() {
          throw BackupSinkError(.unavailable, "", problem)
        }
        return try body()
      })
    }
  }

  /// Stores an object, and repeats the attempt if the disk has refused it and space can be released.
  private func storeMakingSpace(_ name: String, _ bytes: [UInt8]) throws(BackupSinkError) {
    // Only the announcement of a backup collection may use the ballast, because the deletions that follow free space.
    let isAnnouncement: Bool = name.contains("/trash/")
    do { try store(name, bytes) } catch {
      guard error.code == .full, keepingFree > 0 else { throw error }
      let isOwnLimit: Bool = bytes.count > Self.exemptSizeMax && (try? checkSpace(for: bytes.count, name)) == nil
      guard !isOwnLimit, isAnnouncement && disk.dropBallast() || disk.waitForCaches(after: ENOSPC) else { throw error }
      try store(name, bytes)
    }
    if keepingFree > 0, !isAnnouncement { disk.keepBallast() }
  }
  private func checkSpace(for count: Int, _ name: String) throws(BackupSinkError) {
    try usage.withLock { usage throws(BackupSinkError) in
      try checkSpace(for: usage.reserved + UInt64(count), name, &usage)
    }
  }

  private func store(_ name: String, _ bytes: [UInt8]) throws(BackupSinkError) {
    // If the object already exists with these contents, the write is a repetition and needs no space. The directories
    // are still flushed, because the first attempt may have been interrupted before it flushed them.
    if try !tree.holds(name, bytes) {
      let size = UInt64(bytes.count)
      try reserve(size, for: name)
      var reserved = size
      defer { usage.withLock { $0.reserved -= reserved } }
      var isStored = false
      while !isStored {
        let file = try tree.writeTemporary(bytes, for: name)
        defer { file.discard() }
        try usage.withLock { usage throws(BackupSinkError) in
          guard try tree.publish(file, as: name) else { return }
          usage.stored = usage.stored.map { $0 + size }
          usage.reserved -= size
          (reserved, isStored) = (0, true)
        }
        // If `publish` returned false, a concurrent write has created the object first. `holds` throws if the contents
        // differ. It returns false if the object has since been deleted, and the loop then writes it again.
        if !isStored { isStored = try tree.holds(name, bytes) }
      }
    }
    try tree.flushFolders(above: name)
  }

  private func reserve(_ size: UInt64, for name: String) throws(BackupSinkError) {
    try usage.withLock { usage throws(BackupSinkError) in
      if usage.lastCleanup.map({ $0.duration(to: .now) > .seconds(60) }) ?? true {
        tree.removeAbandonedFiles()
        usage.lastCleanup = .now
      }
      if size > Self.exemptSizeMax { try checkSpace(for: usage.reserved + size, name, &usage) }
      usage.reserved += size
    }
  }

  private func checkSpace(for size: UInt64, _ name: String, _ usage: inout Usage) throws(BackupSinkError) {
    // Another process may have deleted objects, so the total is recomputed before a write is refused.
    if let capacity, usage.stored.map({ $0 + size > capacity }) ?? true {
      let stored = try tree.list("", after: nil, limit: .max).reduce(0) { $0 + UInt64($1.size) }
      usage.stored = stored
      guard stored + size <= capacity else {
        let state = "\(tree.root) holds \(stored >> 20) MiB of backups and is limited to \(capacity >> 20) MiB"
        throw BackupSinkError(
          .full, name, "\(state); shorten the retention period, or choose a larger backup destination")
      }
    }
    if keepingFree > 0, let free = tree.disk()?.free, free < size || free - size < keepingFree {
      let state = "the disk of \(tree.root) has \(free >> 20) MiB free"
      let need = "but the write needs \(size >> 10) KiB and \(keepingFree >> 20) MiB must remain free"
      throw BackupSinkError(.full, name, "\(state), \(need); free up disk space, or choose another backup destination")
    }
  }
}

extension DirectoryBackupSink {
  /// Returns the free space of the disk, minus the space that must remain free.
  ///
  /// On the disk of the sink's cluster, that includes the space that volumes need to grow. The result is also negative
  /// while a quota refuses writes.
  public func freeBytes() async -> Int64? {
    await onThread { self.disk.freeBytes(keeping: self.keepingFree) }
  }
}
