import Borealis
import BorealisSystem

extension LifecycleService {
  /// Takes a snapshot of a cluster, which is kept until it is deleted, even if the cluster is deleted first.
  @discardableResult
  public func createSnapshot(_ identifier: String, of cluster: ClusterRecord, annotations: Annotations = Annotations())
    async throws(LifecycleError) -> SnapshotRecord
  {
    try await submit { try $0.addSnapshot(identifier, of: $0.changeable(cluster), annotations: annotations) }
  }

  /// Copies an available snapshot, by default within its Region; the copy shares the data of the original.
  @discardableResult
  public func copySnapshot(
    _ snapshot: SnapshotRecord, to identifier: String, in region: String? = nil,
    annotations: Annotations = Annotations()
  ) async throws(LifecycleError) -> SnapshotRecord {
    try await submit { catalog in
      let original = try catalog.available(snapshot)
      var copy = try catalog.newSnapshot(identifier, in: region ?? original.region, source: original.source)
      (copy.annotations, copy.original, copy.isEmpty) = (annotations, original.id, original.isEmpty)
      catalog.snapshots.append(copy)
      return copy
    }
  }

  /// Deletes a snapshot that is available or has failed, after the restores and copies that still read it.
  @discardableResult
  public func deleteSnapshot(_ snapshot: SnapshotRecord) async throws(LifecycleError) -> SnapshotRecord {
    try await submit { catalog in
      let index = try catalog.index(of: snapshot)
      if catalog.snapshots[index].status != .failed { _ = try catalog.available(snapshot) }
      catalog.snapshots[index].status = .deleting
      return catalog.snapshots[index]
    }
  }
}

extension Catalog {
  /// Returns the snapshot with an identifier, in upper or lower case.
  public func snapshot(_ identifier: String, in region: String) throws(LifecycleError) -> SnapshotRecord {
    let identifier = identifier.lowercased()
    guard let snapshot = snapshots.first(where: { $0.identifier == identifier && $0.region == region }) else {
      throw LifecycleError(.notFound, .snapshot, "Snapshot \(identifier.prefix(256)) was not found in \(region).")
    }
    return snapshot
  }

  /// Returns the current record of a snapshot if it is available.
  func available(_ snapshot: SnapshotRecord) throws(LifecycleError) -> SnapshotRecord {
    let current = snapshots[try index(of: snapshot)]
    guard current.status == .available else {
      throw LifecycleError(
        .invalidState, .snapshot,
        "Snapshot \(current.identifier) has the status \(current.status.rawValue), but it must be available.")
    }
    return current
  }

  /// Adds the request for a snapshot of a cluster.
  mutating func addSnapshot(_ identifier: String, of cluster: ClusterRecord, annotations: Annotations)
    throws(LifecycleError) -> SnapshotRecord
  {
    try cluster.checkHasNotFailed()
    var source = cluster
    (source.instances, source.endpoints, source.backtracks, source.commands) = ([], [], [], [])
    var snapshot = try newSnapshot(identifier, in: cluster.region, source: source)
    snapshot.annotations = annotations
    snapshots.append(snapshot)
    return snapshot
  }

  fileprivate func index(of snapshot: SnapshotRecord) throws(LifecycleError) -> Int {
    guard let index = snapshots.firstIndex(where: { $0.id == snapshot.id }) else {
      throw LifecycleError(.notFound, .snapshot, "Snapshot \(snapshot.identifier) has been deleted.")
    }
    return index
  }

  fileprivate func newSnapshot(_ identifier: String, in region: String, source: ClusterRecord) throws(LifecycleError)
    -> SnapshotRecord
  {
    let identifier = try Self.check(identifier: identifier, of: .snapshot)
    guard (try? snapshot(identifier, in: region)) == nil else {
      throw LifecycleError(
        .alreadyExists, .snapshot, "Snapshot \(identifier) already exists. Choose another identifier.")
    }
    let quota = 2000
    guard snapshots.count < quota else {
      throw LifecycleError(.quotaExceeded, .snapshot, "A service can have \(quota) snapshots. Delete one first.")
    }
    return SnapshotRecord(
      id: Self.newID(for: identifier), region: region, identifier: identifier, created: SystemClock.wallClock,
      source: source)
  }
}
