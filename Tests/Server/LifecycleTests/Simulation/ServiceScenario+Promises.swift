#if Router && Etcd
  import Borealis
  import BorealisSystem

  @testable import BorealisLifecycle

  extension ServiceScenario {
    /// What `borealis check` reports about the machines, or nil without a leader.
    var machineFindings: [HealthCheck.Finding]? {
      guard let supervisor = users.leader?.supervisor else { return nil }
      var limits = HealthCheck()
      limits.minFreeSpace = .bytes(0)
      let check = ServiceCheck(supervisor, limits: limits)
      return check.status?.machines.flatMap(check.findings(of:))
    }

    /// Checks that, if `borealis check` is OK, every cluster is restorable and survives the loss of any one machine.
    ///
    /// The caller must allow the service 30 seconds to notice a fault. The simulated hosts have no health checks, so
    /// a cluster counts as OK if it is available and has all its copies.
    func checkPromises() {
      guard let supervisor = users.leader?.supervisor, machineFindings == [], status?.degraded == [] else { return }
      let catalog: Catalog = supervisor.store.current
      guard catalog.clusters.allSatisfy({ supervisor.state(of: $0, in: catalog).status == .available }) else { return }
      let machines = world.machines.filter { catalog.machine($0.name).map { $0.state != .removed } == true }
      if let broken = catalog.clusters.lazy.compactMap({ self.brokenPromise(to: $0, machines) }).first {
        world.fail("wrong OK: \(broken)")
      }
    }
    private func brokenPromise(to cluster: ClusterRecord, _ machines: [SimulatedMachine]) -> String? {
      guard let placement = cluster.placement, cluster.phase == .created else { return nil }
      if let writer = writer(of: cluster.id), !writer.machine.equipment.hasShare {
        return "the commits of \(cluster.id) do not reach its backup"
      }
      let copies = machines.filter { $0.storesData && Files.exists("\($0.directory)/volumes/\(placement.volume)") }
      if copies.count < 3 { return "\(cluster.id) has \(copies.count) copies" }
      // After a loss, any other machine can get the writer or the leader.
      for machine in machines {
        let (own, other) = (machine.equipment, machines[0].equipment)
        if !own.hasShare { return "\(cluster.id) would have no backup on \(machine.name)" }
        if !own.hasEngine || !own.hasRightKey { return "\(cluster.id) could not start on \(machine.name)" }
        if abs(own.clockOffset - other.clockOffset) > 5000 { return "a time means another commit on \(machine.name)" }
        if machine.options.replaceAfter != machines[0].options.replaceAfter {
          return "\(machine.name) would lead differently"
        }
      }
      return nil
    }
  }
#endif
