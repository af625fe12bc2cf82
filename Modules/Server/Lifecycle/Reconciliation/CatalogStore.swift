import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// The file `catalog.json` and its contents.
///
/// One file holds all resources, so that a request that changes several of them is atomic.
final class CatalogStore: Sendable {
  /// The limit on the file's size in bytes, which is needed because each change rewrites the whole file.
  private static let bytesMax = 32 << 20

  let backup: CatalogBackup
  /// Wakes the thread that copies the catalog to the backup destination.
  let backupDue: any Signal = platform.makeSignal()
  let hosts: HostsFile?
  /// Replicates the catalog to the machines, or is nil in a service on one machine.
  let fleet: Fleet?
  /// The problems that were found when the catalog was opened, to be posted as events.
  let warnings: [String]
  private let path: String
  private let folder: SecretFolder
  private let catalog: Guarded<Catalog>
  private let encoder: Guarded<CatalogEncoder> = Guarded(CatalogEncoder())
  /// Whether changes are accepted.
  ///
  /// Its lock serializes the changes, and is separate from that of `catalog` so that `current` never waits for the
  /// disk.
  private let isOpen = Serialized(true)

  /// Reads the catalog, restores it if its backup is newer, or creates it; blocks.
  init(_ layout: ServiceDirectory, _ options: LifecycleService.Options, _ fleet: Fleet? = nil) throws(LifecycleError) {
    self.fleet = fleet
    let (path, folder) = (layout.path + "/catalog.json", SecretFolder(layout.path))
    // A new service starts at the highest format level, unless one of its machines might not support that.
    let hasOtherRelease: Bool =
      fleet?.reports.recent().contains { $0.report.release != ProcessStatus.currentRelease } == true
    var found: (catalog: Catalog, backup: CatalogBackup, warnings: [String])
    do {
      let continuesService: Bool = try fleet?.installReplica() == true && platform.plantedBug != .awaitDestination
      do {
        if fleet?.hasReplica == false { try fleet?.checkIsShared(layout.catalogArchive()) }
        found = try Self.open(path, layout, options, readsBackup: !continuesService, hasOtherRelease: hasOtherRelease)
      } catch let outdated as CatalogBackup.Outdated {
        try fleet?.replaceReplica(after: outdated)
        found = try Self.open(path, layout, options, readsBackup: true, hasOtherRelease: hasOtherRelease)
      }
      if let fleet, fleet.isEtcdNew, !found.catalog.machines.isEmpty {
        found.warnings += [fleet.removeAbsentEtcdMembers()].compactMap(\.self)
      }
      if let warning = try fleet?.checkIsCurrent(found.catalog) { found.warnings.append(warning) }
      try fleet?.publish(catalog: folder.sealed(Self.text(of: found.catalog)), revision: found.catalog.revision)
    } catch { throw LifecycleError(.unavailable, nil, "\(error)") }
    warnings =
      found.warnings
      + layout.unlistedClusters(found.catalog).map {
        "The catalog does not list the cluster in \($0), which is left unchanged. Restore the "
          + "current catalog.json, or restart with the --backup-to that has its backup"
      }
    (self.path, self.folder, catalog, backup) = (path, folder, Guarded(found.catalog), found.backup)
    hosts = options.hostsFile.map(HostsFile.init)
    backUp(found.catalog)
    let label = "b" + hexadecimal(.random(in: 0..<1 << 44), digits: 11)
    do {
      try change { catalog in
        if hosts != nil { catalog.nameLabel = catalog.nameLabel ?? label }
        if fleet != nil { catalog.storedMachines = catalog.machines }
        if let fleet, fleet.isEtcdNew { catalog.adoptEtcdMembers(of: fleet.reports.recent().map(\.report)) }
        catalog.nameTemplate = options.endpointNames
        catalog.storageLimit = options.storageLimit?.value
        catalog.furtherExtensions = options.allowedExtensions
      }
    } catch {
      throw LifecycleError(.unavailable, nil, "\(error)")
    }
    if let problem = hosts?.update(current) { throw LifecycleError(.unavailable, nil, problem) }
  }
  private static func open(
    _ path: String, _ layout: ServiceDirectory, _ options: LifecycleService.Options, readsBackup: Bool,
    hasOtherRelease: Bool
  ) throws
    -> (catalog: Catalog, backup: CatalogBackup, warnings: [String])
  {
    let folder = SecretFolder(layout.path)
    var local: Catalog?
    // `prepare` encrypts the directory's files with the key in `options`. If there is no local catalog, `prepare` is
    // called only after that key has decrypted any backup of the catalog, so that no file is encrypted with a wrong
    // key.
    if Files.exists(path) {
      try layout.prepare(options)
      guard let text = try folder.text(of: path, bytesMax: 1 << 30) else {
        throw ControlError("cannot read \(path); check its owner and permissions")
      }
      local =
        try StoredJSON.decode(
          text, at: path, advice: "move it away, so that its backup is restored", highestFormat: Catalog.highestFormat)
        as Catalog
    }
    let (backup, newer) = try CatalogBackup.open(layout, options, local: local, reads: readsBackup)
    if var local, newer == nil {
      local.revision = backup.revision
      return (local, backup, [])
    }
    try layout.prepare(options, restoring: local == nil ? newer?.files ?? [:] : [:])
    if let local { try folder.write(text(of: local), to: path + ".outdated") }
    var (catalog, warnings) = newer?.restored(from: backup.address, replacesFile: local != nil) ?? (Catalog(), [])
    if newer == nil, !hasOtherRelease { catalog.raiseFormatLevel() }
    try folder.write(text(of: catalog), to: path)
    return (catalog, backup, warnings)
  }
  private static func text(of catalog: Catalog) throws -> String {
    var encoder = CatalogEncoder()
    return try encoder.text(of: catalog)
  }

  var current: Catalog { catalog.withLock { $0 } }

  /// Applies `body` to the catalog, and returns when the result is durable; blocks.
  ///
  /// With `isLimited`, a change is refused if the result exceeds `bytesMax` and has grown by more than 64 bytes. That
  /// allowance is enough to mark a resource of a full catalog for deletion.
  func change<Value>(isLimited: Bool = false, _ body: (inout Catalog) throws -> Value) throws -> Value {
    try isOpen.withLock { isOpen in
      guard isOpen else { throw LifecycleError(.unavailable, nil, "The service has stopped, so nothing was changed.") }
      if let takeover = backup.takeover { throw LifecycleError(.unavailable, nil, "Nothing was changed: \(takeover)") }
      let before = current
      var after = before
      let value = try body(&after)
      guard after != before else { return value }
      try after.checkFormatLevel(of: ClusterSetting.all)
      after.revision = (before.revision ?? 0) + 1
      let text = try encoder.withLock { [after] in try $0.text(of: after) }
      if isLimited, text.utf8.count > Self.bytesMax, try text.utf8.count > Self.text(of: before).utf8.count + 64 {
        throw LifecycleError(
          .quotaExceeded, nil,
          "The catalog has reached its limit of \(Self.bytesMax >> 20) MiB. Delete resources first.")
      }
      do {
        // With several machines, the local file is not written, because the next leader starts from a catalog replica.
        if let fleet {
          let isSkipped: Bool = platform.plantedBug == .answerBeforeCommit && after.clusters == before.clusters
          if !isSkipped { try fleet.publish(catalog: folder.sealed(text), revision: after.revision) }
        } else {
          try folder.write(text, to: path)
        }
      } catch let error as LifecycleError {
        throw error
      } catch {
        throw LifecycleError(.unavailable, nil, "The request could not be stored, so nothing was changed: \(error)")
      }
      // `hosts` lists the endpoints' names in a file like `/etc/hosts`. If that file cannot be written, `Supervisor`
      // reports that and tries again.
      hosts?.update(after)
      catalog.withLock { [after] in $0 = after }
      backUp(after)
      return value
    }
  }
  /// Copies a catalog to the backup destination, in the background if machines of two zones already have it.
  private func backUp(_ catalog: Catalog) {
    if fleet == nil || platform.plantedBug == .awaitDestination { backup.update(catalog) } else { backupDue.raise() }
  }
  /// Refuses all later changes; blocks.
  func close() { isOpen.withLock { $0 = false } }
}
