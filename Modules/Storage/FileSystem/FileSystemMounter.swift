public import BorealisCore

/// Exposes a volume's file system to other processes as a local directory.
///
/// An engine that runs as a separate server obtains its data directory from a mounter. `BorealisMount` provides an
/// implementation that uses FUSE.
///
/// ## Contract
///
/// 1. `mount` returns when the directory is usable. It first removes a stale mount that an earlier process left there,
///    and it refuses a directory that is in use.
/// 2. Acknowledged operations are in the file system in the order of their acknowledgment. They are durable on the
///    volume once `fsync` or `fdatasync` (of a file or directory), or a write with `O_SYNC`, has succeeded.
/// 3. No operation on the mount blocks a thread of Swift's cooperative pool.
public protocol FileSystemMounter: Sendable {
  /// Mounts `files` at `path`, which must be an existing, empty directory.
  ///
  /// The call blocks until the mount is usable, so do not make it on Swift's cooperative pool.
  func mount(_ files: VolumeFileSystem, at path: String, options: MountOptions) throws(MountError)
    -> any MountedFileSystem
}

/// The options of a mount.
public struct MountOptions: Sendable {
  /// The device name that the system shows for the mount, such as `borealis:orders`.
  public var source = "borealis"
  /// Whether processes of other users may access the mount.
  ///
  /// For an unprivileged user, this requires `user_allow_other` in `/etc/fuse.conf`.
  public var allowsOtherUsers = false
  /// Whether every modification fails with `EROFS`.
  public var isReadOnly = false
  /// Whether data may change other than through this mount.
  ///
  /// If so, the kernel caches no data, and shared mappings are refused. This mode is automatic if the file system is
  /// directly on a reader, whose pages change with the writer's commits (`PageSpace.isStill` is false).
  ///
  /// A PostgreSQL reader does not need this mode. Its view advances only over changes that the reader's own server has
  /// already replayed through the mount, so the kernel's cache stays valid.
  public var contentsMayMove = false
  /// The number of serving threads while none is waiting for the volume, in `1...threadsMax`.
  public var threads = 4
  /// The maximum number of serving threads, at most 1024.
  ///
  /// Additional threads start while requests are waiting, so that a slow read does not delay other requests.
  public var threadsMax = 64
  /// Whether to bypass the kernel's page cache, so that every read reaches the mount and writes are not split at pages.
  ///
  /// Shared mappings are refused in this mode.
  public var bypassesKernelCache = false
  /// The files whose blocks must never be torn by a crash, or nil for none.
  public var wholeBlocks: WholeBlocks?
  /// Returns whether random reads of `wholeBlocks` files may prefetch nearby blocks; it must not block.
  package var prefetches: (@Sendable () -> Bool)?
  /// The files that a server may read and overwrite through shared memory, or nil for none; see `MemorySharingMount`.
  package var sharedFiles: [WholeBlocks]?
  /// Receives the cause, once, if a write through shared memory fails after it has returned to the server.
  package var onSharedFailure: (@Sendable (String) -> Void)?
  /// The files that are kept on the local disk because they are not needed after a crash, or nil for none.
  public var scratch: ScratchFiles?
  /// Returns the capacity that `statfs` reports, and must not block.
  ///
  /// If nil, the mount of a reader's view reports the size limit of its overlay, and any other mount reports 128 TiB,
  /// all free.
  public var capacity: (@Sendable () -> MountCapacity)?
  /// Returns whether free space is too low for files to grow, and must not block.
  ///
  /// It is called when a write or `fallocate` would extend a file of at least `growingFreely` bytes. If it returns
  /// true, the write or `fallocate` fails with `ENOSPC`. Other operations continue, so that an engine can still write
  /// its log and delete data. If nil, files may always grow.
  public var refusesGrowth: (@Sendable () -> Bool)?
  /// Returns whether a file may grow although `refusesGrowth` is true, such as a log that is not preallocated.
  package var alwaysGrows: @Sendable (InodeNumber) -> Bool = { _ in false }
  /// Tracks the disk space that accepted writes will still consume, so that `refusesGrowth` can allow for it.
  package var promised: PromisedSpace?
  /// The size below which a file may grow regardless of free space.
  ///
  /// For an engine that preallocates log segments, set this to the segment size, because the engine exits if it cannot
  /// create a log segment.
  public var growingFreely = ByteCount.mebibytes(1)
  /// Returns whether new symbolic links are currently refused with `EPERM`, and must not block.
  ///
  /// A reason to refuse links is that their targets may be outside the volume. If nil, links are always allowed.
  public var refusesLinks: (@Sendable () -> Bool)?
  /// The translation of file owners, or nil to show the stored ones; only an `OwnerMappingMounter` applies it.
  package var ownerMapping: OwnerMapping?
  /// Creates the default options.
  public init() {}
}

/// The capacity that `statfs` reports.
public struct MountCapacity: Hashable, Sendable {
  /// The total size.
  public var total: ByteCount
  /// The part of `total` that is free.
  public var free: ByteCount
  /// Creates a capacity from a total size and its free part.
  public init(total: ByteCount, free: ByteCount) {
    self.total = total
    self.free = free
  }
}

/// A file system that is mounted for other processes.
public protocol MountedFileSystem: AnyObject, Sendable {
  /// The mount point.
  var path: String { get }
  /// Whether the mount is still being served.
  var isMounted: Bool { get }
  /// The request counters of the mount.
  var statistics: MountStatistics { get }
  /// The kernel thread IDs of the serving threads, or an empty array if they are unknown.
  var threads: [Int32] { get }
  /// Waits for requests in progress, unmounts the directory and stops the serving threads.
  ///
  /// The file system remains usable within this process. The call has no effect if the mount has already ended. It
  /// blocks, so do not make it on Swift's cooperative pool.
  ///
  /// - Throws: `.busy` if files are still open after the timeout. The directory then stays mounted.
  func unmount(timeoutMilliseconds: UInt64) throws(MountError)
  /// Ends the mount as if the process had crashed.
  ///
  /// Requests in progress and later requests fail with `ENOTCONN` or `ECONNABORTED`, and the mount point is released
  /// even if files are still open.
  func abort()
}

extension MountedFileSystem {
  /// An empty array, for mounts that do not know their threads.
  public var threads: [Int32] { [] }
}

/// Cumulative request counters of a mount.
public struct MountStatistics: Hashable, Sendable {
  /// The number of read requests.
  public var reads: UInt64 = 0
  /// The number of bytes read.
  public var bytesRead: UInt64 = 0
  /// The number of write requests.
  public var writes: UInt64 = 0
  /// The number of bytes written.
  public var bytesWritten: UInt64 = 0
  /// The number of `fsync` and `fdatasync` requests, including those for directories.
  public var syncs: UInt64 = 0
  /// The total duration of the sync requests, in nanoseconds.
  public var syncNanoseconds: UInt64 = 0
  /// The number of all other requests.
  public var others: UInt64 = 0
  /// The number of requests that failed with an error other than `ENOENT`.
  public var failures: UInt64 = 0
  /// Creates statistics with all counters at zero.
  public init() {}
}

/// An error from mounting or unmounting a directory.
public struct MountError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable, CaseIterable {
    /// This machine or user cannot mount, because `/dev/fuse`, `fusermount3` or the required privilege is missing.
    case notPossible
    /// The path is not an empty directory, or is already a mount point.
    case unusableDirectory
    /// Files in the mount are open.
    case busy
    /// A system call failed.
    ///
    /// `detail` has the reason.
    case system
  }
  /// The kind of failure.
  public let code: Code
  /// The mount point.
  public let path: String
  /// The cause and the recommended action.
  public let detail: String
  /// Creates an error for the mount point `path`.
  public init(_ code: Code, _ path: String, _ detail: String) {
    self.code = code
    self.path = path
    self.detail = detail
  }
  /// A one-line message with the mount point, the code and the detail.
  public var description: String { "mount point \(path): \(code.rawValue): \(detail)" }
}
