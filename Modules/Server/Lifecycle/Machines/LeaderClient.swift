import Borealis
import BorealisMachines
import BorealisClusterDirectory
import BorealisSystem

/// A command's connection to the leader of a service, through any machine that responds; all calls block.
package final class LeaderClient: Sendable {
  let reports: MachineReports

  /// Connects, or returns nil if the directory is not that of a machine of a service.
  package init?(directory: String) throws {
    guard let disk = try MachineDisk.load(from: directory) else { return nil }
    reports = try MachineReports(folder: disk.folder, isListening: false)
    guard waitUntil(seconds: 10, { [reports] in !reports.recent().isEmpty }) else {
      throw LifecycleError(.unavailable, nil, "no machine of the service responds; start `borealis serve` on them")
    }
  }
  deinit { reports.link.close() }

  package func status() throws -> ServiceStatus {
    guard case .status(let status) = try ask(.status) else {
      throw ControlError("the leader has sent an unexpected reply")
    }
    return status
  }
  package func set(_ state: MachineRecord.State, of machine: String) throws {
    _ = try ask(.setState(machine: machine, state))
  }

  func check(_ limits: HealthCheck) throws -> ServiceCheck.Report {
    guard case .check(let report) = try ask(.check(limits)) else {
      throw ControlError("the leader has sent an unexpected reply")
    }
    return report
  }

  /// Replaces an etcd that has lost its majority with an empty one, which the leader and the hosts fill again.
  package func resetEtcd() throws {
    _ = waitUntil(seconds: 5) { reports.recent().count >= reports.recent().map(\.report.peers.count).max() ?? 0 }
    guard (try? LeaderLease(reports).read()) == nil else { throw ControlError("etcd works, so nothing was changed") }
    let machines: [MachineReport] = reports.recent().map(\.report)
    let preferred: [MachineReport] = machines.filter { $0.runsEtcd || $0.hasEtcdProblem == true } + machines
    let founders: [MachineIdentity.Member] = try ["a", "b", "c"].map { zone in
      if let report = preferred.first(where: { $0.machine.zone == zone && $0.canWrite }) { return report.machine }
      throw ControlError("no machine of zone \(zone) responds and can write; start one, and run the command again")
    }
    // All members stop first, because a running one would reject the new members.
    for step in [[], founders] {
      for report in machines { try reports.ask(report.machine.name, .resetEtcd(founders: step)) }
    }
  }

  func ask(_ request: MachineRequest) throws -> MachineReply {
    let names = reports.recent().map(\.report.machine.name)
    let own = reports.identity.own.name
    return try reports.ask(names.contains(own) ? own : names.first ?? own, request)
  }
}
