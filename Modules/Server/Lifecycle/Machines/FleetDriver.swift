import BorealisMachines
import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Runs `PlacementPlan` on the leader, and gives the machines their orders; all calls block.
struct FleetDriver: Sendable {
  private static let refusal: MachineReply = .refused("the leader does not take this request")

  let fleet: Fleet
  let supervisor: Supervisor

  /// Runs until the process stops leading.
  func run() {
    fleet.reports.link.serve({ _, _ in Self.refusal }, forUsers: { await answer($0) })
    fleet.reports.onChange.current = { old, new in
      let hosts = Set(new.hosts.filter { old?.hosts.contains($0) != true }.map(\.network))
      supervisor.refresh(networks: hosts)
      if old?.used != new.used || old?.hosts != new.hosts || old?.volumes != new.volumes { fleet.changed.raise() }
    }
    supervisor.log.onLine.current = { line in
      fleet.state.withLock { state in
        if state.senders.isEmpty, state.earlyEvents.count < 1000 { state.earlyEvents.append(line) }
        for name in state.senders.keys where name != fleet.ownName && state.senders[name]?.events.count ?? 0 < 1000 {
          state.senders[name]?.events.append(line)
        }
      }
    }
    supervisor.post("Machine \(fleet.ownName) is the leader of the service", "notification")
    var scalers = ReaderScalers()
    var differences: Set<[String]> = []
    var interruptions = InterruptionEvents()
    while !fleet.hasEnded, !supervisor.isStopped {
      post(&interruptions)
      var problems: [String] = []
      let demands = scalers.demands(in: supervisor.store.current) { supervisor.observation(of: $0)?.status }
      do { try round(demands) } catch { problems.append("The placement could not be stored: \(error)") }
      // The next round repeats a failed deletion, and the agents report the problems of etcd.
      try? deleteKeys()
      report(problems + supervisor.peers.problems)
      postDifferences(besides: &differences)
      fleet.overload.wait(for: fleet.changed, milliseconds: 500)
    }
  }

  /// Deletes the etcd keys of a few deleted volumes, once no host is left that could store them again.
  private func deleteKeys() throws {
    let catalog: Catalog = supervisor.store.current
    guard let discarded = catalog.discardedVolumes, platform.plantedBug != .keepKeys else { return }
    let known: Set<String> = Set(catalog.clusters.flatMap { $0.placement?.hosts.map(\.name) ?? [] })
    guard fleet.reports.recent().flatMap(\.report.hosts).allSatisfy({ known.contains($0.name) }) else { return }
    let due = discarded.filter { volume in !catalog.machines.contains { $0.garbage.contains(volume) } }.prefix(16)
    guard !due.isEmpty else { return }
    for volume in due { try fleet.lease.deleteKeys(ofVolume: volume) }
    try supervisor.change { catalog in
      catalog.discardedVolumes?.removeAll(where: due.contains)
      if catalog.discardedVolumes == [] { catalog.discardedVolumes = nil }
    }
  }

  private func round(_ demands: [String: ReaderScalers.Demand]) throws {
    // A machine reports the access keys only if an operator has edited them there. The leader adopts that edit.
    if let edited = fleet.reports.recent().compactMap(\.report.credentials).first {
      try Files.write(edited, to: fleet.directory + "/credentials", mode: 0o600)
    }
    try fleet.publish()
    defer { issueOrders() }
    func decided(_ catalog: Catalog) -> PlacementPlan {
      var view: FleetView = view(of: catalog)
      view.readerDemands = demands
      var plan = PlacementPlan(
        catalog: catalog, view: view, replaceAfter: supervisor.options.replaceAfter,
        nonce: String(randomName().prefix(8)))
      let reports: [MachineReport] = view.reports(ofMachinesIn: catalog)
      plan.catalog.recordMarks(seenIn: reports)
      for region in (catalog.peers ?? [:]).keys.sorted() where supervisor.options.peers[region] == nil {
        // A peer is dropped only when no machine lists it, because the leader's machine may lack the option by mistake.
        let option: String = LifecycleService.Options.peerOption(region)
        guard reports.allSatisfy({ $0.facts?.options[option] == nil }) else { continue }
        plan.catalog.merge(PeerRecord(), from: region)
      }
      plan.decide()
      return plan
    }
    guard case let before = supervisor.store.current, decided(before).catalog != before else { return }
    var events: [PlacementPlan.Event] = []
    try supervisor.change { catalog in
      let plan = decided(catalog)
      catalog = plan.catalog
      events = plan.events
    }
    for event in events {
      guard let cluster = event.cluster.flatMap(before.cluster(id:)) else {
        supervisor.post(event.message, event.category)
        continue
      }
      supervisor.log.add(event.message, event.category, of: cluster)
    }
  }

  func machineView(of catalog: Catalog) -> FleetView {
    var view = FleetView(now: platform.wallClock)
    let silence: Duration = platform.now - fleet.began + fleet.timeWithoutLeader
    for machine in catalog.machines { view.machines[machine.name] = .init(silence: silence) }
    for (name, received) in fleet.reports.all {
      // Ignore an agent that uses the name of a registered machine with another address or zone.
      guard catalog.machine(name)?.matches(received.report.machine) ?? true else { continue }
      view.machines[name] = .init(
        report: received.report, silence: received.silence, uptime: platform.now - received.since)
    }
    view.isOverloaded =
      fleet.overload.isOverloaded || fleet.reports.recent().contains { $0.report.isOverloaded == true }
    let reached: Set<String> = Set(fleet.reports.recent(.seconds(2)).flatMap(\.report.peers))
    view.witnessed = Set(catalog.machines.filter { reached.contains($0.address) }.map(\.name))
    return view
  }
  func view(of catalog: Catalog) -> FleetView {
    var view: FleetView = machineView(of: catalog)
    let used = Set(fleet.reports.recent().flatMap(\.report.used))
    let running = catalog.clusters.filter { $0.placement?.activity == .running }
    let writers = fleet.reports.recent().flatMap(\.report.hosts).filter { $0.ports?.holdsVolume == true }
    fleet.state.withLock { state in
      for host in writers { state.lastWriter[host.network] = platform.now }
      state.lastWriter = state.lastWriter.filter { platform.now - $0.value < .seconds(20) }
      view.recentWriters = Set(state.lastWriter.keys)
      let times = running.map {
        ($0.network, used.contains($0.network) ? platform.now : state.lastUse[$0.network] ?? platform.now)
      }
      state.lastUse = Dictionary(times) { first, _ in first }
      view.idleTimes = state.lastUse.mapValues { platform.now - $0 }
    }
    for cluster in running {
      view.copies[cluster.id] = supervisor.observation(of: cluster.id)?.status.map(FleetView.Copies.init)
    }
    return view
  }

  /// Posts an event for each problem that is new since the previous call; `own` lists the problems of the leader.
  private func report(_ own: [String]) {
    let catalog = supervisor.store.current
    let problems = own + status(of: catalog, countsClusters: false).machines.flatMap(\.problems)
    let known = fleet.state.withLock { exchange(&$0.problems, with: Set(problems)) }
    for problem in problems where !known.contains(problem) && !fleet.hasEnded { supervisor.post(problem, "failure") }
  }

  func status(of catalog: Catalog, countsClusters: Bool = true) -> ServiceStatus {
    let (received, view) = (fleet.reports.all, machineView(of: catalog))
    let placements = countsClusters ? catalog.clusters.compactMap { one in one.placement.map { (one, $0) } } : []
    let differences: [MachineComparison.Difference] = countsClusters ? differences(in: catalog, view) : []
    let machines = catalog.machines.filter { $0.state != .removed }.map { machine in
      let report = responds(machine.name) ? received[machine.name]?.report : nil
      var problems = (report?.problems ?? []).map { "Machine \(machine.name): \(supervisor.log.hosts.describing($0))" }
      if !responds(machine.name) {
        let last = received[machine.name].flatMap { $0.silence < FleetView.hostTimeout ? $0.report.machine : nil }
        problems.append(last.flatMap(machine.reasonToIgnore) ?? "Machine \(machine.name) does not respond")
      }
      for other in catalog.machines where other.state != .removed && view.isLinkBroken(machine.name, other.name) {
        if platform.plantedBug == .hideBrokenLink { break }
        problems.append("Machine \(machine.name) cannot reach machine \(other.name); repair the network between them")
      }
      let ordered = placements.filter { $1.activity == .running }.flatMap(\.1.hosts).filter {
        $0.machine == machine.name
      }
      return MachineStatus(
        record: machine, responds: report != nil, isLeader: machine.name == fleet.ownName, release: report?.release,
        freeBytes: report?.freeBytes, totalBytes: report?.totalBytes,
        instances: max(ordered.count, report?.hosts.count(where: \.isRunning) ?? 0),
        volumes: placements.count { ($1.machines + $1.leaving).contains(machine.name) }, problems: problems,
        findings: differences.filter { $0.machine == machine.name }.map(\.finding)
          + (report?.findingsForUnusedVolumes ?? []),
        lacksCopies: view.lacksCopies(on: machine.name, of: placements.map(\.1)))
    }
    let degraded: [ClusterRecord] = countsClusters ? degradedClusters(in: catalog) : []
    return ServiceStatus(
      machines: machines, degraded: degraded.map(\.identifier),
      unconfirmed: countsClusters ? clusters(withCopies: .unconfirmed, in: catalog).map(\.identifier) : nil,
      changes: countsClusters ? changes(in: catalog) : nil,
      peerProblems: supervisor.peers.problems, keyNames: Set(catalog.clusters.compactMap(\.keyName)).sorted())
  }
  private func changes(in catalog: Catalog) -> [String] {
    let stopping: [MachineReport] = fleet.reports.recent().map(\.report).filter(\.isStopping)
    let starting: [ClusterState.Instance] = catalog.clusters.filter { $0.placement?.activity == .running }
      .flatMap { supervisor.state(of: $0, in: catalog).instances }
      .filter { [.starting, .rebooting, .upgrading].contains($0.status) }
    return stopping.map { "machine \($0.machine.name) is stopping" }
      + starting.map { "instance \($0.record.identifier) is \($0.status.rawValue)" }
  }
  private func responds(_ machine: String) -> Bool {
    guard let last = fleet.reports.all[machine] else { return platform.now - fleet.began < FleetView.hostTimeout }
    return last.silence < FleetView.hostTimeout
      && supervisor.store.current.machine(machine)?.matches(last.report.machine) != false
  }

  // MARK: Orders

  private func issueOrders() {
    guard let replica = fleet.state.withLock({ $0.replica }) else { return }
    let catalog = supervisor.store.current
    let version = "\(replica.version) \(catalog.revision ?? 0)"
    if fleet.state.withLock({ $0.orderedVersion }) != version {
      var authority: [String: String] = [:]
      // A read error is ignored here, because a host that lacks these files reports that it cannot start.
      for name in ["ca.key", "ca.crt"] {
        authority[name] = try? SecretFolder(fleet.directory).text(of: "\(fleet.directory)/authority/\(name)")
      }
      var files = replica.files.filter { ["credentials", "ca.crt", "metrics-token"].contains($0.key) }
      files["limited-keys.copy"] = replica.files["limited-keys"]
      // All members of a global cluster use the authority of its primary, so clients must trust those of the peers.
      if let own = authority["ca.crt"], let peers = catalog.peers {
        files["ca.crt"] = own + peers.sortedValues.compactMap(\.authority).joined()
      }
      files[SharedDestinations.fileName] = StoredJSON.encode(supervisor.destinations) + "\n"
      for (name, made) in catalog.orders().sorted(by: { $0.key < $1.key }) {
        var orders = made
        orders.files = files
        orders.authority = authority
        fleet.state.withLock { if $0.orders[name]?.orders != orders { $0.orders[name] = (randomName(), orders) } }
      }
    }
    fleet.state.withLock { state in
      // The version follows the orders, so that `areOrdersInEffect` never takes the previous ones for them.
      state.orderedVersion = version
      for name in state.orders.keys.sorted() where state.senders[name] == nil {
        let signal = platform.makeSignal()
        state.senders[name] = (signal, name == fleet.ownName ? [] : state.earlyEvents)
        platform.startThread("machine orders") { send(to: name, signal) }
      }
      if !state.senders.isEmpty { state.earlyEvents = [] }
      for sender in state.senders.sortedValues { sender.signal.raise() }
    }
  }

  /// Sends one machine its orders and new events, until this process stops leading.
  ///
  /// It also sends the catalog replica to an agent that has an older one. It does so only once per agent process,
  /// because `Fleet.publish` distributes all later replicas. A failed send of orders or of the replica is retried
  /// within a second. Events are not retried, because they are only informational.
  private func send(to name: String, _ signal: any Signal) {
    var sent: (peer: PeerID?, orders: String?, replica: String?)
    while !fleet.hasEnded {
      signal.wait(milliseconds: 1000)
      guard let received = fleet.reports.all[name], received.silence < FleetView.hostTimeout else { continue }
      if sent.peer != received.peer { sent = (received.peer, nil, nil) }
      let (orders, replica) = fleet.state.withLock { ($0.orders[name], $0.replica) }
      if let orders, sent.orders != orders.id,
        (try? fleet.reports.ask(name, .orders(term: fleet.term, id: orders.id, orders.orders))) != nil
      {
        sent.orders = orders.id
      }
      if let replica, received.report.replica ?? "" < replica.version, sent.replica == nil,
        (try? fleet.reports.ask(name, .store(term: fleet.term, replica, keeping: replica.version))) != nil
      {
        sent.replica = replica.version
      }
      let events = fleet.state.withLock { state in
        defer { state.senders[name]?.events = [] }
        return state.senders[name]?.events ?? []
      }
      if !events.isEmpty { _ = try? fleet.reports.ask(name, .events(events)) }
    }
  }

  /// Returns whether all machines that respond have the orders of the current catalog in effect.
  var areOrdersInEffect: Bool {
    let revision = " \(supervisor.store.current.revision ?? 0)"
    let (orders, version) = fleet.state.withLock { ($0.orders, $0.orderedVersion) }
    return version?.hasSuffix(revision) == true
      && fleet.reports.recent().allSatisfy {
        orders[$0.report.machine.name]?.id ?? $0.report.orders == $0.report.orders
      }
  }

  // MARK: Requests

  private func answer(_ request: MachineRequest) async -> MachineReply {
    switch request {
    case .http(let data):
      guard let respond = fleet.onHTTP.current else { return .notReady }
      return .http(await respond(data))
    case .status: return .status(status(of: supervisor.store.current))
    case .check(let limits): return .check(await ServiceCheck(supervisor, limits: limits).report())
    case .keyReport(let id):
      do { return .keyReport(try supervisor.answer(keyReport: id)) } catch { return .refused("\(error)") }
    case .peer(let change): return await onThread { supervisor.answer(peer: change) }
    case .change(let change): return await onThread { answer(change: change) }
    case .setState(let name, let state):
      return await onThread {
        do { try supervisor.change { try $0.set(state, of: name) } } catch { return .refused("\(error)") }
        return .done
      }
    default: return Self.refusal
    }
  }
}

extension FleetView.Copies {
  init(_ status: ClusterStatus) {
    let redundancy = status.redundancy
    let ages = status.memberNodes.map(\.scrubAgeSeconds)
    self.init(
      areComplete: redundancy.map { $0.availableCopies >= $0.requiredCopies && $0.criticalMachines?.isEmpty != false }
        == true
        && status.nodes.allSatisfy { $0.copy == nil },
      scrubAge: ages.contains(nil) ? nil : ages.compactMap(\.self).max().map { .seconds($0) })
  }
}

extension Catalog {
  /// Changes the state of a machine, or throws if no other machine could take over its work.
  mutating func set(_ state: MachineRecord.State, of name: String) throws(ControlError) {
    guard let machine = machine(name) else {
      throw ControlError("the service has no machine '\(name)'; `borealis machine list` shows their names")
    }
    if machine.state == .removed, state != .active { return }
    let others = machines.filter { $0.name != name && $0.state == .active }
    guard state != .draining || !others.isEmpty else {
      throw ControlError("all other machines are drained; put one back into service with --cancel first")
    }
    guard state != .removing || others.contains(where: { $0.zone == machine.zone }) else {
      throw ControlError("\(name) is the last machine of zone \(machine.zone); add another one to that zone first")
    }
    update(machine: name) { $0.state = state }
  }
}
