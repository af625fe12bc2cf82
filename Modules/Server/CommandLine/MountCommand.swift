import ArgumentParser
import Borealis
import BorealisMount
import BorealisParsing
import BorealisService
import Foundation

/// `borealis mount`.
struct MountCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mount",
    abstract: "Mount a volume as a local directory until Ctrl-C or `fusermount3 -u POINT`.",
    discussion: """
      When fsync returns, the data that a program wrote under POINT is durable on the volume, which by default has \
      six copies in three zones. You can mount as root, or as an ordinary user through fusermount3. If a killed \
      process of the same user left a stale mount at POINT, that mount is removed first.

      As on a local disk, a crash can leave a partially written block. PostgreSQL on this mount therefore requires \
      either full_page_writes, which is on by default, or --direct. `borealis up --engine postgresql` requires \
      neither.

      Example:
        borealis mount /srv/volume /mnt/data
      """)
  /// The interval between checks for an unmount by another process.
  private static let pollMilliseconds = 200

  @Argument(help: "The volume directory.") var directory: String
  @Argument(help: "The mount point, which must be an empty directory.") var point: String
  @Option(
    help: """
      An empty directory at which to mount a copy-on-write view of the volume as it was when the command started. \
      After 512 MiB of changes to the volume, the view expires and reads from it fail.
      """) var view: String?
  @Option(
    help: """
      The maximum size of the changes in the view, in MiB or with a unit such as 2GB. They are kept in memory and \
      discarded on exit. Default: 256.
      """,
    transform: { text in
      guard let bytes = SizeParser.bytes(text, defaultUnit: 1 << 20) else {
        throw ValidationError("specify a size such as 256 or 2GB")
      }
      return ByteCount(bytes)
    })
  var viewLimit: ByteCount?
  @Flag(help: "Allow other users to access the mount.") var allowOther = false
  @Flag(help: "Mount the volume read-only.") var readOnly = false
  @Flag(help: "Bypass the kernel's page cache, so that every read reaches the volume and writes are not split.")
  var direct = false
  @Option(
    help: """
      How long to wait for open files when unmounting, in milliseconds or with a unit such as 30s. After this \
      timeout, operations on those files fail. Default: 10s.
      """,
    transform: { text in
      let milliseconds = UInt64(text) ?? DurationParser.duration(text)?.wholeMilliseconds
      guard let milliseconds else { throw ValidationError("specify a duration such as 500 or 30s") }
      return milliseconds
    })
  var unmountTimeout: UInt64?
  @Option(help: "The number of threads that serve the mount.") var threads = MountOptions().threads

  func run() async throws {
    let mounted = try MountedDirectory(directory)
    defer { mounted.close() }
    let stop = StopSignal()
    var options = MountOptions()
    options.source = "borealis:" + (directory as NSString).lastPathComponent
    options.allowsOtherUsers = allowOther
    options.isReadOnly = readOnly
    options.bypassesKernelCache = direct
    options.threads = threads
    options.threadsMax = max(options.threadsMax, threads)
    let disk = directory
    let (copies, reserved) = (mounted.copies, mounted.files.reservedBytes)
    options.reserveSpace {
      var space = MountCapacity(ofDiskWith: disk, copies: copies)
      space.free = ByteCount(space.free.value - min(space.free.value, reserved()))
      return space
    }
    // Mounting blocks briefly, which is acceptable because nothing else runs in this process yet.
    let mount = try FUSEMounter().mount(mounted.files, at: point, options: options)
    var mounts = [mount]
    if let view {
      do { mounts.append(try mountView(of: mounted.volume, at: view, options)) } catch {
        mount.abort()
        throw error
      }
    }
    for mount in mounts { print("mounted at \(mount.path) by process \(getpid())") }
    fflush(nil)
    let watcher = Task { [mounts] in
      while !Task.isCancelled, mounts[0].isMounted {
        try? await Task.sleep(for: .milliseconds(MountCommand.pollMilliseconds))
      }
      stop.raise()
    }
    await stop.wait()
    watcher.cancel()
    for mount in mounts.reversed() {
      do { try mount.unmount(timeoutMilliseconds: unmountTimeout ?? 10_000) } catch {
        printToStderr("\(error)")
        mount.abort()
      }
    }
    try mounted.files.unmount()
    print("unmounted; everything is durable")
  }
  private func mountView(of volume: Volume, at path: String, _ options: MountOptions) throws -> any MountedFileSystem {
    var options = options
    options.source += "@view"
    options.capacity = nil
    options.refusesGrowth = nil
    let overlay = OverlaySpace(on: ReadPointSpace(volume), limit: viewLimit ?? .mebibytes(256))
    let view = try FUSEMounter().mount(try VolumeFileSystem.mount(overlay), at: path, options: options)
    MountCommand.onEnd(ofViewIn: volume, while: { view.isMounted }) {
      printToStderr(
        """
        the view at \(path) has expired because too much was written to the volume; reads from it fail until you \
        run this command again
        """)
    }
    return view
  }
  /// Calls `body` when the read point of a view expires, provided that the view is still mounted.
  static func onEnd(
    ofViewIn volume: Volume, while isMounted: @escaping @Sendable () -> Bool, _ body: @escaping @Sendable () -> Void
  ) {
    volume.onEvent { event in
      guard case .readPointsExpired = event, isMounted() else { return }
      // `body` runs in a task, because printing can block, which the volume's thread must not do.
      Task { body() }
    }
  }
}

extension MountOptions {
  /// Reports only the free space above a reserve, and stops files from growing past 16 MiB when only the reserve is
  /// left.
  ///
  /// The reserve is disk space that is kept free for log records that the storage nodes have not coalesced yet. If
  /// their disks filled up, every write would block, including the deletions that would free space.
  mutating func reserveSpace(of space: @escaping @Sendable () -> MountCapacity) {
    growingFreely = MountOptions.logSegment
    capacity = {
      var now = space()
      now.free = ByteCount(now.free.value - min(now.free.value, MountOptions.reserve(in: now).value))
      return now
    }
    refusesGrowth = {
      let now = space()
      return now.free < MountOptions.reserve(in: now)
    }
  }
  private static func reserve(in space: MountCapacity) -> ByteCount {
    min(reserveMax, ByteCount(space.total.value / reserveDivisor))
  }
  /// The size up to which a file may grow even when only the reserve is left.
  ///
  /// PostgreSQL exits if it cannot fill a new 16 MiB WAL segment, and SQLite's WAL needs 4 MiB until its checkpoint.
  private static let logSegment = ByteCount.mebibytes(16)
  /// The upper limit of the reserve.
  private static let reserveMax = ByteCount.gibibytes(1)
  /// The reserve is at most the total space divided by this number.
  private static let reserveDivisor: UInt64 = 16
}
