import Borealis

extension ClusterRecord {
  /// The name of the secret in which the API module keeps a managed master password.
  package var masterSecretName: String { "rds!cluster-\(id)" }
}

extension Catalog {
  /// Returns the resource IDs of the branches whose lifetime has ended at `now`.
  ///
  /// A branch stays for as long as it replicates to or from another cluster, which also prevents any other deletion.
  func expiredBranches(at now: UInt64) -> [String] {
    clusters.filter { cluster in
      if platform.plantedBug == .expireByTag, !cluster.isBranch, cluster.deletion == nil {
        return cluster.annotations.tags[BranchRecord.tag] != nil
      }
      guard let branch = cluster.branch, let expires = branch.expires, expires <= now else { return false }
      return branch.name == cluster.identifier && !cluster.hasDeletionProtection && cluster.deletion == nil
        && (try? checkIsAlone(cluster, toDo: "expire")) != nil
    }.map(\.id)
  }

  /// Begins the deletion of those branches, keeps their backups for a day after `wallClock`, and returns them.
  mutating func expireBranches(at now: UInt64, wallClock: UInt64) -> [ClusterRecord] {
    let expired: [String] = expiredBranches(at: now)
    for id in expired {
      update(cluster: id) { cluster in
        for index in cluster.instances.indices { cluster.instances[index].isDeleting = true }
        cluster.deletion = .init(backupExpires: max(now, wallClock) + Duration.days(1).nanoseconds)
      }
    }
    for index in globalClusters.indices { globalClusters[index].members.removeAll(where: expired.contains) }
    let records: [ClusterRecord] = expired.compactMap(cluster(id:))
    for record in records { documents["secret"]?["\(record.region):\(record.masterSecretName)"] = nil }
    return records
  }
}

extension Supervisor {
  /// Returns when a lifetime that begins now ends, which a leader whose clock is behind does not make earlier.
  func end(ofLifetime lifetime: Duration) -> UInt64 {
    let times: [UInt64] = (store.fleet?.reports.recent() ?? []).compactMap(\.wallClock).sorted()
    return max(platform.wallClock, times.isEmpty ? 0 : times[times.count / 2]) + lifetime.nanoseconds
  }
}

extension BackupMaintenance {
  /// Deletes the branches that have expired by the time that also protects the backups from wrong clocks.
  func expireBranches() {
    guard let now = platform.plantedBug == .expireByOwnClock ? platform.wallClock : supervisor.retentionTime,
      !supervisor.store.current.expiredBranches(at: now).isEmpty
    else { return }
    var expired: [ClusterRecord] = []
    // If the catalog cannot be changed, the next run tries again.
    guard (try? supervisor.change { expired = $0.expireBranches(at: now, wallClock: platform.wallClock) }) != nil else {
      return
    }
    for cluster in expired {
      supervisor.log.add(
        "The branch has expired, and is deleted. Its backup is kept for a day", "deletion", of: cluster, instance: nil)
    }
  }
}
