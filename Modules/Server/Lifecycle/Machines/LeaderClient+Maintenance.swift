import Borealis
import BorealisClusterDirectory
import BorealisService

extension LeaderClient {
  /// Returns the service's machines for `borealis maintenance` and `borealis upgrade`.
  package func machineGroup() throws -> MachineGroup {
    let store: any ClusterStore = try platform.openEtcd(reports.etcdEndpoints, bundle: reports.bundle)
    let lock = MaintenanceLock(store, key: "/borealis-service/\(reports.identity.service)/maintenance")
    return MachineGroup(lock: lock, units: ["borealis-serve"]) { [self] wanted throws(ControlError) in
      let name: String = wanted ?? reports.identity.own.name
      do {
        let first: MachineGroup.Condition = try status().condition(of: name)
        guard first.obstacles.isEmpty else { return first }
        // The leader notices a lost machine or copy only after five seconds.
        platform.sleep(milliseconds: 6000)
        return try status().condition(of: name)
      } catch { throw ControlError("\(error)") }
    }
  }
}

extension ServiceStatus {
  /// Decides whether the service can spare the machine with a name or an address.
  func condition(of name: String) throws(ControlError) -> MachineGroup.Condition {
    guard let own = machines.first(where: { [$0.record.name, $0.record.address].contains(name) }) else {
      throw ControlError("the service has no machine '\(name)'; `borealis machine list` shows their names")
    }
    let others: [MachineStatus] = machines.filter { $0 != own }
    var reasons: [String] = others.flatMap(\.problems) + (changes ?? []).prefix(10)
    // A machine that is already down takes no further copy away.
    if own.responds { reasons += degraded.prefix(10).map { "cluster \($0) lacks a copy of its volume" } }
    if Set(machines.filter(\.record.hasEtcd).map(\.record.zone)).count < 3 {
      reasons.append("not every zone has an etcd member")
    }
    let isLast: Bool = !others.contains { $0.record.state == .active }
    var found: MachineGroup.Condition = MachineGroup.Condition(
      machine: own.record.name, obstacles: reasons + (isLast ? ["all other machines are drained"] : []),
      shortfalls: reasons + own.problems)
    found.obsolete = obsoleteProcesses
    return found
  }
}
