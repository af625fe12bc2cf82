import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// The machines of a multi-host cluster or of a service, which take turns to go down; all calls block.
package struct MachineGroup {
  /// What taking one machine down would mean now.
  package struct Condition {
    package let machine: String
    /// Why the clusters would not keep working without the machine.
    package let obstacles: [String]
    /// Why the group could not yet spare every one of its machines.
    let shortfalls: [String]
    /// The other machines that are unreachable, even if a further outage would be tolerated.
    var outages: [String] = []
    /// Whether the machine runs the writer or the last reader of a multi-host cluster, and the status of that cluster.
    package var (runsWriter, runsLastReader): (Bool, Bool) = (false, false)
    var status: ClusterStatus?
    /// The processes that a rolling upgrade cannot start from.
    package var obsolete: [ObsoleteProcess] = []

    package init(machine: String, obstacles: [String], shortfalls: [String]) {
      (self.machine, self.obstacles, self.shortfalls) = (machine, obstacles, shortfalls)
    }
  }
  package let lock: MaintenanceLock
  /// Observes the machine with a name or an address, or this one for nil.
  package let observe: (String?) throws(ControlError) -> Condition
  /// The names of the systemd templates that run Borealis on a machine.
  let units: [String]

  package init(lock: MaintenanceLock, units: [String], observe: @escaping (String?) throws(ControlError) -> Condition) {
    (self.lock, self.units, self.observe) = (lock, units, observe)
  }
  /// Returns nil if the directory does not belong to a host of a multi-host cluster.
  package init?(_ file: ClusterFile, in directory: String) throws(ControlError) {
    guard let lock = try MaintenanceLock(file, in: directory) else { return nil }
    self.init(lock: lock, units: ["borealis-host", "borealis-node", "borealis-control"]) { name throws(ControlError) in
      let check: MaintenanceCheck = try MaintenanceCheck(observing: directory)
      let machine: FleetStatus.Machine = try check.machine(name)
      var shortfalls: [String] = check.outages(besides: nil) + check.startingInstances
      for other in check.status.fleet?.machines ?? [] where shortfalls.isEmpty {
        shortfalls = check.obstacles(toStopping: other)
      }
      var found = Condition(
        machine: machine.name, obstacles: check.obstacles(toStopping: machine), shortfalls: shortfalls)
      (found.outages, found.status) = (check.outages(besides: machine), check.status)
      (found.runsWriter, found.runsLastReader) = (check.runsWriter(machine), check.runsLastReader(machine))
      found.obsolete = check.status.obsoleteProcesses
      return found
    }
  }
}
