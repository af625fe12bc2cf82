import Borealis
import BorealisClusterDirectory
import BorealisService

// `borealis upgrade finish` for a service. The service stores the new format level in the catalog, and raises each open
// volume to that level. A stopped or paused cluster therefore gets it at its next start.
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
  fileprivate init(cannotFinish obstacles: [String], onMachines: Bool = true) {
    let remedy: String =
      onMachines
      ? "Start every machine and run `borealis upgrade DIRECTORY` there, or remove it with `borealis machine remove`"
      : "Run `borealis down` for each of them, after which the service starts it with the installed release"
    self.init(
      "the upgrade cannot be finished, so nothing was changed: \(obstacles.prefix(10).joined(separator: "; ")). \(remedy)"
    )
  }
}

extension Supervisor {
  /// Stores this release's format level, and returns the identifiers of the running clusters that lack it.
  func finishUpgrade() throws -> [String] {
    let level: Int = FormatLevel.supported
    if store.current.activeFormatLevel < level {
      try change { catalog in
        let obstacles: [String] = obstaclesToFinishing(catalog)
        guard obstacles.isEmpty else { throw ControlError(cannotFinish: obstacles, onMachines: driver != nil) }
        catalog.raiseFormatLevel()
      }
      post("The upgrade is finished, and all clusters get format level \(level)", "maintenance")
    }
    return running(in: store.current).filter { $0.status?.formatLevel ?? FormatLevel.first < level }
      .map(\.cluster.identifier)
  }
  /// Whether only `borealis upgrade finish` is missing from an upgrade.
  func awaitsFinish(_ catalog: Catalog) -> Bool {
    catalog.activeFormatLevel < FormatLevel.supported && obstaclesToFinishing(catalog).isEmpty
  }
  /// Finds the machines of other releases, and the processes that still run the program with which they were started.
  private func obstaclesToFinishing(_ catalog: Catalog) -> [String] {
    let release: String = ProcessStatus.currentRelease
    guard let driver else {
      return running(in: catalog).compactMap { cluster, status in
        guard let other = status?.release, other != release else { return nil }
        return "cluster \(cluster.identifier) in \(layout.directory(of: cluster.id)) runs release \(other)"
      }
    }
    return driver.status(of: catalog, countsClusters: false).obstaclesToFinishing(release)
      + running(in: catalog).compactMap { cluster, status in
        status?.processes?.first { $0.kind == "host" && $0.highestFormatLevel < FormatLevel.supported }.map {
          "an instance of cluster \(cluster.identifier) runs release \($0.release) until its machine is restarted"
        }
      }
  }
  private func running(in catalog: Catalog) -> [(cluster: ClusterRecord, status: ClusterStatus?)] {
    catalog.clusters.map { (cluster: $0, status: observation(of: $0.id)?.status) }.filter { cluster, status in
      driver == nil ? status != nil : cluster.placement?.activity == .running
    }
  }
}

/// The client's side of `borealis upgrade finish` for a service; all calls block.
package enum UpgradeFinish {
  /// Raises the format level of all clusters, waits up to a minute for the running ones, and returns a summary.
  package static func run(in directory: String) throws -> String {
    let (level, deadline): (Int, ContinuousClock.Instant) = (FormatLevel.supported, platform.now + .seconds(60))
    func checkDeadline(_ pending: [String]) throws {
      guard platform.now >= deadline else { return }
      throw ControlError(
        "the service has stored format level \(level), but these clusters have not confirmed it yet: "
          + "\(pending.prefix(10).joined(separator: ", ")). `borealis check` shows their problems")
    }
    if let leader = try LeaderClient(directory: directory) {
      // The leader checks the releases again, but one of the previous release would store only its own level.
      var obstacles: [String] = try leader.status().obstaclesToFinishing(ProcessStatus.currentRelease)
      if let holder = try leader.machineGroup().lock.holder(), holder.until == nil {
        obstacles.append(holder.description)
      }
      guard obstacles.isEmpty else { throw ControlError(cannotFinish: obstacles) }
      try leader.request(.finishUpgrade, poll: .finishUpgrade, onWait: checkDeadline)
    } else {
      while case let pending = try askSingleMachine(in: directory), !pending.isEmpty {
        try checkDeadline(pending)
        platform.sleep(milliseconds: 500)
      }
    }
    return "The running clusters have format level \(level), and the others get it at their next start. "
      + "Releases that do not support this level can no longer open them."
  }

  /// The reply of a service on one machine.
  struct Reply: Codable {
    var pending: [String] = []
    var refusal: String?

    init(_ supervisor: Supervisor) {
      do { pending = try supervisor.finishUpgrade() } catch { refusal = "\(error)" }
    }
  }
  private static func askSingleMachine(in directory: String) throws -> [String] {
    // With the limits, a service of the previous release takes the request for a check, and changes nothing.
    let arguments: [String: String] = ["finish": "", "limits": StoredJSON.encode(HealthCheck())]
    let reply: Reply
    do { reply = try ServiceCheck.ask(in: directory, arguments) } catch is DecodingError {
      throw ControlError("the service in \(directory) still runs an earlier release; restart it, and try again")
    }
    if let refusal = reply.refusal { throw ControlError(refusal) }
    return reply.pending
  }
}
