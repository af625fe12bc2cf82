import Borealis
import BorealisClusterDirectory

// An operator's move of a volume to another machine of the same zone. These functions only decide whether it may begin.
// `PlacementPlan.placeCopies` then completes it like the replacement of a machine.
extension Catalog {
  /// Begins a move, and returns nil if the volume is leaving `source` already or is not stored there.
  ///
  /// Without a `target`, the machine of the zone that has the most free space is chosen.
  mutating func moveVolume(of name: String, from source: String, to target: String?, _ view: FleetView)
    throws(ControlError) -> (cluster: ClusterRecord, target: String)?
  {
    let (cluster, current): (ClusterRecord, ClusterPlacement) = try placedCluster(name)
    let origin: MachineRecord = try member(source)
    func refusal(_ obstacle: String) -> ControlError {
      ControlError("the volume of cluster \(name) was not moved, because \(obstacle)")
    }
    guard current.machines.contains(source) else {
      guard let target, !current.machines.contains(target) else { return nil }
      throw ControlError(
        "the volume of cluster \(name) is on the machines \(current.machines.joined(separator: ", ")), or is moving to "
          + "them; name one of these as the machine that it leaves")
    }
    // The only move that may begin during another one is the return from a target that has failed. A working target
    // may be changing the volume's roster at this moment.
    let former: String? = current.leaving.first { view.hasFailed(source) && machine($0)?.zone == origin.zone }
    let chosen: MachineRecord? = try (target ?? former).map(member) ?? bestTarget(beside: origin, current, view)
    guard let chosen else {
      if let obstacle = obstacle(toMoving: cluster, view) { throw refusal(obstacle) }
      throw ControlError(
        "no other machine of zone \(origin.zone) can take the volume, which must stay in that zone; add one with "
          + "`borealis certs DIRECTORY NAME=ADDRESS --zone \(origin.zone)` and `borealis join`")
    }
    let isReturn: Bool = chosen.name == former
    if let obstacle = obstacle(toUsing: chosen, beside: origin, current, view)
      ?? (isReturn ? nil : obstacle(toMoving: cluster, view) ?? lackOfSpace(on: chosen, for: current, source, view))
    {
      throw refusal(obstacle)
    }
    update(cluster: cluster.id) { $0.placement?.replace(source, with: chosen.name) }
    return (cluster, chosen.name)
  }
  /// Returns what the move of a volume off a machine waits for, or nil if the machine no longer stores the volume.
  func progressOfMove(of name: String, from source: String, _ view: FleetView) throws(ControlError) -> String? {
    let placement: ClusterPlacement = try placedCluster(name).placement
    let origin: MachineRecord = try member(source)
    guard !placement.machines.contains(source) else {
      throw ControlError("the volume has returned to machine \(source); `aws rds describe-events` shows when")
    }
    guard placement.leaving.contains(source) else {
      let isDeleting: Bool = origin.garbage.contains(placement.volume) && view.report(of: source) != nil
      return isDeleting ? "machine \(source) is deleting its copy" : nil
    }
    if let silent = placement.machines.first(where: { view.report(of: $0) == nil }) {
      return "waiting for machine \(silent), which does not respond"
    }
    return "the volume is moving to machine \(placement.machines.first { machine($0)?.zone == origin.zone } ?? "")"
  }

  /// Returns what an operator can do about a machine that has less free space than `limit`.
  ///
  /// It names the largest volume that can move now without bringing the other machine below that limit.
  func remedy(forFilling name: String, limit: HealthCheck.FreeSpace, _ view: FleetView) -> String {
    guard let origin = machine(name), let sizes = view.report(of: name)?.largestVolumes else {
      return "free some space, or enlarge its disk"
    }
    let placed: [ClusterRecord] = clusters.filter { $0.placement.flatMap { sizes[$0.volume] } != nil }
    if let moving = placed.first(where: { $0.placement?.leaving.contains(name) == true }) {
      return "the volume of cluster \(moving.identifier) is moving to another machine"
    }
    var best: (cluster: ClusterRecord, bytes: UInt64, target: String)?
    for cluster in placed where obstacle(toMoving: cluster, view) == nil {
      guard let placement = cluster.placement, placement.machines.contains(name), let bytes = sizes[placement.volume],
        bytes > best?.bytes ?? 0, let target = bestTarget(beside: origin, placement, view),
        lackOfSpace(on: target, for: placement, name, view) == nil, let report = view.report(of: target.name),
        let free = report.freeBytes, let total = report.totalBytes, !limit.exceeds(free - min(free, bytes), of: total)
      else { continue }
      best = (cluster, bytes, target.name)
    }
    guard let best else {
      return "none of its large volumes can move now, so enlarge its disk, or add a machine to zone \(origin.zone)"
    }
    let isUnique: Bool = clusters.count { $0.identifier == best.cluster.identifier } == 1
    return "`borealis machine move DIRECTORY \(name) \(isUnique ? best.cluster.identifier : best.cluster.id)` moves "
      + "\(ByteCount(best.bytes)) to machine \(best.target)"
  }

  private func member(_ name: String) throws(ControlError) -> MachineRecord {
    if let found = machine(name), found.state != .removed { return found }
    throw ControlError("the service has no machine '\(name)'; `borealis machine list` shows their names")
  }
  /// Finds a cluster by its identifier, which several Regions may use, or by its resource ID.
  private func placedCluster(_ name: String) throws(ControlError) -> (
    cluster: ClusterRecord, placement: ClusterPlacement
  ) {
    let found: [ClusterRecord] =
      cluster(id: name).map { [$0] } ?? clusters.filter { $0.identifier == name.lowercased() }
    guard let cluster = found.first else {
      throw ControlError("the service has no cluster '\(name)'; `aws rds describe-db-clusters` shows their identifiers")
    }
    guard found.count == 1 else {
      let choices: String = found.map { "\($0.id) for \($0.region)" }.joined(separator: ", or ")
      throw ControlError("several Regions have a cluster '\(name)'; specify \(choices)")
    }
    guard let placement = cluster.placement else {
      throw ControlError("cluster \(name) has no volume yet, so there is nothing to move")
    }
    return (cluster, placement)
  }

  /// Returns the machine of the same zone that can take a volume and has the most free space.
  private func bestTarget(beside origin: MachineRecord, _ placement: ClusterPlacement, _ view: FleetView)
    -> MachineRecord?
  {
    func free(_ machine: MachineRecord) -> UInt64 { view.report(of: machine.name)?.freeBytes ?? 0 }
    return machines.filter { obstacle(toUsing: $0, beside: origin, placement, view) == nil }
      .max { (free($0), $1.name) < (free($1), $0.name) }
  }
  private func obstacle(
    toUsing target: MachineRecord, beside origin: MachineRecord, _ placement: ClusterPlacement, _ view: FleetView
  ) -> String? {
    let name: String = "machine \(target.name)"
    guard target.zone == origin.zone, target.name != origin.name else {
      return "it needs another machine of zone \(origin.zone); omit --to, or name such a machine"
    }
    guard [.active, .draining].contains(target.state) else { return "\(name) is being removed; choose another one" }
    guard let report = view.report(of: target.name), report.canWrite else {
      return "\(name) does not respond or cannot write; repair it, or choose another one"
    }
    if let process = ObsoleteProcess(name, release: report.release) { return process.description }
    let key: String? = clusters.first { $0.placement?.volume == placement.volume }?.keyName.flatMap { keys?[$0] }
    if let key, MachineComparison(machines.compactMap { view.report(of: $0.name) }).lacksKey(key, on: target.name) {
      return "\(name) cannot use the cluster's key; `borealis check` shows why"
    }
    return target.garbage.contains(placement.volume) ? "\(name) is still deleting its former copy; try again" : nil
  }
  private func obstacle(toMoving cluster: ClusterRecord, _ view: FleetView) -> String? {
    guard let placement = cluster.placement, !placement.isNew, !placement.isLost, placement.lacksQuorum != true,
      cluster.phase == .created, cluster.deletion == nil, cluster.failure == nil
    else { return "the cluster is being created or deleted, or has failed" }
    // The volume's other machines approve the new roster and supply the data. The machine that it leaves may be full.
    if let silent = placement.machines.first(where: { view.report(of: $0) == nil }) {
      return "machine \(silent) does not respond; start it first"
    }
    guard placement.rebuilding.isEmpty, placement.leaving.isEmpty else {
      return "one of its copies is being moved or rebuilt; try again when `borealis machine list` no longer names it"
    }
    return nil
  }
  /// Returns why a machine lacks the space for a volume, besides the volumes that are already moving to it.
  private func lackOfSpace(
    on target: MachineRecord, for placement: ClusterPlacement, _ source: String, _ view: FleetView
  ) -> String? {
    // A volume that is not among the largest ones is at most as large as the smallest of them.
    func size(of volume: String, on machine: String) -> UInt64 {
      let sizes: [String: UInt64] = view.report(of: machine)?.largestVolumes ?? [:]
      return sizes[volume] ?? sizes.values.min() ?? 0
    }
    let incoming: [ClusterPlacement] = clusters.compactMap(\.placement).filter { $0.rebuilding.contains(target.name) }
    let arriving: [UInt64] = incoming.map { one in
      (one.machines + one.leaving).map { view.report(of: $0)?.largestVolumes?[one.volume] ?? 0 }.max() ?? 0
    }
    let needed: UInt64 = arriving.reduce(size(of: placement.volume, on: source), +)
    // The extra tenth is for the writes during the move.
    guard let free = view.report(of: target.name)?.freeBytes, free < needed + needed / 10 else { return nil }
    return "machine \(target.name) has \(ByteCount(free)) of free space, and needs \(ByteCount(needed + needed / 10)); "
      + "choose another machine or a smaller volume"
  }
}

extension LeaderClient {
  /// Moves a cluster's volume off a machine, and waits until the machine has deleted its copy.
  package func moveVolume(of cluster: String, from source: String, to target: String?, onProgress: (String) -> Void)
    throws
  {
    if let process = try status().obsoleteProcesses.first { throw ControlError(process.description) }
    var shown: [String] = []
    try request(
      .moveVolume(cluster: cluster, from: source, to: target), poll: .awaitMove(cluster: cluster, from: source)
    ) {
      if exchange(&shown, with: $0) != $0 { $0.forEach(onProgress) }
    }
  }
}

extension FleetDriver {
  func remedy(forFilling machine: String, _ limits: HealthCheck) -> String {
    let catalog: Catalog = supervisor.store.current
    return catalog.remedy(forFilling: machine, limit: limits.minFreeSpace, view(of: catalog))
  }
}
