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
    let keys: [String] = record.keyName == nil ? [] : supervisor.store.current.allKeys
    self.init(record.backup, keys: (record.pendingImport?.source.keys ?? []) + keys, supervisor)
  }

  /// The resource ID of the cluster.
  var cluster: String { reference.cluster }

  func histories() throws -> [BackupSource] {
    try BackupSource.existing(at: reference.location, keys: keys)
  }
  /// Whether the cluster exists, and has lost neither its directory nor its volume.
  private var hasVolume: Bool {
    let record: ClusterRecord? = supervisor.store.current.cluster(id: reference.cluster)
    return record.map(supervisor.layout.hasLostDirectory) == false && record?.placement?.isUnusable != true
  }

  /// Returns the last commit at or before a point in the history that the cluster is writing.
  func resolveInCurrent(_ point: PointInTime) throws -> Found {
    try supervisor.views?.update(reference.cluster)
    let source = try BackupSource(
      supervisor.layout.directory(of: reference.cluster), named: nil, for: point, keys: keys)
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
    if hasVolume {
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

  /// Returns the commit that a mark names, after a running cluster has archived it.
  func resolve(marked mark: CommitMark) throws -> Found {
    switch mark {
    case .last:
      guard hasVolume else { throw ControlError("the volume is lost, so the backup may lack its last commits") }
      return try resolveInCurrent(.latest)
    case .first(let lsn):
      let (source, latest) = try resolveInCurrent(.latest)
      let first: UInt64 = try source.summary().windows.first?.from.lsn ?? latest.described.lsn
      return try Self.commit(in: source, at: max(first, lsn))
    case .position(let history, let lsn):
      var failure: (any Error)?
      do { if hasVolume, let found = try resolveInCurrent(history, at: lsn) { return found } } catch { failure = error }
      guard let source = try histories().first(where: { $0.history.identifier == history }) else {
        throw failure ?? LifecycleError(.notFound, .cluster, "there is no backup \(history) in \(reference.location)")
      }
      do { return try Self.commit(in: source, at: lsn) } catch { throw failure ?? error }
    }
  }
  /// Returns the last commit at or before an LSN, or nil if the cluster is not writing `history`.
  private func resolveInCurrent(_ history: String, at lsn: UInt64) throws -> Found? {
    try supervisor.views?.update(reference.cluster)
    let source = try BackupSource(
      supervisor.layout.directory(of: reference.cluster), named: nil, for: .lsn(lsn), keys: keys)
    guard source.history.identifier == history else { return nil }
    if let found = try? Self.commit(in: source, at: lsn) { return found }
    // This waits until the cluster has archived all its commits, and has a base backup.
    _ = try source.resolve(.latest)
    return try Self.commit(in: source, at: lsn)
  }

  /// Returns the last commit for which the backup has all objects, even corrupt ones, or nil if there is none.
  func lastCommit() throws -> Found? {
    let ends = try histories().compactMap { source in
      try blocking { try await source.history.lastPoint() }.map { (source, $0) }
    }
    // A history that began with a recovery from another one is later than that, whatever its clock said.
    let catalog: Catalog = supervisor.store.current
    let deleted: ClusterRecord? = catalog.retainedBackups.first { $0.cluster == reference.cluster }?.source
    let former: [String] = (catalog.cluster(id: reference.cluster) ?? deleted)?.formerHistories ?? []
    func order(_ source: BackupSource, _ end: RestorePoint) -> (Int, UInt64) {
      (former.firstIndex(of: source.history.identifier) ?? .max, end.time)
    }
    return try ends.max { order($0.0, $0.1) < order($1.0, $1.1) }.map { try Self.commit(in: $0, at: $1.lsn) }
  }
  /// Returns the commit on which the cluster with the resource ID `cluster` has a hold, if any.
  func point(heldBy cluster: String) throws -> Found? {
    let holds = try histories().flatMap { source in
      try source.summary().holds.filter { $0.owner.hasSuffix("/" + cluster) }.map { (source, $0.point) }
    }
    return try holds.max { $0.1.time < $1.1.time }.map { try Self.commit(in: $0, at: $1.lsn) }
  }
  /// Finds the commit at an LSN even if it is older than the retention period, provided that its data still exists.
  private static func commit(in source: BackupSource, at lsn: UInt64) throws -> Found {
    (source, try blocking { try await source.history.resolve(.lsn(lsn), retention: .days(36_500)) })
  }
}

extension StepRunner {
  /// Records that the cluster is about to be recovered from `found`, which is later than all its other histories.
  func noteRecovery(from found: ClusterBackup.Found) throws {
    let own: String = found.source.history.identifier
    let all: [String] = try ClusterBackup(of: record, supervisor).histories().map(\.history.identifier)
    try update { current in
      let known: [String] = current.formerHistories ?? []
      current.formerHistories = (all.filter { !known.contains($0) } + known).filter { $0 != own } + [own]
    }
  }
}
