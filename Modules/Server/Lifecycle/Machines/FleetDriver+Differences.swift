// Reports what the machines do not share, and the instances that cannot start. Unlike `MachineStatus.problems`, none
// of this blocks maintenance or an upgrade, which are often the remedy.
extension FleetDriver {
  func differences(in catalog: Catalog, _ view: FleetView) -> [MachineComparison.Difference] {
    guard platform.plantedBug != .hideDifferences else { return [] }
    let reports: [MachineReport] = view.reports(ofMachinesIn: catalog)
    return MachineComparison(reports).differences(marks: catalog.destinationMarks ?? [:], now: view.now)
      + catalog.clusters.flatMap { failedStarts(of: $0, view) }
  }
  private func failedStarts(of cluster: ClusterRecord, _ view: FleetView) -> [MachineComparison.Difference] {
    guard let placement = cluster.placement, placement.activity == .running else { return [] }
    let current: [ClusterPlacement.FailedStart] = placement.hosts.compactMap { host in
      view.report(of: host)?.serverFailure.map { .init(of: host, reason: $0, time: view.now) }
    }
    return (current + (placement.failedStarts ?? [])).map { failed in
      let name: String = cluster.instances.first { $0.id == failed.instance }?.identifier ?? failed.instance
      let reason: String = supervisor.log.hosts.describing(failed.reason, of: cluster)
      return MachineComparison.Difference(
        machine: failed.machine, topic: "start of \(failed.instance)",
        message: "Machine \(failed.machine) cannot start instance \(name): \(reason)", isComparison: false)
    }
  }

  /// Posts an event for each difference that is not in `known`, and updates that set.
  func postDifferences(besides known: inout Set<[String]>) {
    let catalog: Catalog = supervisor.store.current
    let found: [MachineComparison.Difference] = differences(in: catalog, machineView(of: catalog))
    for difference in found where known.insert([difference.machine, difference.topic]).inserted && !fleet.hasEnded {
      supervisor.post(difference.message, "failure")
    }
    known = Set(found.map { [$0.machine, $0.topic] })
  }
}

extension FleetView {
  /// Returns the reports of the machines that respond, except those that have been removed.
  func reports(ofMachinesIn catalog: Catalog) -> [MachineReport] {
    machines.keys.sorted().filter { catalog.machine($0)?.state != .removed }.compactMap(report(of:))
  }
}
