import Borealis
import BorealisClusterDirectory

// Keeps instances off the machines that cannot run them or back them up, as long as another machine can.
extension PlacementPlan {
  /// The time after which an instance that has failed to start everywhere is tried on the same machines again.
  private static let retryDelay: UInt64 = Duration.seconds(300).nanoseconds

  /// Returns the most suitable of the possible machines for a new host of an instance.
  ///
  /// A criterion that no machine meets is skipped, so that the instance runs as well as it can, or reports why not.
  func suitable(
    among possible: [MachineRecord], for cluster: ClusterRecord, instance: String, _ placement: ClusterPlacement
  ) -> [MachineRecord] {
    let needsWriter: Bool = !placement.hosts.contains {
      $0.instance != instance && view.report(of: $0)?.ports?.holdsVolume == true
    }
    let criteria: [(String) -> Bool] = [
      { !placement.hasFailedToStart(instance, on: $0) },
      { canStart(cluster, on: $0) },
      { !isOutdated($0, for: cluster, placement) },
      { !needsWriter || !isHeldBack($0, for: cluster, placement) },
      { access(of: $0, toBackupOf: cluster).isUsable },
      { view.report(of: $0)?.hasWrongClock != true },
      { !view.isSlow($0) },
    ]
    return criteria.reduce(possible) { machines, isMet in
      let remaining: [MachineRecord] = machines.filter { isMet($0.name) }
      return remaining.isEmpty ? machines : remaining
    }
  }
  private func canStart(_ cluster: ClusterRecord, on machine: String) -> Bool {
    guard platform.plantedBug != .ignoreAbilities else { return true }
    let key: String? = cluster.keyName.flatMap { catalog.keys?[$0] }
    return view.report(of: machine)?.hasEngine(of: cluster) != false
      && key.map { comparison.lacksKey($0, on: machine) } != true
  }
  private func access(of machine: String, toBackupOf cluster: ClusterRecord) -> DestinationAccess {
    view.report(of: machine)?.access(toBackupAt: cluster.backupLocation) ?? .recent
  }

  /// Returns whether a writer should move, because its backup has stalled and would continue on another machine.
  ///
  /// A reader stays on a machine without the backup destination, so that a failover to it remains possible. A slow
  /// machine does not count, because the move would delay all clients for as long as that machine is slow.
  func shouldMoveForBackup(_ writer: ClusterPlacement.Host, of cluster: ClusterRecord, to candidates: [MachineRecord])
    -> Bool
  {
    cluster.commands.isEmpty && access(of: writer.machine, toBackupOf: cluster) == .lost
      && candidates.map(\.name).contains {
        canStart(cluster, on: $0) && !view.isSlow($0) && access(of: $0, toBackupOf: cluster) == .steady
      }
  }

  /// Removes the hosts that keep failing to start their instances, if a machine remains that has not been tried.
  mutating func removeFailingHosts(
    of cluster: ClusterRecord, _ placement: inout ClusterPlacement, wanted: [String], possible: [MachineRecord]
  ) {
    var failed: [ClusterPlacement.FailedStart] = (placement.failedStarts ?? []).filter { one in
      wanted.contains(one.instance) && max(view.now, one.time) - min(view.now, one.time) < Self.retryDelay
        && !placement.hosts.contains { $0.instance == one.instance && view.report(of: $0)?.ports?.hasInstance == true }
    }
    defer { placement.failedStarts = failed.isEmpty ? nil : failed }
    // An operation such as an upgrade restarts the servers itself.
    guard cluster.commands.isEmpty, placement.rollback == nil, platform.plantedBug != .keepFailingHost else { return }
    for host in placement.hosts {
      guard let report = view.report(of: host), let reason = report.serverFailure ?? report.failure,
        report.ports?.hasInstance != true, report.ports?.holdsVolume != true
      else { continue }
      let tried: [String] = failed.filter { $0.instance == host.instance }.map(\.machine) + [host.machine]
      guard possible.contains(where: { !tried.contains($0.name) && canStart(cluster, on: $0.name) }) else { continue }
      failed.append(.init(of: host, reason: reason, time: view.now))
      placement.hosts.removeAll { $0 == host }
      let message: String = "Instance \(host.instance) cannot start on machine \(host.machine), so another one is tried"
      post("\(message): \(reason)", "failure", of: cluster)
    }
  }
}

extension ClusterPlacement {
  /// A machine on which an instance could not be started.
  struct FailedStart: Codable, Equatable, Sendable {
    let instance: String
    let machine: String
    let reason: String
    let time: UInt64

    init(of host: Host, reason: String, time: UInt64) {
      (instance, machine, self.reason, self.time) = (host.instance, host.machine, reason, time)
    }
  }

  fileprivate func hasFailedToStart(_ instance: String, on machine: String) -> Bool {
    failedStarts?.contains { $0.instance == instance && $0.machine == machine } == true
  }
}
