import BorealisFileSystem
import Synchronization

/// Thread-safe request counters of a mount.
final class MountCounters: Sendable {
  private let reads = Atomic<UInt64>(0)
  private let bytesRead = Atomic<UInt64>(0)
  private let writes = Atomic<UInt64>(0)
  private let bytesWritten = Atomic<UInt64>(0)
  private let syncs = Atomic<UInt64>(0)
  private let syncNanoseconds = Atomic<UInt64>(0)
  private let others = Atomic<UInt64>(0)
  private let failures = Atomic<UInt64>(0)

  func read(_ bytes: Int) {
    reads.wrappingAdd(1, ordering: .relaxed)
    bytesRead.wrappingAdd(UInt64(bytes), ordering: .relaxed)
  }
  func wrote(_ bytes: Int) {
    writes.wrappingAdd(1, ordering: .relaxed)
    bytesWritten.wrappingAdd(UInt64(bytes), ordering: .relaxed)
  }
  func synced(_ nanoseconds: UInt64) {
    syncs.wrappingAdd(1, ordering: .relaxed)
    syncNanoseconds.wrappingAdd(nanoseconds, ordering: .relaxed)
  }
  func other() { others.wrappingAdd(1, ordering: .relaxed) }
  func failed() { failures.wrappingAdd(1, ordering: .relaxed) }

  var statistics: MountStatistics {
    var now = MountStatistics()
    now.reads = reads.load(ordering: .relaxed)
    now.bytesRead = bytesRead.load(ordering: .relaxed)
    now.writes = writes.load(ordering: .relaxed)
    now.bytesWritten = bytesWritten.load(ordering: .relaxed)
    now.syncs = syncs.load(ordering: .relaxed)
    now.syncNanoseconds = syncNanoseconds.load(ordering: .relaxed)
    now.others = others.load(ordering: .relaxed)
    now.failures = failures.load(ordering: .relaxed)
    return now
  }
}

/// Tracks removed inodes that the kernel still references, such as a working directory or a file about to be opened.
///
/// It keeps the attributes of each inode, and holds the inode open if it is a file, until the kernel drops its last
/// reference with FUSE's FORGET request. The kernel's inode cache therefore limits the number of entries.
final class RemovedInodes: Sendable {
  private struct Gone: Sendable {
    var attributes: FileAttributes
    var held: OpenFile?
  }
  private let gone = Mutex<[InodeNumber: Gone]>([:])
  private let count = Atomic<Int>(0)

  /// Records a removed inode, and returns any file that was held for it before, which the caller must close.
  func add(_ attributes: FileAttributes, held: OpenFile? = nil) -> OpenFile? {
    var attributes = attributes
    attributes.links = 0
    return gone.withLock { gone in
      let before = gone.updateValue(Gone(attributes: attributes, held: held), forKey: attributes.inode)
      count.store(gone.count, ordering: .relaxed)
      return before?.held
    }
  }
  func attributes(_ inode: InodeNumber) -> FileAttributes? {
    count.load(ordering: .relaxed) == 0 ? nil : gone.withLock { $0[inode]?.attributes }
  }
  /// Changes and returns the attributes of a removed inode, or returns nil if it is not tracked.
  func change(_ inode: InodeNumber, _ body: (inout FileAttributes) -> Void) -> FileAttributes? {
    gone.withLock { gone in
      guard var attributes = gone[inode]?.attributes else { return nil }
      body(&attributes)
      gone[inode]?.attributes = attributes
      return attributes
    }
  }
  /// Forgets an inode, and returns the file that the caller must close.
  func forget(_ inode: InodeNumber) -> OpenFile? {
    // This is called for every inode that the kernel evicts, so skip the lock in the usual case that none is tracked.
    guard count.load(ordering: .relaxed) > 0 else { return nil }
    return gone.withLock { gone in
      defer { count.store(gone.count, ordering: .relaxed) }
      return gone.removeValue(forKey: inode)?.held
    }
  }
  /// Forgets all inodes, and returns the files that the caller must close.
  func forgetAll() -> [OpenFile] {
    gone.withLock { gone in
      defer {
        gone = [:]
        count.store(0, ordering: .relaxed)
      }
      return gone.values.compactMap(\.held)
    }
  }
}
