import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Finds out where the log of a cluster ends at present; all calls block.
///
/// The result includes every commit that was acknowledged before the call, and none that begins after it.
struct LatestCommit {
  struct Found: Sendable {
    /// The mark of the commit, or nil if `time` has to name it.
    let mark: CommitMark?
    /// The time that is reported for the data, which is read before the mark so that no earlier commit is missing.
    let time: UInt64
  }
  let cluster: String
  let supervisor: Supervisor

  /// Finds the latest commit.
  ///
  /// Its mark is nil only on one machine, where the service and the writer read the same clock, and only if the
  /// cluster does not report its position.
  ///
  /// - Parameter isFinal: Whether the cluster is about to be deleted, so that no new writer will take clients.
  func find(isFinal: Bool = false) throws(LifecycleError) -> Found {
    // AWS clients give up after 60 seconds.
    let deadline: ContinuousClock.Instant = platform.now + .seconds(supervisor.views == nil ? 15 : 45)
    while let record = supervisor.store.current.cluster(id: cluster) {
      let time: UInt64 = Catalog.requestTime
      func found(_ mark: CommitMark?) -> Found { Found(mark: mark, time: time) }
      guard record.phase == .created else { return found(.first(orLSN: reportedStatus(of: record)?.vdl ?? 0)) }
      var reason: String = "has no writer that could tell its last commit. Try again when it is available."
      let isStopped: Bool = self.isStopped
      if isStopped {
        do { return found(CommitMark(try ClusterBackup(of: record, supervisor).resolveInCurrent(.latest))) } catch {
          reason = "is not running, and its last commit was not found in its backup: \(error)"
        }
      } else if let status = reportedStatus(of: record) {
        if let history = status.backup?.history { return found(.position(history: history, lsn: status.vdl)) }
        reason = "has not reached its backup since its writer started. Check the backup destination, and try again."
      }
      if isFinal { return found(.last) }
      let isLost: Bool = record.placement.map { $0.isUnusable || $0.isLost } ?? false
      if isLost || isStopped && self.isStopped || platform.now >= deadline || supervisor.isStopped {
        guard supervisor.views == nil else { throw record.stateError(reason) }
        return found(nil)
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
    return placement.activity == .stopped && placement.end != nil && !placement.isUnusable && !placement.isLost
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
    _ body: @escaping @Sendable (inout Catalog, LatestCommit.Found) throws -> Value
  ) async throws(LifecycleError) -> Value {
    while true {
      let (owner, latest) = try await onThread(throwing: {
        [self] () throws(LifecycleError) -> (ClusterRecord, LatestCommit.Found) in
        let current: Catalog = catalog
        let owner: ClusterRecord = try ownerOfLatestBackup(of: current.changeable(cluster), in: current)
        return (owner, try LatestCommit(cluster: owner.id, supervisor: supervisor).find(isFinal: isFinal))
      })
      let value: Value? = try await submit { [self] (catalog: inout Catalog) -> Value? in
        // The record that the request copies must describe the marked commit.
        let current: ClusterRecord = try ownerOfLatestBackup(of: catalog.changeable(cluster), in: catalog)
        guard current.id == owner.id, current.phase == owner.phase, current.engineVersion == owner.engineVersion,
          current.pendingPassword == owner.pendingPassword
        else { return nil }
        return try body(&catalog, latest)
      }
      if let value { return value }
    }
  }
}
