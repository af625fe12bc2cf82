import Borealis
import BorealisService
import BorealisSystem

/// Finds what major upgrades have created, however they have ended; all calls block.
///
/// An upgrade creates a clone for its rehearsal, which has a directory and a hold in the backup, and then a snapshot.
/// The cluster takes that snapshot itself, so the catalog learns of it from the backup.
struct UpgradeArtifacts {
  /// The beginning of the identifier and of the resource ID of an upgrade's snapshot, in all releases.
  private static let prefix: String = "preupgrade-"

  let supervisor: Supervisor

  /// Removes the rehearsal of a cluster whose upgrade has ended, and lists its snapshot.
  func settle(_ cluster: ClusterRecord) throws {
    let sources = try BackupSource.existing(at: cluster.backupLocation, keys: supervisor.store.current.allKeys)
    try listSnapshots(in: sources, ofCluster: cluster.id)
    try removeRehearsal(of: cluster.id)
    for source in sources {
      // The rehearsal may have run on another machine, whose directory has another path.
      for hold in try source.summary().holds where hold.owner.hasSuffix("/\(Self.folder)/\(cluster.id)") {
        source.release(hold: hold.name)
      }
    }
  }

  // MARK: Snapshots

  /// Returns the resource ID for the snapshot of an upgrade, or throws if the catalog would not accept the snapshot.
  func newSnapshotID(for cluster: ClusterRecord) throws -> String {
    let id: String = Catalog.newID(for: Self.prefix + cluster.identifier)
    _ = try supervisor.store.current.newSnapshot(id, in: cluster.region, source: cluster, time: 0)
    return id
  }

  /// Adds the snapshots of upgrades that the catalog lacks, from the histories of an existing or deleted cluster.
  func listSnapshots(in sources: [BackupSource], ofCluster id: String) throws {
    // A snapshot that is being deleted leaves the backup first, so the catalog must be read before the backup.
    let before: Catalog = supervisor.store.current
    guard before.source(ofBackup: id)?.majorVersion != nil else { return }
    for source in sources {
      for pin in try source.summary().snapshots
      where Self.isOfUpgrade(pin.name) && !before.snapshots.contains(where: { $0.id == pin.name }) {
        var added: SnapshotRecord?
        try supervisor.change {
          added = try $0.addUpgradeSnapshot(pin.name, at: pin.point.time, in: source.history.identifier, ofCluster: id)
        }
        guard let added else { continue }
        let message: String =
          added.source.upgrade != nil
          ? "Manual cluster snapshot created before the major version upgrade"
          : "The snapshot of an interrupted major version upgrade was found in the backup. It has the version from "
            + "before that upgrade, even if a later one is listed"
        supervisor.log.add(message, "backup", of: added)
      }
    }
  }
  static func isOfUpgrade(_ name: String) -> Bool {
    name.wholeMatch(of: /preupgrade-[a-z0-9-]{1,5}-[0-9a-f]{8}/) != nil
  }
  fileprivate static func identifier(for cluster: ClusterRecord, seconds: UInt64) -> String {
    let target: String = cluster.upgrade.map { "-to-\($0.version.prefix { $0 != "." })" } ?? ""
    return "\(prefix)\(cluster.identifier)\(target)-\(seconds)"
  }

  // MARK: Rehearsals

  private static let folder: String = "trials"
  private var rehearsals: String { "\(supervisor.layout.path)/\(Self.folder)" }

  /// Removes the clone that an interrupted rehearsal has left on this machine, and returns its directory.
  @discardableResult
  func removeRehearsal(of cluster: String) throws -> String {
    let clone = ClusterProcess(directory: "\(rehearsals)/\(cluster)")
    guard Files.exists(clone.directory) else { return clone.directory }
    if clone.exists, !clone.stop(seconds: 60) { try clone.kill() }
    try clone.remove(clone.directory)
    return clone.directory
  }
  /// Removes the clones of the upgrades that have ended while this machine did not run the service.
  func removeAbandonedRehearsals() {
    for id in Files.names(in: rehearsals) where supervisor.store.current.cluster(id: id)?.upgrade == nil {
      do { try removeRehearsal(of: id) } catch {
        supervisor.post("The clone of an interrupted upgrade could not be removed: \(error)", "failure")
      }
    }
  }
}

extension Catalog {
  /// Returns the record of the existing or deleted cluster that has written a backup.
  fileprivate func source(ofBackup id: String) -> ClusterRecord? {
    cluster(id: id) ?? retainedBackups.first { $0.cluster == id }?.source
  }

  /// Adds a snapshot that exists in a backup, and returns it unless it was listed or its cluster is unknown.
  mutating func addUpgradeSnapshot(_ id: String, at commit: UInt64, in history: String, ofCluster cluster: String)
    throws(LifecycleError) -> SnapshotRecord?
  {
    guard let source = source(ofBackup: cluster), !snapshots.contains(where: { $0.id == id }) else { return nil }
    var seconds: UInt64 = commit / 1_000_000_000
    // Two attempts on an idle cluster capture the same commit.
    while (try? snapshot(UpgradeArtifacts.identifier(for: source, seconds: seconds), in: source.region)) != nil {
      seconds += 1
    }
    // The time is advanced to the next microsecond, because the API reports whole microseconds.
    var added: SnapshotRecord = try newSnapshot(
      UpgradeArtifacts.identifier(for: source, seconds: seconds), id: id, in: source.region, source: source,
      time: commit / 1000 * 1000 + 1000)
    (added.status, added.history) = (.available, history)
    snapshots.append(added)
    return added
  }
}
