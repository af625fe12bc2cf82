import Borealis
import BorealisService
import BorealisSystem

// Decides which machines store each volume, and schedules maintenance. Repairs and scrubs need a running cluster, so
// *maintenance* starts a stopped or paused cluster, and keeps it running until they are complete.
extension PlacementPlan {
  static let maintenanceMax = 4
  private static let scrubInterval = Duration.days(7).nanoseconds
  private static let scrubTimeMax = Duration.seconds(6 * 3600).nanoseconds

  mutating func placeCopies(of cluster: ClusterRecord, _ placement: inout ClusterPlacement, departing: [String]) {
    guard !placement.isLost, !placement.isNew else { return }
    for old in placement.machines where departing.contains(old) && placement.lacksQuorum != true {
      let zone: String? = catalog.machine(old)?.zone
      // If the volume was moving to the departing machine, it returns to the one that it was leaving.
      let former: String? = placement.leaving.first { name in
        guard let machine = catalog.machine(name), machine.zone == zone else { return false }
        return [.active, .draining].contains(machine.state) && view.report(of: name)?.canWrite == true
      }
      // A machine is replaced only while the volume's other two machines respond, because they approve the new roster
      // and supply the data.
      guard placement.machines.allSatisfy({ $0 == old || view.report(of: $0) != nil }),
        let new = former ?? catalog.emptiestMachine(inZone: zone, view, without: placement)
      else { continue }
      placement.replace(old, with: new)
      if new == former { post("The volume returns from machine \(old) to machine \(new)", "maintenance", of: cluster) }
    }
    guard placement.activity == .running else { return }
    abandonImpossibleRebuilds(&placement)
    let states = placement.machines.map { view.report(of: $0)?.volumes[placement.volume] }
    for (machine, state) in zip(placement.machines, states) where state == .complete {
      placement.rebuilding.removeAll { $0 == machine }
      let done = placement.leaving.filter { catalog.machine($0)?.zone == catalog.machine(machine)?.zone }
      for name in done { catalog.discard(placement.volume, on: name) }
      placement.leaving.removeAll(where: done.contains)
    }
    noteMissingCopies(of: cluster, &placement, states)
    noteRollback(of: cluster, &placement)
    guard let copies = view.copies[cluster.id], copies.areComplete, placement.rebuilding.isEmpty else {
      // Only `maintenanceMax` clusters are maintained at once, so the maintenance of a cluster that cannot be repaired
      // at present is postponed, which lets that of another cluster begin.
      if placement.maintenance != nil, cluster.cannotStart == true || placement.machines.contains(where: view.isLost) {
        postponeMaintenance(&placement)
      }
      // A copy with damage that cannot be repaired never becomes complete.
      if let maintenance = placement.maintenance, maintenance.isScrub, maintenance.began + Self.scrubTimeMax <= view.now
      {
        postponeMaintenance(&placement)
      }
      return
    }
    placement.isDegraded = false
    guard let maintenance = placement.maintenance else { return }
    if maintenance.isScrub {
      let elapsed = view.now - min(view.now, maintenance.began)
      guard elapsed < Self.scrubTimeMax else { return postponeMaintenance(&placement) }
      // The maintenance ends once every node has finished a scrub since the maintenance began.
      guard let age = copies.scrubAge, age.nanoseconds < elapsed else { return }
      placement.scrubbed = view.now
    }
    placement.maintenance = nil
  }

  private func postponeMaintenance(_ placement: inout ClusterPlacement) {
    placement.maintenance = nil
    placement.notBefore = view.now + Duration.seconds(60).nanoseconds
  }

  private mutating func noteRollback(of cluster: ClusterRecord, _ placement: inout ClusterPlacement) {
    let reports: [MachineReport.Host] = placement.hosts.compactMap(view.report(of:))
    if reports.contains(where: { $0.ports?.holdsVolume == true }) { return placement.rollback = nil }
    guard placement.rollback == nil,
      let reason = reports.compactMap(\.serverFailure).first(where: { $0.hasPrefix(RollbackGuard.finding) })
    else { return }
    let explanation: String = reason.replacing(RollbackGuard.resource, with: cluster.id)
    placement.rollback = explanation
    post("The cluster has failed, because \(explanation)", "failure", of: cluster)
  }

  private mutating func noteMissingCopies(
    of cluster: ClusterRecord, _ placement: inout ClusterPlacement, _ states: [MachineReport.Volume?]
  ) {
    let missing = zip(placement.machines, states).filter { $1 == .missing }.map(\.0)
    if states.count(where: { $0 == .open }) >= 2 { placement.lacksQuorum = nil }
    if missing.count == 2, states.contains(.open), placement.leaving.isEmpty {
      if placement.maintenance != nil { postponeMaintenance(&placement) }
      guard exchange(&placement.lacksQuorum, with: true) == nil else { return }
      placement.isDegraded = true
      let last: String = placement.machines.first { !missing.contains($0) } ?? ""
      post(
        "Machines \(missing[0]) and \(missing[1]) have lost their copies, so the cluster has failed. Mount one of their "
          + "disks again, or restore the cluster with RestoreDBClusterToPointInTime. Machine \(last) keeps the last copy "
          + "in volumes/\(placement.volume) until you delete the cluster, and `borealis salvage` can save commits from "
          + "it that the backup lacks", "failure", of: cluster)
    } else if missing.count == placement.machines.count, placement.leaving.isEmpty {
      placement.lacksQuorum = nil
      placement.isLost = true
      placement.activity = .stopped
      placement.hosts = []
    } else if missing.count == 1, states.count(where: { $0 == .open }) == 2, !placement.rebuilding.contains(missing[0])
    {
      placement.rebuilding.append(missing[0])
      placement.isDegraded = true
      post(
        "The copies on machine \(missing[0]) are lost, and are rebuilt from the other machines", "recovery", of: cluster
      )
    }
  }

  /// Begins the maintenance that is due, first for the clusters that lack a copy of their volume.
  mutating func beginMaintenance() {
    var free = Self.maintenanceMax
    var due: [(index: Int, isScrub: Bool)] = []
    let reachable = Set(catalog.machines.map(\.name).filter { view.report(of: $0) != nil })
    for index in catalog.clusters.indices {
      guard let placement = catalog.clusters[index].placement else { continue }
      if placement.maintenance != nil { free -= 1 }
      guard placement.isDegraded || placement.scrubbed + Self.scrubInterval <= view.now, placement.maintenance == nil,
        placement.activity == .stopped, !placement.isNew, placement.notBefore ?? 0 <= view.now,
        reachable.isSuperset(of: placement.machines), catalog.clusters[index].deletion == nil,
        catalog.clusters[index].failure == nil
      else { continue }
      due.append((index, !placement.isDegraded))
    }
    // Scrubs may use only half of `maintenanceMax`, so that repairs do not have to wait for them.
    let chosen = due.filter { !$0.isScrub } + due.filter(\.isScrub).prefix(max(0, free - Self.maintenanceMax / 2))
    for (index, isScrub) in chosen.prefix(max(0, free)) {
      catalog.clusters[index].placement?.maintenance = .init(began: view.now, isScrub: isScrub)
      catalog.clusters[index].cannotStart = nil
    }
  }
}

extension ClusterPlacement {
  /// Makes `new` copy the volume, while `old`, which is in the same zone, keeps its data until that is complete.
  mutating func replace(_ old: String, with new: String) {
    machines = machines.map { $0 == old ? new : $0 }
    rebuilding = rebuilding.filter { $0 != old } + [new]
    leaving = leaving.filter { $0 != new } + [old]
    isDegraded = true
    notBefore = nil
  }
}

extension Catalog {
  /// Returns the responding machine of a zone that has the most free space per volume.
  ///
  /// Machines that store the volume of `placement`, or have yet to delete it, are excluded.
  func emptiestMachine(inZone zone: String?, _ view: FleetView, without placement: ClusterPlacement? = nil) -> String? {
    let candidates = machines.filter { machine in
      machine.zone == zone && [.active, .draining].contains(machine.state)
        && view.report(of: machine.name)?.canWrite == true
        && placement.map { ($0.machines + $0.leaving).contains(machine.name) || machine.garbage.contains($0.volume) }
          != true
    }
    guard candidates.count > 1 else { return candidates.first?.name }
    func freeBytesPerVolume(_ machine: MachineRecord) -> UInt64 {
      let volumes = clusters.count { $0.placement?.machines.contains(machine.name) == true }
      return (view.report(of: machine.name)?.freeBytes ?? 0) / UInt64(volumes + 1)
    }
    return candidates.max { (freeBytesPerVolume($0), $1.name) < (freeBytesPerVolume($1), $0.name) }?.name
  }

  /// Chooses the machines and the port for a cluster's new volume, and marks its previous volume for deletion.
  mutating func placeVolume(of id: String, replication: String, _ view: FleetView) throws(LifecycleError) {
    guard let cluster = cluster(id: id) else { return }
    let chosen = try ["a", "b", "c"].map { zone throws(LifecycleError) in
      if let machine = emptiestMachine(inZone: zone, view) { return machine }
      throw LifecycleError(
        .unavailable, .cluster, "a new volume needs all zones, but no machine of zone \(zone) responds and can write")
    }
    // The port of a volume that was just deleted may still be open, so the first port to try changes with the catalog's
    // revision, which makes an immediate reuse unlikely.
    let taken = Set(clusters.compactMap(\.placement?.port))
    let ports = (0..<8000).lazy.map { [first = revision ?? 0] in
      MachineIdentity.Port.firstVolume + UInt16((first + $0) % 8000)
    }
    guard let port = ports.first(where: { !taken.contains($0) }) else {
      throw LifecycleError(.quotaExceeded, .cluster, "all ports for volumes are in use; delete a cluster")
    }
    var placement = ClusterPlacement(
      volume: Self.newID(for: cluster.identifier), port: port,
      replication: cluster.placement?.replication ?? replication,
      machines: chosen, scrubbed: view.now)
    placement.isLost = cluster.placement?.isLost == true
    placement.isPaused = cluster.placement?.isPaused == true
    discard(cluster.placement)
    update(cluster: id) { $0.placement = placement }
  }
}
