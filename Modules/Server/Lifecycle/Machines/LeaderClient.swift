import BorealisMachines
import BorealisClusterDirectory
import BorealisSystem

/// A command's connection to the leader of a service, through any machine that responds; all calls block.
package final class LeaderClient: Sendable {
  private let reports: MachineReports

  /// Connects, or returns nil if the directory is not that of a machine of a service.
  package init?(directory: String) throws {
    guard let disk = try MachineDisk.load(from: directory) else { return nil }
    reports = try MachineReports(folder: disk.folder, isListening: false)
    guard waitUntil(seconds: 10, { [reports] in !reports.recent().isEmpty }) else {
      throw ControlError("no machine of the service responds; start `borealis serve` on them")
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

  private func ask(_ request: MachineRequest) throws -> MachineReply {
    let names = reports.recent().map(\.report.machine.name)
    let own = reports.identity.own.name
    return try reports.ask(names.contains(own) ? own : names.first ?? own, request)
  }
}
