import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization
import BorealisSystem

/// Owns a running server and its mount, and terminates the server if the storage is lost.
///
/// A writer mounts the volume. A reader mounts a view, which is a private overlay on a read point of the volume.
final class ServedDatabase: Sendable {
  /// The directory of the database on the volume.
  static let folder: FileName = "pgdata"

  /// The volume's writer or reader on which the server runs.
  let storage: EngineStorage
  let server: PostgreSQLServer
  /// Checks that the postmaster accepts new connections.
  let acceptProbe: PostmasterProbe
  let mount: any MountedFileSystem
  /// A reader's own changes; nil for the writer.
  let overlay: OverlaySpace?
  /// Advances the read point of a reader's view; nil for the writer.
  let maintenance: ViewMaintenance?
  /// The read point of a reader's view, or nil for the writer.
  var readPoint: LSN? { (overlay?.base as? ReadPointSpace)?.readPoint }
  /// Whether a reader's read point has expired, because too much was written since it last advanced.
  var hasLostReadPoint: Bool {
    guard case .reader(let reader, _) = storage else { return false }
    // `lowestReadPoint` ignores expired read points, so the view's read point is below it only after expiring.
    // `lowestReadPoint` is read first. In the other order, both could advance between the two reads, and the view would
    // appear to have expired. The result is false for a reader that is detached because its writer was replaced, as
    // that reader will get a new view anyway when it attaches to the new writer.
    let kept = reader.lowestReadPoint
    return reader.isAttached && readPoint.map { $0 < kept } ?? false
  }
  /// Reserves disk space for the WAL; nil for a reader, or if the free space is unknown.
  let limit: GrowthLimit?
  /// The server's certificates, or nil without TLS.
  let certificates: ServerCertificates?
  let files: VolumeFileSystem
  let warmer = CacheWarmer()
  private let isEnded = Atomic(false)
  private let release: @Sendable () -> Void

  /// Mounts the volume, starts a server on it, and blocks until the server accepts connections.
  ///
  /// After an error, no server is running and nothing is mounted. The caller must close the storage.
  init(_ starter: ServerStarter, _ storage: EngineStorage) throws(EngineError) {
    starter.prepareWriter(storage)
    let view: View
    do throws(FileSystemError) { view = try View(storage, for: starter) } catch {
      throw EngineError(error, starting: starter.instance, on: storage)
    }
    let path = starter.engine.directories.claim(starter.cluster, starter.instance, starter.engine.mounter)
    let directories = starter.engine.directories
    var mounted: (any MountedFileSystem)?
    do {
      let account = try directories.account(of: starter.cluster, starter.engine.options, starter.engine.mounter)
      starter.awaitPromotion()
      let recovery: ServerConfiguration.Recovery? = try starter.prepareRecovery(
        storage, view.files, owner: account?.named)
      let isNew = try view.prepare(account?.named, isInRecovery: recovery != nil)
      // If the cluster's engine setting was changed, the volume holds another engine's database. An empty PostgreSQL
      // database must not be created beside it.
      if isNew { try starter.engine.checkVolume(view.files, of: starter.cluster, isFreeFor: Self.folder) }
      if isNew { try starter.engine.checkParametersOfNewDatabase() }
      // A reader needs no growth limit, because it writes to its overlay, which has its own limit.
      let onWait = starter.onWait
      let promised = PromisedSpace(pageSize: view.files.pageSize, reserved: view.files.reservedBytes)
      let limit =
        view.overlay == nil ? GrowthLimit(starter.engine.options, promised: promised) { onWait($0 ?? "") } : nil
      if isNew { try starter.initialize(view.files, in: path, account, limit) }
      // The writer's mount refuses to create symbolic links. A tablespace outside the volume is such a link, and
      // readers would follow it and overwrite the writer's files. The refusal begins only after startup, so that it
      // cannot make WAL replay fail, unless the WAL is that of an outside server, whose own files the link could reach.
      // Prefetching also begins only then, so that it does not slow down startup.
      let (hasStarted, isWriter) = (Flag(), view.overlay == nil)
      let mount = try starter.mount(
        view.files, in: path, account.map { $0.mapping(to: $0.user) }, limit,
        sharesMemory: isWriter && starter.sharesMemory,
        refusesLinks: { isWriter && (hasStarted.isRaised || recovery != nil) }, prefetches: { hasStarted.isRaised })
      mounted = mount
      let mayHaveRemains = view.overlay == nil && BlueGreenServer.mayHaveRemains(on: view.files)
      (server, certificates) = try starter.startServer(
        storage, view.files, on: mount, in: path, isNew: isNew, account, recovery: recovery)
      let isStandby: Bool = server.configuration.source != nil
      if mayHaveRemains, !isStandby { starter.removeRemainsOfDeployment(from: server) }
      acceptProbe = PostmasterProbe(server.configuration.address) { [server] in server.isReady }
      // A standby cluster stops receiving WAL instead, because a refused write would end its replay.
      if !isStandby { limit?.begin() }
      hasStarted.raise()
      self.mount = mount
      self.limit = limit
    } catch {
      mounted?.abort()
      directories.release(path)
      throw EngineError(error, starting: starter.instance, on: storage)
    }
    self.storage = storage
    files = view.files
    overlay = view.overlay
    release = { directories.release(path) }
    maintenance = starter.maintenance(storage, view.files, view.overlay, server)
    maintenance?.start()
    // If the storage is lost, the server is killed, so that clients reconnect instead of getting I/O errors.
    let end: @Sendable () -> Void = { [weak server = self.server] in server?.terminate() }
    switch storage {
    case .writer(let volume): volume.whenLost(end)
    case .reader(let reader, _): reader.whenLost(end)
    }
  }
  deinit { terminate() }

  /// Kills the server without waiting for its exit, and leaves the storage open.
  func terminate() {
    guard !isEnded.exchange(true, ordering: .acquiringAndReleasing) else { return }
    maintenance?.end()
    warmer.end()
    server.terminate()
    let (server, mount, release) = (server, mount, release)
    _ = WorkerThread {
      // Aborting the mount lets processes exit that are blocked on it.
      mount.abort()
      server.waitForEnd(milliseconds: 10_000)
      release()
    }
  }
  /// Kills the server, and waits up to 10 seconds for it to exit and release its port.
  func terminateAndWait() {
    terminate()
    server.waitForEnd(milliseconds: 10_000)
  }
  /// Asks the server to shut down, and returns false if this method or `terminate` has already been called.
  func beginStop() -> Bool {
    guard !isEnded.exchange(true, ordering: .acquiringAndReleasing) else { return false }
    maintenance?.end()
    warmer.end()
    server.beginStop()
    return true
  }
  /// Removes the mount after the server has exited or was killed; blocks.
  func finishStop() {
    server.waitForEnd(milliseconds: 2000)
    do throws(MountError) { try mount.unmount(timeoutMilliseconds: 5000) } catch { mount.abort() }
    release()
  }
}

/// An atomic flag that cannot be cleared.
private final class Flag: Sendable {
  private let value = Atomic(false)
  var isRaised: Bool { value.load(ordering: .acquiring) }
  func raise() { value.store(true, ordering: .releasing) }
}

/// The file system of a server, which is on the volume for a writer and on an overlay for a reader.
private struct View {
  let files: VolumeFileSystem
  var overlay: OverlaySpace?

  init(_ storage: EngineStorage, for starter: ServerStarter) throws(FileSystemError) {
    switch storage {
    case .writer(let volume):
      files =
        try VolumeFileSystem.exists(on: volume)
        ? try VolumeFileSystem.mount(volume) : try VolumeFileSystem.format(on: volume)
    case .reader(let reader, _):
      let (options, folder) = (starter.engine.options, starter.engine.directories.secrets(of: starter.cluster))
      let usual = options.overlayLimit.value
      // The spill file is a local file for the overlay's pages that do not fit in memory. If it cannot be created, the
      // overlay is limited to memory, and the reader restarts sooner when it falls behind.
      let spill = try? SpillFile(in: Files.parent(of: folder), pageSize: reader.pageSize, grantedBytes: usual)
      let overflow = spill.map { min(options.temporaryLimit?.value ?? .max, $0.availableSpace.bytes / 2) } ?? 0
      reader.trackChanges()
      // On a machine with little memory, more of the overlay goes to the spill file, whose cache the kernel can
      // reclaim.
      let overlay = OverlaySpace(
        on: ReadPointSpace(reader), limit: ByteCount(usual + min(overflow, .max - usual)), spill: spill,
        memoryBytes: min(usual, SystemInfo.memoryBytes / 32))
      files = try VolumeFileSystem.mount(overlay)
      self.overlay = overlay
    }
  }

  /// Prepares the data directory for the instance's role, and returns true if it does not exist yet.
  func prepare(_ owner: ServiceUser?, isInRecovery: Bool) throws -> Bool {
    let data: InodeNumber
    do throws(FileSystemError) { data = try files.lookup(ServedDatabase.folder, in: .root).inode } catch {
      guard error.code == .notFound else { throw error }
      guard overlay == nil else {
        throw ServerError(.unusableData, "the volume", "does not contain a database yet; start a writer first")
      }
      // The top directory of a new file system belongs to root, so an unprivileged process could not write to it.
      var change = AttributeChange()
      (change.uid, change.gid) = (geteuid(), getegid())
      try files.setAttributes(of: .root, change)
      return true
    }
    if overlay == nil { try MajorUpgrade.cleanUp(files) }
    // The lock file belongs to a server that has exited or is fenced by the volume epoch. Its PID may have been reused,
    // which would prevent this server from starting.
    var names: [FileName] = ["postmaster.pid"]
    // A writer must start as a primary even if its files were copied from a standby.
    if overlay == nil, !isInRecovery { names += ["standby.signal", "recovery.signal"] }
    // PostgreSQL 13 and 14 have the file `backup_label` during an exclusive backup. A reader must start from the
    // writer's current state, not from the start of that backup.
    if overlay != nil { names.append("backup_label") }
    for name in names {
      do throws(FileSystemError) { try files.unlink(name, in: data) } catch {
        guard error.code == .notFound else { throw error }
      }
    }
    if overlay != nil {
      let file = FileOwner(mode: 0o600, uid: owner?.user ?? geteuid(), gid: owner?.group ?? getegid())
      _ = try files.create("standby.signal", in: data, .openExisting, owner: file)
      if let link = try files.tablespaces(.symbolicLink, in: data).first {
        throw ServerError(
          .unusableData, "pg_tblspc/\(link.name)",
          "this tablespace is outside the volume, so a reader would overwrite the writer's files in it; move "
            + "its tables to pg_default (ALTER TABLE ALL IN TABLESPACE … SET TABLESPACE pg_default) and drop it")
      }
      try removeSlots(in: data)
      try files.turnOffDataChecksums()
    }
    return false
  }
  /// Removes the writer's replication slots from a reader's view, where they would retain WAL indefinitely.
  private func removeSlots(in data: InodeNumber) throws(FileSystemError) {
    let slots: InodeNumber
    do throws(FileSystemError) { slots = try files.lookup("pg_replslot", in: data).inode } catch {
      guard error.code == .notFound else { throw error }
      return
    }
    for slot in try files.list(slots, limit: 4096) where slot.type == .directory {
      // One listing may not be enough, because logical decoding of a long transaction creates thousands of files.
      while case let some = try files.list(slot.inode, limit: 4096), !some.isEmpty {
        for file in some { try files.unlink(file.name, in: slot.inode) }
      }
      try files.removeDirectory(slot.name, in: slots)
    }
  }
}
