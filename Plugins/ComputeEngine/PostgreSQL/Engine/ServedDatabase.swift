import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization
import BorealisSystem

/// A server on a mount of the volume, or on one of a private view of it: what an instance is at the moment.
final class ServedDatabase: Sendable {
  /// The directory of the database on the volume.
  static let folder: FileName = "pgdata"

  /// The volume, as the instance was given it.
  let storage: EngineStorage
  let server: PostgreSQLServer
  /// Whether it takes new clients.
  let door: PostmasterProbe
  let mount: any MountedFileSystem
  /// A reader's own changes; nil for the writer.
  let overlay: OverlaySpace?
  /// Moves a reader's view; nil for the writer.
  let upkeep: ViewUpkeep?
  /// The LSN at which a reader's view is; nil for the writer.
  var readPoint: LSN? { (overlay?.base as? ReadPointSpace)?.readPoint }
  /// Whether storage keeps a reader's view no longer: too much was written while it stood still.
  var hasLostReadPoint: Bool {
    guard case .reader(let reader, _) = storage else { return false }
    // In this order: the view moves on meanwhile; and a reader whose writer was replaced is given another one.
    let kept = reader.lowestReadPoint
    return reader.isAttached && readPoint.map { $0 < kept } ?? false
  }
  /// Keeps room on the disks for the log; nil for readers, and where nothing is known of the room.
  let limit: GrowthLimit?
  /// Certificates, where there are any.
  let certificates: ServerCertificates?
  let files: VolumeFileSystem
  private let isEnded = Atomic(false)
  private let release: @Sendable () -> Void

  /// Mounts the volume and starts a server on it; blocks until that takes connections.
  ///
  /// Where it throws, nothing runs and nothing is mounted; the storage is the caller's to close.
  init(_ order: ServerOrder, _ storage: EngineStorage) throws(EngineError) {
    order.prepareWriter(storage)
    let view: View
    do throws(FileSystemError) { view = try View(storage, for: order) } catch {
      throw EngineError(error, starting: order.instance, on: storage)
    }
    let path = order.engine.directories.claim(order.cluster, order.instance, order.engine.mounter)
    let directories = order.engine.directories
    var mounted: (any MountedFileSystem)?
    do {
      let account = try directories.account(of: order.cluster, order.engine.options, order.engine.mounter)
      let isNew = try view.prepare(account?.named)
      // Somebody has changed the engine's name: an empty server would start beside the data.
      if isNew { try order.engine.checkVolume(view.files, of: order.cluster, isFreeFor: Self.folder) }
      if isNew { try order.engine.checkParametersOfNewDatabase() }
      // What a reader writes is in its overlay, which has a limit of its own.
      let onWait = order.onWait
      let promised = PromisedRoom(pageSize: view.files.pageSize, reserved: view.files.reservedBytes)
      let limit = view.overlay == nil ? GrowthLimit(order.engine.options, promised: promised) { onWait($0 ?? "") } : nil
      if isNew { try order.initialize(view.files, in: path, account, limit) }
      // A tablespace elsewhere is a link. Readers would follow it, too, and write into the writer's own files. What a
      // server replays must go on, however, and prefetching must not delay its start.
      let (hasStarted, isWriter) = (Flag(), view.overlay == nil)
      let mount = try order.mount(
        view.files, in: path, account.map { $0.mapping(to: $0.user) }, limit,
        refusesLinks: { isWriter && hasStarted.isRaised }, prefetches: { hasStarted.isRaised })
      mounted = mount
      let mayHaveRemains = view.overlay == nil && BlueGreenServer.mayHaveRemains(on: view.files)
      (server, certificates) = try order.startServer(storage, view.files, on: mount, in: path, isNew: isNew, account)
      if mayHaveRemains { order.removeRemainsOfDeployment(from: server) }
      door = PostmasterProbe(server.configuration.address) { [server] in server.isReady }
      limit?.begin()
      hasStarted.raise()
      self.mount = mount
      self.limit = limit
    } catch {
      mounted?.abort()
      directories.release(path)
      throw EngineError(error, starting: order.instance, on: storage)
    }
    self.storage = storage
    files = view.files
    overlay = view.overlay
    release = { directories.release(path) }
    upkeep = order.upkeep(storage, view.files, view.overlay, server)
    upkeep?.start()
    // Clients shall connect again, and come to where the new writer's changes are, and not be told of a broken disk.
    let end: @Sendable () -> Void = { [weak server = self.server] in server?.terminate() }
    switch storage {
    case .writer(let volume): volume.whenLost(end)
    case .reader(let reader, _): reader.whenLost(end)
    }
  }
  deinit { terminate() }

  /// Ends it at once, and waits for nothing; the storage stays open.
  func terminate() {
    guard !isEnded.exchange(true, ordering: .acquiringAndReleasing) else { return }
    upkeep?.end()
    server.terminate()
    let (server, mount, release) = (server, mount, release)
    _ = WorkerThread {
      // Processes that wait for the mount end when it does.
      mount.abort()
      server.waitForEnd(milliseconds: 10_000)
      release()
    }
  }
  /// Ends it at once, and blocks until its port and its mount are free.
  func terminateAndWait() {
    terminate()
    server.waitForEnd(milliseconds: 10_000)
  }
  /// Asks the server to shut down, and returns false if the database has already ended.
  func beginStop() -> Bool {
    guard !isEnded.exchange(true, ordering: .acquiringAndReleasing) else { return false }
    upkeep?.end()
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

/// Raised once.
private final class Flag: Sendable {
  private let value = Atomic(false)
  var isRaised: Bool { value.load(ordering: .acquiring) }
  func raise() { value.store(true, ordering: .releasing) }
}

/// The files that a server is to see.
private struct View {
  let files: VolumeFileSystem
  var overlay: OverlaySpace?

  init(_ storage: EngineStorage, for order: ServerOrder) throws(FileSystemError) {
    switch storage {
    case .writer(let volume):
      files =
        try VolumeFileSystem.exists(on: volume)
        ? try VolumeFileSystem.mount(volume) : try VolumeFileSystem.format(on: volume)
    case .reader(let reader, _):
      let (options, folder) = (order.engine.options, order.engine.directories.secrets(of: order.cluster))
      let usual = options.overlayLimit.value
      let spill = try? SpillFile(in: Files.parent(of: folder), pageSize: reader.pageSize, grantedBytes: usual)
      let overflow = spill.map { min(options.temporaryLimit?.value ?? .max, $0.room.bytes / 2) } ?? 0
      reader.trackChanges()
      // With little memory, more pages go to the file, which the kernel caches only while it can.
      let overlay = OverlaySpace(
        on: ReadPointSpace(reader), limit: ByteCount(usual + min(overflow, .max - usual)), spill: spill,
        memoryBytes: min(usual, SystemInfo.memoryBytes / 32))
      files = try VolumeFileSystem.mount(overlay)
      self.overlay = overlay
    }
  }

  /// Makes the data directory what the role needs; whether there is none yet.
  func prepare(_ owner: ServiceUser?) throws -> Bool {
    let data: InodeNumber
    do throws(FileSystemError) { data = try files.lookup(ServedDatabase.folder, in: .root).inode } catch {
      guard error.code == .notFound else { throw error }
      guard overlay == nil else {
        throw PostgreSQLError(.unusableData, "the volume", "does not contain a database yet; start a writer first")
      }
      // An ordinary user may not write into root's directory.
      var change = AttributeChange()
      (change.uid, change.gid) = (geteuid(), getegid())
      try files.setAttributes(of: .root, change)
      return true
    }
    if overlay == nil { try MajorUpgrade.cleanUp(files) }
    // Of a server that is no more, or cannot reach the volume any more: the epoch sees to that. Its number may be
    // another process's now, which would keep this one from starting.
    var names: [FileName] = ["postmaster.pid"]
    // A volume that was made of a reader's view, a clone for instance, must come up as a primary.
    if overlay == nil { names += ["standby.signal", "recovery.signal"] }
    // Of a backup that versions 13 and 14 were making: the writer went on, and a reader begins where it is, not where
    // the backup did.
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
        throw PostgreSQLError(
          .unusableData, "pg_tblspc/\(link.name)",
          "this tablespace is outside the volume, so a reader would overwrite the writer's files in it; move "
            + "its tables to pg_default (ALTER TABLE ALL IN TABLESPACE … SET TABLESPACE pg_default) and drop it")
      }
      try removeSlots(in: data)
    }
    return false
  }
  /// The writer's replication slots are none of a reader's: it would keep log for them for as long as it runs.
  private func removeSlots(in data: InodeNumber) throws(FileSystemError) {
    let slots: InodeNumber
    do throws(FileSystemError) { slots = try files.lookup("pg_replslot", in: data).inode } catch {
      guard error.code == .notFound else { throw error }
      return
    }
    for slot in try files.list(slots, limit: 4096) where slot.type == .directory {
      // Decoding a long transaction makes thousands.
      while case let some = try files.list(slot.inode, limit: 4096), !some.isEmpty {
        for file in some { try files.unlink(file.name, in: slot.inode) }
      }
      try files.removeDirectory(slot.name, in: slots)
    }
  }
}
