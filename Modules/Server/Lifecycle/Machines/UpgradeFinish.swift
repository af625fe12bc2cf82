import Borealis
import BorealisClusterDirectory
import BorealisService

// `borealis upgrade finish` for a service. The leader stores the new format level in the catalog, and each agent raises
// the volumes that it has open to that level. A stopped or paused cluster therefore gets it at its next start.
extension ServiceStatus {
  /// Returns why some machine may be unable to open a volume at the format level of `release`.
  ///
  /// A machine that does not respond may return with any release, unless it has been removed.
  func obstaclesToFinishing(_ release: String) -> [String] {
    machines.filter { $0.release != release }.map { machine in
      let name: String = machine.record.name
      return machine.release.map { "machine \(name) runs release \($0) instead of \(release)" }
        ?? "machine \(name) does not respond, and may return with an older release"
    }
  }
}

extension ControlError {
  fileprivate init(cannotFinish obstacles: [String]) {
    self.init(
      "the upgrade cannot be finished, so nothing was changed: \(obstacles.prefix(10).joined(separator: "; ")). Start "
        + "every machine and run `borealis upgrade DIRECTORY` there, or remove it with `borealis machine remove`")
  }
}

extension FleetDriver {
  /// Stores this release's format level, and returns the identifiers of the running clusters that lack it.
  func finishUpgrade() throws -> [String] {
    let level: Int = FormatLevel.supported
    if supervisor.store.current.formatLevel ?? FormatLevel.first < level {
      try supervisor.change { catalog in
        let obstacles: [String] =
          status(of: catalog, countsClusters: false).obstaclesToFinishing(ProcessStatus.currentRelease)
          + olderHosts(than: level, in: catalog)
        guard obstacles.isEmpty else { throw ControlError(cannotFinish: obstacles) }
        catalog.formatLevel = max(level, catalog.formatLevel ?? level)
      }
      supervisor.post("The upgrade is finished, and all clusters get format level \(level)", "maintenance")
    }
    return running(in: supervisor.store.current).filter { $0.status?.formatLevel ?? FormatLevel.first < level }
      .map(\.identifier)
  }
  /// Finds the hosts that have outlived their agent, and so still run the program with which they were started.
  private func olderHosts(than level: Int, in catalog: Catalog) -> [String] {
    running(in: catalog).compactMap { cluster in
      cluster.status?.processes?.first { $0.kind == "host" && $0.highestFormatLevel < level }.map {
        "an instance of cluster \(cluster.identifier) runs release \($0.release) until its machine is restarted"
      }
    }
  }
  private func running(in catalog: Catalog) -> [(identifier: String, status: ClusterStatus?)] {
    catalog.clusters.filter { $0.placement?.activity == .running }.map {
      ($0.identifier, supervisor.observation(of: $0.id)?.status)
    }
  }
}

extension LeaderClient {
  /// Raises the format level of all clusters, waits up to a minute for the running ones, and returns a summary.
  package func finishUpgrade() throws -> String {
    // The leader checks the releases again, but one of an earlier release would not understand the request.
    var obstacles: [String] = try status().obstaclesToFinishing(ProcessStatus.currentRelease)
    if let holder = try machineGroup().lock.holder(), holder.until == nil { obstacles.append(holder.description) }
    guard obstacles.isEmpty else { throw ControlError(cannotFinish: obstacles) }
    let (level, deadline): (Int, ContinuousClock.Instant) = (FormatLevel.supported, platform.now + .seconds(60))
    try request(.finishUpgrade, poll: .finishUpgrade) { pending in
      guard platform.now >= deadline else { return }
      throw ControlError(
        "the service has stored format level \(level), but these clusters have not confirmed it yet: "
          + "\(pending.prefix(10).joined(separator: ", ")). `borealis check` shows their problems")
    }
    return "The running clusters have format level \(level), and the others get it at their next start. "
      + "Releases that do not support this level can no longer open them."
  }
}
