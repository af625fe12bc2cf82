import Borealis
import BorealisClusterDirectory
import Foundation

/// Decides whether a machine may be taken down, from two observations of the cluster that are a second apart.
package struct MaintenanceCheck {
  private let earlier: ClusterStatus
  package let status: ClusterStatus
  package let global: GlobalStatus?

  /// Observes the cluster in a directory; blocks for at least one second.
  package init(observing directory: String) throws(ControlError) {
    func observe() throws(ControlError) -> HealthCheck.Observation {
      switch HealthProbe(directory: directory, timeout: .seconds(10), awaitsTransitions: false).observe() {
      case .observed(let seen): return seen
      case .failed(let finding): throw ControlError(finding.message)
      }
    }
    earlier = try observe().status
    Thread.sleep(forTimeInterval: 1)
    let seen = try observe()
    status = seen.status
    global = seen.global
  }

  // MARK: Machines

  /// Returns the machine with this name or address, or for nil the machine that runs the observed directory.
  package func machine(_ name: String?) throws(ControlError) -> FleetStatus.Machine {
    let machines = status.fleet?.machines ?? []
    if let found = name.map({ status.fleet?.machine($0) }) ?? machines.first(where: \.isLocal) { return found }
    throw ControlError(
      (name.map { "the cluster has no machine '\($0)'" } ?? "this machine is not among those of the cluster")
        + "; pass one of these to --machine: \(machines.map(\.name).joined(separator: ", "))")
  }
  /// The reasons why the cluster would not keep working without `machine`.
  package func obstacles(toStopping machine: FleetStatus.Machine) -> [String] {
    // It can be unknown on which machine a failover controller runs. Such an uncertain loss is ignored, because neither
    // commits nor planned failovers need a controller.
    let reasons = machine.loss.reasons.filter { $0.isCertain || $0.component != "controller" }.map(\.message)
    guard reasons.isEmpty else { return reasons }
    let isSecondary = global.map { $0.primary != $0.region } ?? false
    let hasWriter = status.instances.contains { $0.isWriter && $0.acceptsClients }
    guard isSecondary || hasWriter, status.epoch == earlier.epoch else { return ["a failover is in progress"] }
    // Under load every node lags a little. A node counts as caught up if it has all records that were durable at the
    // first observation.
    let progress = status.vdl - min(status.vdl, earlier.vdl)
    return status.nodes.filter {
      $0.isRunning && $0.segments > 0 && $0.lagRecords > progress && !machine.storageNodes.contains($0.identifier)
    }.map { "storage node \($0.identifier) in zone \($0.zone) is still catching up" }
  }
  /// Describes the other machines and hosts that are unreachable, even if the cluster would tolerate another outage.
  func outages(besides machine: FleetStatus.Machine?) -> [String] {
    guard let fleet = status.fleet else { return [] }
    let machines = fleet.machines.filter { !$0.isReachable && $0.address != machine?.address }
    let hosts = fleet.hosts.filter { !$0.isReachable && $0.machine != machine?.address }
    return machines.map { "machine \($0.name) is unreachable" } + hosts.map { "host \($0.name) is unreachable" }
  }
  /// Whether the writer runs on `machine`.
  package func runsWriter(_ machine: FleetStatus.Machine) -> Bool {
    status.fleet?.hosts.contains { $0.isWriter && $0.machine == machine.address } ?? false
  }
  /// Whether the cluster has available readers, and all of them run on `machine`.
  package func runsLastReader(_ machine: FleetStatus.Machine) -> Bool {
    let hosts = (status.fleet?.hosts ?? []).filter { $0.machine == machine.address }.map(\.name)
    let readers = status.instances.filter { $0.isReader && $0.isAvailable }
    return !readers.isEmpty && readers.allSatisfy { $0.host.map(hosts.contains) ?? false }
  }
  /// The instances that do not accept connections yet.
  var startingInstances: [String] {
    status.instances.filter { !$0.servesClients }.map {
      "instance \($0.identifier) does not accept connections yet"
    }
  }

  // MARK: Regions that run in one process

  /// The reasons why the global database would not keep committing while one Region is down.
  ///
  /// - Parameter region: The Region that would be down. If it is the primary, the check assumes a switchover first.
  package func obstacles(toStoppingRegion region: String) -> [String] {
    guard let global, let primary = global.regions.first(where: { $0.name == global.primary }) else {
      return ["the Region has not joined the global database yet"]
    }
    guard primary.state == .writing else { return ["the primary Region \(primary.name) has no reachable writer"] }
    let others = global.regions.count { $0.state == .following && $0.name != region }
    if region == primary.name, others == 0 { return ["no secondary Region is following, so none can take over"] }
    // With an RPO, commits need a secondary that is following. Stopping the primary needs two such secondaries, because
    // one of them becomes the new primary.
    guard global.recoveryPointMilliseconds != nil, others < (region == primary.name ? 2 : 1) else { return [] }
    return [
      "commits would wait for this Region to meet the recovery point objective; suspend the objective with "
        + "`borealis global recovery-point DIRECTORY none`"
    ]
  }
}
