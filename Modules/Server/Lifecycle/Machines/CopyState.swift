import Borealis

/// What the leader knows about the copies of a cluster's volume.
enum CopyState {
  case complete
  case lacking
  /// No copy is known to be missing, but the cluster or one of its machines has not confirmed them recently.
  case unconfirmed

  /// The age up to which the status of a running cluster confirms its copies.
  private static let ageMax: Duration = .seconds(30)

  /// Judges a volume; `seen` is the count of its running cluster, if there is one, with its age.
  ///
  /// The copies of a stopped cluster were counted when it stopped, and stay complete while its machines keep their
  /// disks.
  init(of placement: ClusterPlacement, seen: (areComplete: Bool, age: Duration)?, _ view: FleetView) {
    let isRunning: Bool = placement.activity == .running
    var isConfirmed: Bool = !isRunning || seen.map { $0.age <= Self.ageMax } == true
    var isLacking: Bool = placement.isDegraded || placement.isLost || isRunning && seen?.areComplete == false
    for name in placement.machines {
      if view.machines[name]?.silence ?? FleetView.hostTimeout >= FleetView.hostTimeout { isLacking = true }
      let report: MachineReport? = view.report(of: name)
      if report?.canWrite != true { isConfirmed = false }
      guard isRunning else { continue }
      switch report?.volumes[placement.volume] {
      case .missing, .failed: isLacking = true
      case nil: isConfirmed = false
      // A count from before a machine's return says nothing about its copies.
      case .open, .complete: if seen?.age ?? .zero > view.machines[name]?.uptime ?? .zero { isConfirmed = false }
      }
    }
    self = isLacking ? .lacking : isConfirmed ? .complete : .unconfirmed
  }
}

extension FleetView {
  /// Returns whether a machine is the reason why a volume lacks copies, or would be if it had a volume.
  ///
  /// A volume that no machine can open, as after the withdrawal of its key, is not the fault of one machine.
  func lacksCopies(on machine: String, of placements: [ClusterPlacement]) -> Bool {
    guard let own = report(of: machine), own.canWrite else { return true }
    return placements.contains { placement in
      guard placement.machines.contains(machine) else { return false }
      // In a move, the former machine keeps its copies until the new one has them.
      if placement.rebuilding.contains(machine) { return placement.leaving.isEmpty }
      switch own.volumes[placement.volume] {
      case .missing, .failed: return placement.machines.contains { report(of: $0)?.volumes[placement.volume] == .open }
      case .open, .complete, nil: return false
      }
    }
  }
}

extension FleetDriver {
  /// Returns the clusters whose copies have a state.
  func clusters(withCopies state: CopyState, in catalog: Catalog) -> [ClusterRecord] {
    let view: FleetView = machineView(of: catalog)
    return catalog.clusters.filter { cluster in
      guard let placement = cluster.placement else { return false }
      let seen: ClusterObservation? = placement.activity == .running ? supervisor.observation(of: cluster.id) : nil
      guard let seen, let status = seen.status, status.redundancy != nil else {
        return CopyState(of: placement, seen: nil, view) == state
      }
      return CopyState(of: placement, seen: (FleetView.Copies(status).areComplete, platform.now - seen.time), view)
        == state
    }
  }
  /// Returns the clusters that lack a copy of their volume.
  func degradedClusters(in catalog: Catalog) -> [ClusterRecord] { clusters(withCopies: .lacking, in: catalog) }
}
