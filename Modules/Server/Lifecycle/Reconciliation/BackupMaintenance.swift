import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// Copies and deletes snapshots, and removes the backups of deleted clusters; all calls block.
///
/// This work needs only the backups, so it continues after a cluster has been deleted.
struct BackupMaintenance {
  let supervisor: Supervisor

  /// Does everything that is possible now, and returns the failures by the resource ID that they concern.
  func run() -> [String: String] {
    var failures: [String: String] = [:]
    supervisor.expiryClock.time()
    // Once another API service has taken over the backup destination, only that service may change the backups.
    guard supervisor.store.backup.takeover == nil else { return failures }
    expireBranches()
    failures = releaseImportHolds()
    let catalog = supervisor.store.current
    for snapshot in catalog.snapshots where snapshot.status == .creating || snapshot.status == .deleting {
      do { try snapshot.status == .creating ? copy(snapshot, catalog) : delete(snapshot, catalog) } catch {
        failures[snapshot.id] = "\(error)"
      }
    }
    // The most recently deleted clusters come first. If a clone was deleted after its source, removing the clone's
    // backup thus releases its hold on the source's backup before that backup is considered for removal.
    for backup in catalog.retainedBackups.reversed() {
      do { try remove(backup, supervisor.store.current) } catch { failures[backup.cluster] = "\(error)" }
    }
    return failures
  }

  private func copy(_ snapshot: SnapshotRecord, _ catalog: Catalog) throws {
    guard let id = snapshot.original else { return }
    let original = catalog.snapshots.first { $0.id == id }
    guard original?.status != .creating else { return }
    var failure = original == nil || original?.status == .failed ? "the original is not available" : nil
    var history = original?.history
    if let original, history != nil {
      do {
        let source = try BackupSource(original.backup.location, named: history, keys: catalog.allKeys)
        if snapshot.backup == original.backup {
          try source.replaceSnapshot(snapshot.id, at: source.resolve(.snapshot(id)))
        } else {
          history = try EncryptedSnapshotCopy(snapshot: snapshot, supervisor: supervisor).write(id, of: source)
        }
      } catch {
        // The next start of the service repeats a copy that its stop has interrupted.
        guard !supervisor.isStopped else { return }
        failure = "\(error)"
      }
    }
    try supervisor.change { catalog in
      catalog.update(snapshot: snapshot.id) { copy in
        (copy.history, copy.isEmpty) = (history, original?.isEmpty == true)
        copy.source.pendingPassword = original?.source.pendingPassword
        if copy.status == .creating { copy.status = failure == nil ? .available : .failed }
      }
    }
    let message = failure.map { "The copy of the snapshot has failed: \($0)" }
    supervisor.log.add(message ?? "Manual cluster snapshot copied", failure == nil ? "backup" : "failure", of: snapshot)
  }

  private func delete(_ snapshot: SnapshotRecord, _ catalog: Catalog) throws {
    // The deletion waits while a restore, a clone or a snapshot copy still has to read this snapshot.
    let isRead =
      catalog.clusters.contains { $0.pendingOrigin?.point == .snapshot(snapshot.id) }
      || catalog.snapshots.contains { $0.status == .creating && $0.original == snapshot.id }
    guard !isRead else { return }
    // Search all histories, because an interrupted attempt may have stored the snapshot without recording where.
    for source in try BackupSource.existing(at: snapshot.backup.location, keys: catalog.allKeys) {
      try source.removeSnapshot(snapshot.id)
    }
    try supervisor.change { $0.snapshots.removeAll { $0.id == snapshot.id } }
    supervisor.log.add("Deleted manual snapshot", "deletion", of: snapshot)
  }

  /// Removes a deleted cluster's backup and releases the cluster's holds, once the backup has expired and is unused.
  private func remove(_ backup: RetainedBackup, _ catalog: Catalog) throws {
    guard let now = supervisor.retentionTime, backup.expires <= now,
      !catalog.snapshots.contains(where: { $0.backup.cluster == backup.cluster }),
      !catalog.clusters.contains(where: { $0.pendingOrigin?.cluster == backup.cluster })
    else { return }
    var volumes: [String] = []
    // On several machines, a restored cluster's hold for its window names the volume and not the resource ID.
    func isOwn(_ hold: BackupSummary.Pin) -> Bool {
      hold.owner.contains(backup.cluster) || volumes.contains { hold.owner == "the window of \($0)" }
    }
    // Check the backup itself, because snapshots and clones from the command line are not in the catalog.
    for source in try BackupSource.existing(at: backup.location, keys: catalog.allKeys) {
      let summary = try source.summary()
      volumes.append(summary.cluster)
      guard summary.snapshots.isEmpty, summary.holds.allSatisfy({ isOwn($0) || $0.expires ?? .max < now }) else {
        return
      }
    }
    for location in [backup.location, backup.sourceLocation].compactMap(\.self) {
      for source in try BackupSource.existing(at: location, keys: catalog.allKeys) {
        for name in Set(try source.summary().holds.filter(isOwn).map(\.name)).sorted() {
          try blocking { try await source.history.release(hold: name, sources: source.places.places) }
        }
      }
    }
    try supervisor.backups.claiming(backup.cluster) { try BackupSource.removeAll(at: backup.location) }
    try supervisor.change { $0.retainedBackups.removeAll { $0.cluster == backup.cluster } }
  }
}

extension Catalog {
  mutating func update(snapshot id: String, _ change: (inout SnapshotRecord) -> Void) {
    if let index = snapshots.firstIndex(where: { $0.id == id }) { change(&snapshots[index]) }
  }
}

extension BackupSource {
  /// Opens all backups at a location, which need not exist.
  static func existing(at location: String, keys: [String]) throws -> [BackupSource] {
    if let problem = DestinationMark.problem(ofBackupIn: location) { throw ControlError(problem) }
    guard location.contains("://") || Files.exists(location) else { return [] }
    let place = try BackupDestination(saved: location)
    return try blocking { try await BackupHistory.all(in: place) }.map {
      try BackupSource(location, named: $0.history.identifier, keys: keys)
    }
  }
  /// Deletes everything at a location; the list of histories goes first, so that no partly deleted backup is listed.
  fileprivate static func removeAll(at location: String) throws {
    guard location.contains("://") else {
      for path in [location + "/histories", location] { Files.removeAll(path) }
      if Files.exists(location) { throw ControlError("\(location) could not be removed; check its permissions") }
      return
    }
    let sink = try BackupDestination(saved: location).sink
    try blocking {
      for prefix in ["histories/", ""] {
        while case let objects = try await sink.list(prefix, after: nil, limit: 1000), !objects.isEmpty {
          for object in objects { try await sink.delete(object.name) }
        }
      }
    }
  }
  /// Creates a snapshot, replacing one of the same name that an interrupted attempt may have left.
  func replaceSnapshot(_ name: String, at point: ArchivedPoint) throws {
    try removeSnapshot(name)
    try blocking { try await history.makeSnapshot(name, at: point, places) }
  }
  func removeSnapshot(_ name: String) throws {
    do throws(BackupError) {
      try blocking { () async throws(BackupError) in try await history.deleteSnapshot(name, sources: places.places) }
    } catch { if error.code != .notFound { throw error } }
  }
}
