import BorealisSystem

/// Decides where instances and volumes are placed, and which clusters pause or start for a repair, without any I/O.
///
/// Wrongly treating a running machine as lost costs availability but no data, because the volume epoch fences a
/// replaced writer.
struct PlacementPlan {
  struct Event: Equatable {
    /// The resource ID of the cluster, or nil for an event of the service.
    let cluster: String?
    let category: String
    let message: String
  }

  var catalog: Catalog
  let view: FleetView
  /// The time without a report after which a machine's copies of volumes are rebuilt on another machine of its zone.
  let replaceAfter: Duration
  /// The text from which the names of new hosts are made, which differs for each plan.
  let nonce: String
  var events: [Event] = []
  var hostCount = 0
  var comparison: MachineComparison = MachineComparison([])

  /// Applies all decisions that are due to `catalog`, and describes them in `events`.
  mutating func decide() {
    registerMachines()
    comparison = MachineComparison(view.reports(ofMachinesIn: catalog))
    assignEtcdMembers()
    let used = Set(view.machines.keys.flatMap { view.report(of: $0)?.used ?? [] })
    let departing = catalog.machines.filter(isDeparting).map(\.name)
    let isSettled = departing.isEmpty && catalog.machines.allSatisfy { $0.state != .draining }
    for index in catalog.clusters.indices {
      // Skip a stopped cluster unless a client wants it, or instances or copies must leave any machine of the service.
      // This saves time in a large service, where most clusters are stopped.
      let isStopped = catalog.clusters[index].placement?.activity == .stopped
      if isStopped, isSettled, !used.contains(catalog.clusters[index].network) { continue }
      let cluster = catalog.clusters[index]
      guard var placement = cluster.placement else { continue }
      pauseOrResume(cluster, &placement, isUsed: used.contains(cluster.network))
      placeCopies(of: cluster, &placement, departing: departing)
      scaleReaders(of: cluster, &placement)
      placeHosts(of: cluster, &placement)
      noteRegion(&placement)
      if placement != cluster.placement { catalog.clusters[index].placement = placement }
    }
    catalog.followPrimaries()
    beginMaintenance()
    finishRemovals()
  }

  mutating func post(_ message: String, _ category: String, of cluster: ClusterRecord? = nil) {
    events.append(Event(cluster: cluster?.id, category: category, message: message))
  }

  // MARK: Machines

  /// Returns whether a machine's copies of volumes and its etcd member must move to another machine now.
  ///
  /// On a machine that is being removed, the instances move first, so that moving the copies and the etcd member does
  /// not delay the failovers of those instances.
  private func isDeparting(_ machine: MachineRecord) -> Bool {
    machine.state == .removing && view.report(of: machine.name)?.hosts.contains(where: \.isRunning) != true
      || machine.state != .removed && view.machines[machine.name]?.silence ?? .zero >= replaceAfter
  }

  private mutating func registerMachines() {
    for report in view.machines.keys.sorted().compactMap(view.report(of:)) {
      let (own, known) = (report.machine, catalog.machine(report.machine.name))
      // A machine that has been removed joins as a new machine if it reports a different disk.
      guard let known, known.state != .removed || known.disk == report.disk else {
        catalog.machines.removeAll { $0.name == own.name }
        catalog.machines.append(
          MachineRecord(
            name: own.name, address: own.address, zone: own.zone, disk: report.disk, memory: report.memory,
            collation: report.collation))
        post("Machine \(own.name) has joined zone \(own.zone)", "notification")
        continue
      }
      catalog.update(machine: own.name) { machine in
        machine.disk = report.disk
        machine.memory = report.memory
        machine.collation = report.collation
        machine.garbage.removeAll(where: report.collected.contains)
      }
      guard known.disk != report.disk else { continue }
      post("Machine \(own.name) has a new disk, on which its copies are rebuilt", "recovery")
      for index in catalog.clusters.indices where catalog.clusters[index].placement?.machines.contains(own.name) == true
      {
        catalog.clusters[index].placement?.isDegraded = true
        catalog.clusters[index].placement?.notBefore = nil
      }
    }
  }

  /// Assigns one etcd member to a machine of each zone.
  ///
  /// A member moves to another machine only while the members of the other two zones run, so that etcd keeps its
  /// majority.
  private mutating func assignEtcdMembers() {
    for zone in ["a", "b", "c"] {
      let machines = catalog.machines.filter { $0.zone == zone }
      let candidates = machines.filter(view.accepts)
      guard let holder = machines.first(where: \.hasEtcd) else {
        let running = candidates.first { view.report(of: $0.name)?.runsEtcd == true }
        let first = running ?? candidates.first { view.report(of: $0.name)?.machine.isFounder == true }
        if let first { catalog.update(machine: first.name) { $0.hasEtcd = true } }
        continue
      }
      let others = catalog.machines.filter {
        $0.hasEtcd && $0.zone != zone && view.report(of: $0.name)?.runsEtcd == true
      }
      guard isDeparting(holder), others.count == 2, let successor = candidates.first else { continue }
      catalog.update(machine: holder.name) { $0.hasEtcd = false }
      catalog.update(machine: successor.name) { $0.hasEtcd = true }
      post("The etcd member of zone \(zone) moves to machine \(successor.name)", "maintenance")
    }
  }

  private mutating func finishRemovals() {
    for machine in catalog.machines where machine.state == .removing && !machine.hasEtcd {
      let isUsed = catalog.clusters.contains { cluster in
        guard let placement = cluster.placement else { return false }
        return (placement.machines + placement.leaving + placement.hosts.map(\.machine)).contains(machine.name)
      }
      guard !isUsed, machine.garbage.isEmpty || view.isLost(machine.name) else { continue }
      catalog.update(machine: machine.name) { machine in
        machine.state = .removed
        machine.garbage = []
      }
      post("Machine \(machine.name) has been removed", "maintenance")
    }
  }

  // MARK: Pauses

  private mutating func pauseOrResume(_ cluster: ClusterRecord, _ placement: inout ClusterPlacement, isUsed: Bool) {
    let canPause = catalog.canPause(cluster) && !cluster.isStopped && cluster.deletion == nil
    if placement.isPaused {
      guard isUsed || !canPause else { return }
      placement.isPaused = false
      // The paused cluster may have been started for a repair or a scrub. End that maintenance, because such a scrub
      // runs at full speed and would slow the clients down.
      placement.maintenance = nil
      guard canPause, !placement.isLost else { return }
      if placement.activity == .stopped { placement.begin() }
      return post("The cluster is resumed", "serverless", of: cluster)
    }
    let delay = Duration.seconds(cluster.serverless?.secondsUntilPause ?? 300)
    guard canPause, placement.activity == .running, !isUsed, view.idleTimes[cluster.network] ?? .zero >= delay else {
      return
    }
    placement.isPaused = true
    post("The cluster is paused", "serverless", of: cluster)
  }
}

extension ClusterPlacement {
  /// Marks the cluster as running, which makes the machines start its storage nodes and hosts.
  mutating func begin() {
    activity = .running
    end = nil
  }
}
