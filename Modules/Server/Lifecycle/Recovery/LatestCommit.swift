import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Finds out where the log of a cluster ends at present; all calls block.
///
/// The result includes every commit that was acknowledged before the call, and none that begins after it.
struct LatestCommit {
  let cluster: String
  let supervisor: Supervisor

  /// Returns the mark of the latest commit, or nil if the time of the request has to name it.
  ///
  /// The result is nil only on one machine, where the service and the writer read the same clock, and only if the
  /// cluster does not report its position.
  ///
  /// - Parameter isFinal: Whether the cluster is about to be deleted, so that no new writer will take clients.
  func mark(isFinal: Bool = false) throws(LifecycleError) -> CommitMark? {
    // AWS clients give up after 60 seconds.
    let deadline: ContinuousClock.Instant = platform.now + .seconds(supervisor.views == nil ? 15 : 45)
    while let record = supervisor.store.current.cluster(id: cluster) {
      guard record.phase == .created else { return .first(orLSN: reportedStatus(of: record)?.vdl ?? 0) }
      var reason: String = "has no writer that could tell its last commit. Try again when it is available."
      let isStopped: Bool = self.isStopped
      if isStopped {
        do { return CommitMark(try ClusterBackup(of: record, supervisor).resolveInCurrent(.latest)) } catch {
          reason = "is not running, and its last commit was not found in its backup: \(error)"
        }
      } else if let status = reportedStatus(of: record) {
        if let history = status.backup?.history { return .position(history: history, lsn: status.vdl) }
        reason = "has not reached its backup since its writer started. Check the backup destination, and try again."
      }
      if isFinal { return .last }
      let isLost: Bool = record.placement.map { $0.lacksQuorum == true || $0.isLost } ?? false
      if isLost || isStopped && self.isStopped || platform.now >= deadline || supervisor.isStopped {
        guard supervisor.views == nil else { throw record.stateError(reason) }
        return nil
      }
      platform.sleep(milliseconds: 100)
    }
    throw LifecycleError(.notFound, .cluster, "The cluster has been deleted.")
  }

  /// Whether no process runs the cluster, and the last one has stopped gracefully.
  private var isStopped: Bool {
    guard let placement = supervisor.store.current.cluster(id: cluster)?.placement else {
      if case .none = platform.processState(in: supervisor.layout.directory(of: cluster)) { return true }
      return false
    }
    return placement.activity == .stopped && placement.end != nil && placement.lacksQuorum != true && !placement.isLost
  }
  /// Asks the cluster for its status, and returns nil unless that comes from its current writer.
  private func reportedStatus(of record: ClusterRecord) -> ClusterStatus? {
    // Without an up-to-date directory, the request below fails.
    try? supervisor.views?.update(cluster)
    let directory: String = supervisor.layout.directory(of: cluster)
    guard let status = try? platform.send(.status, to: directory, within: 3), status.hasCurrentVDL
    else { return nil }
    // A writer that has been replaced while it was suspended can answer before it notices that.
    let names: [String] = record.placement?.hosts.map(\.name) ?? []
    let hosts: [MachineReport.Host] = supervisor.store.fleet?.reports.recent().flatMap(\.report.hosts) ?? []
    return hosts.count { names.contains($0.name) && $0.ports?.holdsVolume == true } > 1 ? nil : status
  }
}

extension ClusterStatus {
  /// Whether `vdl` is that of a working writer; a host without one reports the last value that it has heard.
  var hasCurrentVDL: Bool {
    let writers: [Instance] = instances.filter(\.isWriter)
    return writers.count == 1 && writers[0].acceptsClients && redundancy?.hasWriteQuorum != false && vdl > 0
  }
}

extension LifecycleService {
  /// Changes the catalog with the mark of the latest commit in the database of `cluster`.
  ///
  /// The mark is stored together with the request, so that any later leader can carry the request out.
  func submit<Value: Sendable>(
    atLatestCommitOf cluster: ClusterRecord, isFinal: Bool = false,
    _ body: @escaping @Sendable (inout Catalog, CommitMark?) throws -> Value
  ) async throws(LifecycleError) -> Value {
    while true {
      let (owner, mark) = try await onThread(throwing: {
        [self] () throws(LifecycleError) -> (ClusterRecord, CommitMark?) in
        let current: Catalog = catalog
        let owner: ClusterRecord = try ownerOfLatestBackup(of: current.changeable(cluster), in: current)
        return (owner, try LatestCommit(cluster: owner.id, supervisor: supervisor).mark(isFinal: isFinal))
      })
      let value: Value? = try await submit { [self] (catalog: inout Catalog) -> Value? in
        // The record that the request copies must describe the marked commit.
        let current: ClusterRecord = try ownerOfLatestBackup(of: catalog.changeable(cluster), in: catalog)
        guard current.id == owner.id, current.phase == owner.phase, current.engineVersion == owner.engineVersion,
          current.pendingPassword == owner.pendingPassword
        else { return nil }
        return try body(&catalog, mark)
      }
      if let value { return value }
    }
  }
}
