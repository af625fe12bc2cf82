import Borealis
import BorealisService
import BorealisSystem

/// Finds commits in the backup of one cluster; all calls block.
///
/// The backup can have several histories, because a new one begins whenever the cluster is restored after a loss.
struct ClusterBackup: Sendable {
  typealias Found = (source: BackupSource, point: ArchivedPoint)

  private let reference: BackupReference
  private let keys: [String]
  private let supervisor: Supervisor

  init(_ reference: BackupReference, keys: [String], _ supervisor: Supervisor) {
    (self.reference, self.keys, self.supervisor) = (reference, keys, supervisor)
  }
  init(of record: ClusterRecord, _ supervisor: Supervisor) {
    self.init(record.backup, keys: record.keyName == nil ? [] : supervisor.store.current.allKeys, supervisor)
  }

  private func histories() throws -> [BackupSource] { try BackupSource.existing(at: reference.location, keys: keys) }

  /// Returns the last commit at or before a point in the history that the cluster is writing.
  func resolveInCurrent(_ point: PointInTime) throws -> Found {
    try supervisor.views?.update(reference.cluster)
    let source = try BackupSource(supervisor.layout.directory(of: reference.cluster), named: nil, for: point)
    do { return (source, try source.resolve(point)) } catch {
      // Clients cannot change a restored or cloned cluster before it first becomes available. An earlier time therefore
      // selects the first commit that the cluster's backup can restore.
      guard case .time(let time) = point, let record = supervisor.store.current.cluster(id: reference.cluster),
        record.startingPoint != nil, let first = record.firstAvailable, time < first
      else { throw error }
      let start = try source.summary().windows.first.flatMap { try? source.resolve(.time(min(first, $0.from.time))) }
      return (source, try start ?? source.resolve(.time(first)))
    }
  }
  /// Returns the last commit at or before a point.
  ///
  /// All histories are searched if the cluster or its directory no longer exists, or if the point is a time that the
  /// current history cannot resolve.
  func resolve(_ point: PointInTime) throws -> Found {
    var (found, failure): ([Found], (any Error)?) = ([], nil)
    let record = supervisor.store.current.cluster(id: reference.cluster)
    if record.map(supervisor.layout.hasLostDirectory) == false, record?.placement?.lacksQuorum != true {
      do { return try resolveInCurrent(point) } catch {
        guard case .time = point else { throw error }
        failure = error
      }
    }
    for source in try histories() {
      do { found.append((source, try source.resolve(point))) } catch { failure = failure ?? error }
    }
    if let last = found.max(by: { $0.point.described.time < $1.point.described.time }) { return last }
    // A recovered cluster has continued from the last commit before its outage.
    if case .time(let time) = point, let outage = record?.placement?.outage, outage.upperBound != .max,
      outage.contains(time), time != outage.lowerBound
    {
      return try resolve(.time(outage.lowerBound))
    }
    throw failure ?? LifecycleError(.notFound, .cluster, "there is no backup in \(reference.location)")
  }

  /// Returns the last commit for which the backup has all objects, even corrupt ones, or nil if there is none.
  func lastCommit() throws -> Found? {
    let ends = try histories().compactMap { source in
      try blocking { try await source.history.lastPoint() }.map { (source, $0) }
    }
    return try ends.max { $0.1.time < $1.1.time }.map(Self.commit)
  }
  /// Returns the commit on which the cluster with the resource ID `cluster` has a hold, if any.
  func point(heldBy cluster: String) throws -> Found? {
    let holds = try histories().flatMap { source in
      try source.summary().holds.filter { $0.owner.hasSuffix("/" + cluster) }.map { (source, $0.point) }
    }
    return try holds.max { $0.1.time < $1.1.time }.map(Self.commit)
  }
  /// Finds the commit at `point` even if it is older than the retention period, provided that its data still exists.
  private static func commit(in source: BackupSource, at point: RestorePoint) throws -> Found {
    (source, try blocking { try await source.history.resolve(.lsn(point.lsn), retention: .days(36_500)) })
  }
}
