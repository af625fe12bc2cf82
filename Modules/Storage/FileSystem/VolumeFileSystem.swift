import BorealisCore
import BorealisVolume
import Synchronization

/// A file system with directories, files and symbolic links, stored in the objects of a volume.
///
/// Each operation is normally one mini-transaction, so at any LSN the volume holds a consistent file system that
/// reflects a prefix of the operations. `write`, `truncate` and `punchHole` split a large range into several
/// mini-transactions, each of which leaves a consistent state. An operation is visible to all threads when it returns,
/// and durable when a later `sync` returns. All methods are thread-safe and blocking, and are intended for an engine's
/// threads. Modules/Storage/FileSystem.md describes the semantics.
///
///     let files = try VolumeFileSystem.format(on: volume)
///     let log = try files.open(try files.create("log", in: .root))
///     try files.write(log, at: 0, bytes)
///     try files.sync(log)  // The data now survives the loss of a zone and one more copy.
public final class VolumeFileSystem: Sendable {
  /// The maximum size of a file in bytes: 16 TiB.
  public static let fileSizeMax: UInt64 = 1 << 44
  /// The maximum length of a symbolic link's target in bytes.
  public static let linkTargetMax = 4095
  /// The maximum number of attempts at a consistent read of a space that changes concurrently.
  private static let snapshotTries = 100

  /// The page space that stores the file system.
  public let space: any PageSpace
  /// The page size in bytes.
  public let pageSize: Int
  let options: FileSystemOptions
  let target: (any WritablePageSpace)?
  let core: Mutex<FileSystemCore>
  /// The highest LSN of a write that changed only data pages, and so bypassed `core` and its `lastCommit`.
  ///
  /// A sync of the whole file system waits for the higher of this LSN and `core.lastCommit`.
  let lastDirect = Atomic<UInt64>(0)
  /// The LSN of the last `commit` by an engine.
  ///
  /// A large commit watches this value, and slows down when a change shows that other transactions are committing.
  let lastEngineCommit = Atomic<UInt64>(0)
  /// The mini-transaction that the test defect `LargeCommitBug.mapReadTooEarly` delays.
  let lateSlices = Mutex<MiniTransaction?>(nil)
  let reclaimer: Reclaimer

  private init(
    _ space: any PageSpace, target: (any WritablePageSpace)?, superblock: Superblock, options: FileSystemOptions
  ) {
    self.space = space
    self.target = target
    self.options = options
    pageSize = space.pageSize
    let pages = Int(clamping: options.treeCacheBytes.value) / space.pageSize
    core = Mutex(
      FileSystemCore(
        TreeStore(space, superblock: superblock, cachePages: pages), target: target, options: options))
    reclaimer = Reclaimer()
  }
  deinit { reclaimer.stop() }

  // MARK: Mounting

  /// Creates an empty file system on a volume, and mounts it.
  ///
  /// - Throws: `.exists` if the volume already has one, `.invalidArgument` for pages below 2 KiB, `.volume`.
  public static func format(
    on space: any WritablePageSpace, options: FileSystemOptions = FileSystemOptions()
  ) throws(FileSystemError) -> VolumeFileSystem {
    guard space.pageSize >= TreePage.pageSizeMin else {
      throw FileSystemError(.invalidArgument, operation: "format", detail: "the page size must be at least 2048 bytes")
    }
    try check(options, space, "format")
    var isThere = true
    do throws(FileSystemError) { _ = try superblock(of: space, "format") } catch {
      guard error.code == .notFound else { throw error }
      isThere = false
    }
    guard !isThere else { throw FileSystemError(.exists, operation: "format") }
    let time = options.clock()
    var store = TreeStore(space, superblock: Superblock(formatted: space.pageSize, at: time), cachePages: 16)
    store.operation = "format"
    store.put(TreePage(.leaf, level: 0, index: store.edited.root, pageSize: space.pageSize))
    let root = FileAttributes(
      inode: .root, type: .directory, mode: 0o755, links: 1, uid: 0, gid: 0, size: 0, modified: time, changed: time,
      accessed: time, created: time, parent: .root, object: 0)
    try store.insert(TreeKey.attributes(.root), InodeRecord.encode(root))
    store.stageEdits()
    store.transaction.write(PageID(object: TreeStore.object, index: 0), at: 0, store.edited.encoded())
    do throws(VolumeError) { try space.waitUntilDurable(try space.commit(store.transaction)) } catch {
      throw FileSystemError(error, operation: "format")
    }
    return try mount(space, options: options)
  }

  /// Mounts a volume's file system for reading and writing, and deletes files that were unlinked while open.
  ///
  /// It reads only a few pages, regardless of the number of files. The caller must be the volume's only writer.
  /// - Throws: `.notFound` if the volume has no file system, `.corrupt`, `.volume`.
  public static func mount(
    _ space: any WritablePageSpace, options: FileSystemOptions = FileSystemOptions()
  ) throws(FileSystemError) -> VolumeFileSystem {
    try check(options, space, "mount")
    let files = VolumeFileSystem(
      space, target: space, superblock: try superblock(of: space, "mount"), options: options)
    try files.deleteOrphans()
    if options.reclaiming == .inBackground { files.reclaimer.start(files) }
    return files
  }

  /// Mounts the file system of a reader instance, a read point or any other space for reading.
  ///
  /// If the pages change with the writer's commits, as on a reader instance, every call reads the current attributes
  /// and data. Changes fail with `.readOnly`, and the mount itself writes and deletes nothing.
  /// - Throws: `.notFound` if the space has no file system yet, `.corrupt`, `.volume`.
  public static func readOnly(
    on space: any PageSpace, options: FileSystemOptions = FileSystemOptions()
  ) throws(FileSystemError) -> VolumeFileSystem {
    try check(options, space, "mount")
    return VolumeFileSystem(space, target: nil, superblock: try superblock(of: space, "mount"), options: options)
  }

  /// Whether there is a file system on a volume.
  public static func exists(on space: any PageSpace) throws(FileSystemError) -> Bool {
    do throws(FileSystemError) { _ = try superblock(of: space, "mount") } catch {
      guard error.code == .notFound else { throw error }
      return false
    }
    return true
  }

  private static func superblock(
    of space: any PageSpace, _ operation: StaticString
  ) throws(FileSystemError) -> Superblock {
    let page: [UInt8]
    do throws(VolumeError) { page = try TreeStore.read(space, PageID(object: TreeStore.object, index: 0)).0 } catch {
      throw FileSystemError(error, operation: operation)
    }
    return try TreeStore.superblock(page, operation)
  }
  private static func check(
    _ options: FileSystemOptions, _ space: any PageSpace, _ operation: StaticString
  ) throws(FileSystemError) {
    let chunk = options.writeBytesMax.value
    guard chunk >= UInt64(space.pageSize), chunk <= 4 << 20, chunk % UInt64(space.pageSize) == 0 else {
      throw FileSystemError(
        .invalidArgument, operation: operation,
        detail: "writeBytesMax must be a multiple of the page size and at most 4 MiB")
    }
    guard (1...65536).contains(options.discardPagesMax),
      (0...options.discardPagesMax).contains(options.discardPagesSmall)
    else {
      throw FileSystemError(
        .invalidArgument, operation: operation,
        detail: "discardPagesMax must be in 1...65536, and discardPagesSmall must not exceed it")
    }
  }

  /// Stops freeing the pages of deleted files, writes the in-memory timestamps, and waits until all changes are
  /// durable.
  ///
  /// Unlinked files that are still open remain until the next mount deletes them.
  public func unmount() throws(FileSystemError) {
    reclaimer.stop()
    if target != nil { try syncAll() }
  }

  // MARK: The lock

  /// Whether changes are refused.
  public var isReadOnly: Bool { target == nil }

  /// Runs a change under the lock, and rolls it back if it throws.
  ///
  /// The lock is never held while a commit waits for the volume to accept it, because that wait can last until a write
  /// quorum is available again. If the commit would block, the change is rolled back, and `body` runs again when the
  /// volume can accept it. Any effect of `body` that the rollback does not undo must therefore be safe to repeat.
  /// - Parameter isReclaiming: Whether the caller is itself emptying the deletion queue, so that the thread of
  ///   `reclaimer`, which normally does that, need not be woken.
  func change<T: Sendable>(
    _ operation: StaticString, isReclaiming: Bool = false,
    _ body: (inout FileSystemCore) throws(FileSystemError) -> T
  ) throws(FileSystemError) -> T {
    guard let target else { throw FileSystemError(.readOnly, operation: operation) }
    while true {
      var refused: MiniTransaction?
      do throws(FileSystemError) {
        let (result, hasDeletions) = try core.withLock { core throws(FileSystemError) -> (T, Bool) in
          core.tree.operation = operation
          do throws(FileSystemError) {
            try core.evictClosedInodes()
            let result = try body(&core)
            return (result, core.hasQueuedDeletions)
          } catch {
            core.rollback()
            refused = core.tree.refused.take()
            throw error
          }
        }
        if hasDeletions, !isReclaiming { reclaimer.wake() }
        return result
      } catch {
        guard error.isBackpressure, let refused else { throw error }
        try waitForCapacity(for: refused, on: target, operation)
      }
    }
  }
  /// Blocks until the volume can accept a refused mini-transaction; the caller must hold no lock.
  func waitForCapacity(
    for refused: MiniTransaction, on target: any WritablePageSpace, _ operation: StaticString
  ) throws(FileSystemError) {
    do throws(VolumeError) { try target.waitForRoom(for: refused) } catch {
      throw FileSystemError(error, operation: operation)
    }
  }
  /// Runs a query under the lock, and retries it if the pages that it read have changed concurrently.
  func query<T: Sendable>(
    _ operation: StaticString, _ body: (inout FileSystemCore) throws(FileSystemError) -> T
  ) throws(FileSystemError) -> T {
    try core.withLock { core throws(FileSystemError) -> T in
      core.tree.operation = operation
      if core.tree.isStill { return try body(&core) }
      for _ in 0..<VolumeFileSystem.snapshotTries {
        do throws(FileSystemError) {
          try core.tree.beginSnapshot()
          let result = try body(&core)
          if try core.tree.isSnapshotConsistent() { return result }
        } catch {
          // The error may result from reading pages of two different states, in which case the query is retried.
          guard error.code != .volume else { throw error }
          if try core.tree.isSnapshotConsistent() { throw error }
        }
      }
      throw FileSystemError(
        VolumeError(.unavailable, operation: "read", detail: "the pages changed too quickly for a consistent read"),
        operation: operation)
    }
  }
}
