import BorealisClusterDirectory

// Decides which machine runs the host of each instance.
extension PlacementPlan {
  mutating func placeHosts(of cluster: ClusterRecord, _ placement: inout ClusterPlacement) {
    var wanted = cluster.instances.filter { !$0.isDeleting }.map { (id: $0.id, zone: $0.zone) }
    wanted += placement.scaledReaders.map { (id: $0.id, zone: "") }
    // Only the first instance gets a host until it has created the database, without which the others cannot start.
    if cluster.phase != .created || cluster.needsCleaning { wanted = Array(wanted.prefix(1)) }
    switch placement.activity {
    case .stopping: return noteEnd(&placement)
    case .stopped:
      placement.hosts.removeAll { host in
        catalog.machine(host.machine)?.state != .active || !wanted.contains { $0.id == host.instance }
      }
      return
    case .running: break
    }
    let writers: [ClusterPlacement.Host] = placement.hosts.filter { view.report(of: $0)?.ports?.holdsVolume == true }
    let writer: ClusterPlacement.Host? = writers.first
    if let writer {
      placement.writer = writer.instance
      placement.isNew = false
    }
    if wanted.isEmpty {
      // A deleted instance can stay until its cluster stops, but a member of a global cluster does not stop.
      let keepsRunning: Bool = catalog.globalCluster(of: cluster)?.members.count ?? 0 > 1
      let last: String? = keepsRunning ? nil : writer?.instance ?? placement.hosts.first?.instance
      wanted = [(last ?? ClusterPlacement.storageInstance, "a")]
    }
    noteCollation(writer: writer, &placement)
    noteVersions(of: cluster, writer: writer, &placement)
    let collation = requiredCollation(of: cluster, placement, hasWriter: writer != nil)
    // A replaced writer keeps its role until it learns of its successor, so the real one can be either of two.
    func reachesWriter(_ machine: String) -> Bool {
      writers.isEmpty || writers.contains { !view.isLinkBroken($0.machine, machine) }
    }
    let possible: [MachineRecord] = catalog.machines.filter {
      view.accepts($0) && reachesWriter($0.name) && (collation == nil || $0.collation == collation)
    }
    guard !possible.isEmpty else { return }
    removeFailingHosts(of: cluster, &placement, wanted: wanted.map(\.id), possible: possible)
    func candidates(for instance: String) -> [MachineRecord] {
      suitable(among: possible, for: cluster, instance: instance, placement)
    }
    var staying: [ClusterPlacement.Host] = placement.hosts.filter { host in
      guard wanted.contains(where: { $0.id == host.instance }), reachesWriter(host.machine) else { return false }
      guard collation == nil || catalog.machine(host.machine)?.collation == collation else { return false }
      let others: [MachineRecord] = candidates(for: host.instance)
      if host == writer, shouldMoveForBackup(host, of: cluster, to: others) { return false }
      if shouldMoveForVersion(host, of: cluster, placement, to: others) { return false }
      return mayStay(host, isWriter: host == writer || writer == nil, placement, candidates: others)
    }
    // If the reason for moving the writer has ended, its second host is no longer needed.
    if let writer, staying.contains(writer) {
      staying.removeAll { $0.instance == writer.instance && !writers.contains($0) }
    }
    // The writer keeps running until another instance can take over from it.
    let hasSuccessor = staying.contains { canTakeOver($0, from: writer, of: cluster, placement) }
    placement.hosts = placement.hosts.filter { staying.contains($0) || $0 == writer && !hasSuccessor }
    // A removed host that runs the writer passes the writer role to another host when it stops, and must not choose a
    // host that is still starting. If an instance can take over, new hosts therefore wait for the removed ones to exit.
    guard !hasSuccessor || !hasFormerHost(cluster, besides: placement.hosts) else { return }
    // No host is added during a failover either, because its start would slow down the promotion.
    let isPromoting: Bool =
      writer == nil
      && staying.contains { view.report(of: $0)?.ports != nil && !refusesWriter($0, of: cluster, placement) }
    guard !isPromoting || !view.recentWriters.contains(cluster.network) else { return }
    for instance in wanted where !staying.contains(where: { $0.instance == instance.id }) {
      let machines: [MachineRecord] = candidates(for: instance.id)
      addHost(for: instance, of: cluster, &placement, among: machines)
    }
  }
  private mutating func addHost(
    for instance: (id: String, zone: String), of cluster: ClusterRecord, _ placement: inout ClusterPlacement,
    among candidates: [MachineRecord]
  ) {
    guard let machine = best(of: candidates, zone: instance.zone, besides: placement.hosts) else { return }
    hostCount += 1
    placement.hosts.append(.init(name: "h\(nonce)\(hostCount)", machine: machine.name, instance: instance.id))
    guard cluster.instances.contains(where: { $0.id == instance.id && $0.hasBeenAvailable }) else { return }
    post("Instance \(instance.id) moves to machine \(machine.name)", "availability", of: cluster)
  }
  /// Returns whether a host is ready to replace the one that has the volume open.
  ///
  /// The placeholder never accepts clients. In a secondary cluster, it also does not wait for its successor's reader,
  /// which cannot start while the primary is down.
  private func canTakeOver(
    _ host: ClusterPlacement.Host, from writer: ClusterPlacement.Host?, of cluster: ClusterRecord,
    _ placement: ClusterPlacement
  ) -> Bool {
    guard let ports = view.report(of: host)?.ports else { return false }
    guard host == writer || !refusesWriter(host, of: cluster, placement) else { return false }
    return ports.hasInstance || host.instance == ClusterPlacement.storageInstance && cluster.replication != nil
      || writer?.instance == ClusterPlacement.storageInstance && catalog.isSecondaryCluster(cluster)
  }
  private func hasFormerHost(_ cluster: ClusterRecord, besides hosts: [ClusterPlacement.Host]) -> Bool {
    view.machines.keys.filter { !view.hasFailed($0) }.flatMap { view.report(of: $0)?.hosts ?? [] }.contains { found in
      found.network == cluster.network && found.isRunning && !hosts.contains { $0.name == found.name }
    }
  }

  private func mayStay(
    _ host: ClusterPlacement.Host, isWriter: Bool, _ placement: ClusterPlacement, candidates: [MachineRecord]
  )
    -> Bool
  {
    guard let machine = catalog.machine(host.machine), machine.state == .active, !view.hasFailed(machine.name),
      view.report(of: machine.name)?.isStopping != true
    else { return false }
    // A running host stays on a slow or unsuitable machine. One that has yet to start, as after a pause, does not.
    let hasBegun: Bool = view.machines[host.machine]?.report?.hosts.contains { $0.name == host.name } == true
    if !hasBegun, view.isSlow(host.machine) || view.accepts(machine), !candidates.contains(machine) { return false }
    guard !isWriter else { return true }
    // A reader leaves a machine that it shares with another instance, if a zone without a host of this cluster has a
    // machine that has been up for a minute. Only the last reader of the shared machine leaves. It stays if its current
    // zone runs no more of the cluster's instances than users have requested there.
    guard placement.hosts.count(where: { $0.machine == host.machine }) > 1,
      placement.hosts.last(where: { $0.machine == host.machine && view.report(of: $0)?.ports?.holdsVolume != true })
        == host
    else { return true }
    let zones = placement.hosts.compactMap { catalog.machine($0.machine)?.zone }
    let home = cluster(of: host).map { $0.instances.count { $0.zone == machine.zone } } ?? 0
    return home >= zones.count { $0 == machine.zone }
      || !candidates.contains { other in
        !zones.contains(other.zone) && view.machines[other.name]?.uptime ?? .zero >= .seconds(60)
      }
  }
  private func cluster(of host: ClusterPlacement.Host) -> ClusterRecord? {
    catalog.clusters.first { $0.placement?.hosts.contains(host) == true }
  }

  /// Chooses the machine for a new host of an instance that was requested in `zone`.
  ///
  /// The first choice is a machine in that zone that runs fewer hosts of the cluster than were requested in the zone.
  /// The next criteria are the fewest hosts of the cluster, and then the fewest running hosts of all clusters relative
  /// to the machine's memory.
  private func best(of candidates: [MachineRecord], zone: String, besides hosts: [ClusterPlacement.Host])
    -> MachineRecord?
  {
    var running: [String: Int] = [:]
    for cluster in catalog.clusters where cluster.placement?.activity == .running {
      for host in cluster.placement?.hosts ?? [] { running[host.machine, default: 0] += 1 }
    }
    let requested = hosts.first.flatMap(cluster(of:))?.instances.count { $0.zone == zone } ?? 1
    func rank(_ machine: MachineRecord) -> (Int, Int, Double, String) {
      let shared = hosts.count { $0.machine == machine.name }
      // If users have requested the same zone for several instances, a machine in that zone is preferred even though it
      // already runs another of those instances.
      let isRequested = machine.zone == zone && shared < requested
      let load = Double(running[machine.name, default: 0] + 1) / Double(max(1, machine.memory))
      return (isRequested ? 0 : 1, shared, load, machine.name)
    }
    return candidates.min { rank($0) < rank($1) }
  }

  /// Marks a cluster as stopped once all its hosts have exited or lost their machines, and records whether its backup
  /// has all commits.
  private func noteEnd(_ placement: inout ClusterPlacement) {
    var ends: [UInt64] = []
    var isComplete = true
    for host in placement.hosts {
      guard !view.hasFailed(host.machine) else {
        isComplete = false
        continue
      }
      guard let report = view.report(of: host), !report.isRunning else { return }
      if report.wasKilled || report.backup.map({ $0.end == nil }) == true { isComplete = false }
      ends += [report.backup?.end].compactMap(\.self)
      placement.history = report.backup?.history ?? placement.history
    }
    placement.activity = .stopped
    placement.failedStarts = nil
    placement.end = isComplete ? ends.max() : nil
  }
}
