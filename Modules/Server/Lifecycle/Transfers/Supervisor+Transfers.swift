import Borealis
import BorealisClusterDirectory
import BorealisService

// Answers the requests of `borealis import` and `borealis snapshot copy`. All calls block.
extension Supervisor {
  func answer(transfer request: TransferRequest) -> TransferReply {
    do {
      switch request {
      case .begin(let order, let caller):
        let text: String = "borealis import \(order.identifier) in \(order.region) from \(order.source.backup.address)"
        let id: String = try audited(text, caller) { try LifecycleService(over: self).beginImport(order) }
        return TransferReply(progress: progress(ofImport: id))
      case .progress(let id): return TransferReply(progress: progress(ofImport: id))
      case .discard(let id):
        try change { $0.discardImport(of: id) }
        return TransferReply(progress: progress(ofImport: id))
      case .locate(let name, let region, let caller):
        return TransferReply(
          snapshot: try audited("borealis snapshot copy \(name)", caller) {
            try store.current.location(ofSnapshot: name, in: region)
          })
      }
    } catch { return TransferReply(refusal: "\(error)") }
  }

  private func audited<Value>(_ text: String, _ caller: String, _ body: () throws -> Value) throws -> Value {
    audit.add(AuditRecord("request", caller: caller, text))
    let result: Result<Value, any Error> = Result(catching: body)
    audit.add(AuditRecord((try? result.get()) == nil ? "failed" : "succeeded", caller: caller, text))
    return try result.get()
  }

  /// Returns the progress of an import, or nil once its cluster has been deleted and its holds have been released.
  func progress(ofImport id: String) -> ImportProgress? {
    let catalog: Catalog = store.current
    let hold: ImportHold? = catalog.importHolds?.first { $0.cluster == id }
    guard let record = catalog.cluster(id: id), let imported = record.imported, record.deletion == nil else {
      let isReleasing: Bool = hold.map { $0.failingSince == nil && catalog.mayRelease($0) } ?? false
      let isGone: Bool = catalog.cluster(id: id) == nil && !isReleasing
      return isGone ? nil : ImportProgress(cluster: id, stage: .failed, detail: "the cluster is being deleted")
    }
    let state: ClusterState = state(of: record, in: catalog)
    guard record.phase == .created else {
      guard state.status == .failed else { return ImportProgress(cluster: id, stage: .starting) }
      let last: LifecycleEvent? = log.events(since: record.created).last {
        ($0.source, $0.region, $0.category) == (record.identifier, record.region, "failure")
      }
      return ImportProgress(cluster: id, stage: .failed, detail: record.failure ?? last?.message ?? "it cannot start")
    }
    var progress = ImportProgress(cluster: id, stage: .copying, notes: imported.notes)
    let hasWriter: Bool = state.instances.contains { $0.isWriter && $0.status == .available }
    if state.status == .available && hasWriter && driver?.areOrdersInEffect != false || imported.isComplete {
      progress.endpoint = "\(store.hosts?.name(of: record.writerAddress) ?? record.writerAddress):\(record.port)"
    }
    let backup: BackupStatus? = backupStatus(of: id)
    if imported.isComplete {
      progress.stage = hold == nil || hold?.failingSince != nil ? .complete : .releasing
      progress.detail = "releasing the hold on the source"
      if hold?.failingSince != nil {
        progress.notes.append("The hold on the source has not been released; the service keeps trying for a week.")
      }
    } else if backup == nil {
      progress.detail = "waiting until the cluster runs; it is \(state.status.rawValue)"
    } else if let copied = backup?.copiedBytes {
      progress.detail = "copying the pages: \(copied * 10 / max(1, backup?.bytesToCopy ?? .max) * 10) %"
    } else {
      progress.detail = "copying the source into the cluster's backup" + (backup?.trouble.map { ": \($0)" } ?? "")
    }
    return progress
  }
}

extension Catalog {
  /// Deletes an imported cluster with its parameter group, unless it has been available, and so may have commits.
  mutating func discardImport(of id: String) {
    guard let record = cluster(id: id), record.imported != nil, record.phase != .created else { return }
    update(cluster: id) { cluster in
      for index in cluster.instances.indices { cluster.instances[index].isDeleting = true }
      (cluster.deletion, cluster.parameterGroup) = (.init(backupExpires: 0), nil)
    }
    if !clusters.contains(where: { $0.parameterGroup == id }) { parameterGroups.removeAll { $0.name == id } }
  }

  fileprivate func location(ofSnapshot name: String, in region: String?) throws -> SnapshotLocation {
    let found: [SnapshotRecord] = snapshots.filter {
      $0.identifier == name.lowercased() && $0.region == region ?? $0.region
    }
    guard let first = found.first, found.count == 1 else {
      throw ControlError(
        found.isEmpty
          ? "the service has no snapshot \(name.prefix(255)); `aws rds describe-db-cluster-snapshots` lists them"
          : "several Regions have a snapshot \(name); specify one with --region")
    }
    let snapshot: SnapshotRecord = try available(first)
    guard let history = snapshot.history else {
      throw ControlError("snapshot \(name) has no data, because its cluster had no database yet; use another one")
    }
    let own: String? = snapshot.source.keyName.flatMap { keys?[$0] }
    guard own != nil || snapshot.source.keyName == nil else {
      throw ControlError("the service no longer has the key of snapshot \(name); start it with --key NAME=KEY")
    }
    return SnapshotLocation(
      location: snapshot.backup.location, history: history, name: snapshot.id,
      keys: own.map { key in allKeys.filter { $0 != key } + [key] } ?? [])
  }
}

extension ServiceStatus {
  /// Throws if a machine may run another release, which would neither understand a transfer nor continue an import.
  func checkAllRunThisRelease() throws(ControlError) {
    guard let obstacle = obstaclesToFinishing(ProcessStatus.currentRelease).first else { return }
    throw ControlError("\(obstacle); start and upgrade all machines first, or remove those that are lost")
  }
}
