import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// Machines that follow the catalog, fail at random, and report as real ones do.
private struct SimulatedFleet {
  enum Bug: CaseIterable { case copiesAreNeverMissing, leaverDeletesEarly }
  static let zones = ["a": "a", "b": "b", "c": "c", "d": "a", "e": "b"]
  static let names = zones.keys.sorted()

  var catalog = Catalog()
  var seconds: UInt64 = 0
  var bug: Bug?
  /// Since when each machine is down, and the number of its disk.
  var down: [String: UInt64] = [:]
  var disks: [String: Int] = [:]
  /// The machines that have a complete copy of each volume.
  var copies: [String: Set<String>] = [:]
  var used: [String] = []

  init(bug: Bug?) throws {
    self.bug = bug
    catalog.machines = []
    step()
    for number in 0..<7 {
      var cluster = ClusterRecord(
        id: "c\(number)", region: "eu-west-1", identifier: "c\(number)", created: 0, engine: "postgresql",
        engineVersion: "15", network: "127.1.\(number)", port: 5432, backupLocation: "/backup", masterUsername: "master"
      )
      cluster.phase = .created
      cluster.serverless = .init(minimum: number < 2 ? 1 : 0, maximum: 2, secondsUntilPause: 1)
      cluster.instances = (0...number % 2).map { index in
        var instance = InstanceRecord(
          id: "i\(number)-\(index)", identifier: "i\(number)-\(index)", created: 0, host: 10 + index,
          instanceClass: InstanceRecord.serverlessClass, zone: Self.names[(number + index) % 3])
        instance.hasBeenAvailable = true
        return instance
      }
      catalog.clusters.append(cluster)
      try catalog.placeVolume(of: cluster.id, replication: "full-and-tail", view)
      catalog.clusters[number].placement?.isNew = false
      if let placement = catalog.clusters[number].placement { copies[placement.volume] = Set(placement.machines) }
    }
  }

  private var view: FleetView {
    var view = FleetView(now: seconds * 1_000_000_000)
    for name in Self.names {
      let silence = Duration.seconds(down[name].map { seconds - $0 } ?? 0)
      view.machines[name] = .init(report: down[name] == nil ? report(of: name) : nil, silence: silence)
    }
    for cluster in catalog.clusters {
      guard let placement = cluster.placement, placement.activity == .running else { continue }
      view.idleTimes[cluster.network] = .seconds(5)
      view.copies[cluster.id] = .init(areComplete: isComplete(placement))
    }
    return view
  }
  func isComplete(_ placement: ClusterPlacement) -> Bool {
    placement.machines.allSatisfy { down[$0] == nil && copies[placement.volume]?.contains($0) == true }
  }
  private func report(of name: String) -> MachineReport {
    let zone = Self.zones[name] ?? ""
    var report = MachineReport(
      machine: .init(name: name, address: name, zone: zone, isFounder: name == zone), disk: "\(disks[name] ?? 0)")
    report.runsEtcd = catalog.machine(name)?.hasEtcd == true
    report.collected = catalog.machine(name)?.garbage ?? []
    report.used = used
    for cluster in catalog.clusters {
      guard let placement = cluster.placement, placement.activity != .stopped else { continue }
      let hasCopy = copies[placement.volume]?.contains(name) == true
      let isRebuilding = placement.rebuilding.contains(name)
      let isDone = hasCopy || bug == .leaverDeletesEarly
      report.volumes[placement.volume] =
        isRebuilding ? (isDone ? .complete : .open) : hasCopy || bug == .copiesAreNeverMissing ? .open : .missing
      for host in placement.hosts where host.machine == name {
        var entry = MachineReport.Host(name: host.name, network: cluster.network)
        entry.isRunning = placement.activity == .running
        entry.ports = HostPorts()
        entry.ports?.ports = [10: 1]
        if host == placement.hosts.first(where: { down[$0.machine] == nil }) { entry.ports?.writer = 10 }
        report.hosts.append(entry)
      }
    }
    return report
  }

  /// Runs the plan once, and then does what the workers and the storage nodes would.
  mutating func step() {
    seconds += 1
    var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(20), nonce: "\(seconds)x")
    plan.decide()
    catalog = plan.catalog
    used = []
    for machine in catalog.machines { for volume in machine.garbage { copies[volume]?.remove(machine.name) } }
    for (index, cluster) in catalog.clusters.enumerated() {
      guard var placement = cluster.placement else { continue }
      if placement.activity == .running, seconds % 4 == 0 {
        copies[placement.volume]?.formUnion(placement.rebuilding.filter { down[$0] == nil })
      }
      let isNeeded = !catalog.isPaused(cluster) || placement.maintenance != nil
      if isNeeded, placement.activity == .stopped { placement.begin() }
      if !isNeeded, placement.activity == .running {
        placement.activity = .stopping
        placement.isDegraded = !isComplete(placement) || !placement.rebuilding.isEmpty
      }
      catalog.clusters[index].placement = placement
    }
  }

  /// What must hold after every step.
  var violation: String? {
    let placements = catalog.clusters.compactMap(\.placement)
    if placements.count(where: { $0.maintenance != nil }) > PlacementPlan.maintenanceMax { return "too many runs" }
    if catalog.machines.filter(\.hasEtcd).map(\.zone).sorted() != ["a", "b", "c"] { return "a zone lacks etcd" }
    for placement in placements {
      if placement.machines.map({ Self.zones[$0] }) != ["a", "b", "c"] { return "a volume is not in three zones" }
      if placement.isLost || copies[placement.volume]?.count ?? 0 < 2 { return "a volume has too few copies" }
      let hasEveryZone = Set((copies[placement.volume] ?? []).map { Self.zones[$0] }).count == 3
      if disks.isEmpty, !hasEveryZone { return "a copy was deleted before it had moved" }
    }
    return nil
  }
  /// What must hold when the machines have had time to repair.
  var shortcoming: String? {
    for cluster in catalog.clusters {
      guard let placement = cluster.placement, isComplete(placement), !placement.isDegraded else {
        return "\(cluster.id) lacks a copy"
      }
      guard cluster.serverless?.minimum != 0 else {
        if placement.activity != .stopped { return "\(cluster.id) has not paused" }
        continue
      }
      let hosts = placement.hosts.filter { down[$0.machine] == nil && catalog.machine($0.machine)?.state == .active }
      if hosts.map(\.instance).sorted() != cluster.instances.map(\.id) { return "\(cluster.id) lacks a host" }
    }
    return catalog.machines.contains { $0.state == .removing } ? "a removal has not finished" : nil
  }

  /// Injects one fault after another, with time for repair between them, and returns the first problem.
  static func run(seed: UInt64, bug: Bug? = nil) throws -> String? {
    var (fleet, state) = (try SimulatedFleet(bug: bug), seed)
    func random(_ count: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(state >> 33) % count
    }
    for _ in 0..<4 {
      let name = names[random(names.count)]
      let hasSpare = fleet.catalog.machines.contains {
        $0.name != name && $0.zone == zones[name] && $0.state == .active
      }
      let (fault, duration) = (random(4), UInt64(1 + random(40)))
      if fault == 3 {
        fleet.catalog.update(machine: name) { if $0.state == .active, hasSpare { $0.state = .removing } }
      } else if fleet.catalog.machine(name)?.state == .active {
        fleet.down[name] = fleet.seconds
      }
      for second in 1...160 as ClosedRange<UInt64> {
        if second == duration, fleet.down.removeValue(forKey: name) != nil, fault == 2 {
          fleet.disks[name, default: 0] += 1
          for volume in fleet.copies.keys { fleet.copies[volume]?.remove(name) }
        }
        if second < 40, random(5) == 0 { fleet.used = ["127.1.\(random(7))"] }
        fleet.step()
        if let violation = fleet.violation { return violation }
      }
      if let shortcoming = fleet.shortcoming { return shortcoming }
    }
    return nil
  }
}

@Suite struct PlacementTests {
  @Test(arguments: 1...20 as ClosedRange<UInt64>)
  func everyClusterKeepsItsCopiesAndInstances(seed: UInt64) throws {
    let problem = try SimulatedFleet.run(seed: seed)
    #expect(problem == nil)
  }
  @Test func clientsOfAResumedClusterWaitUntilItsFormerHostsHaveStopped() throws {
    var catalog = try SimulatedFleet(bug: nil).catalog
    for activity in [ClusterPlacement.Activity.stopping, .running] {
      catalog.clusters[2].placement?.activity = activity
      let routes = try #require(catalog.orders()["a"]).routes.filter { $0.network == catalog.clusters[2].network }
      #expect(Set(routes.map(\.isPaused)) == [activity == .stopping])
    }
  }
  @Test func plantedBugsAreFound() throws {
    for bug in SimulatedFleet.Bug.allCases {
      #expect(try (1...20).contains { try SimulatedFleet.run(seed: $0, bug: bug) != nil }, "\(bug) was not found")
    }
  }
}

@Suite struct ServiceCatalogTests {
  @Test func anOutdatedCatalogIsUsedOnlyIfNoMachineCanHaveTheCurrentOne() throws {
    var catalog = Catalog()
    catalog.revision = 7
    let all = ["a", "b", "c"]
    #expect(try catalog.checkIsCurrent(7, responding: ["a", "b"], invited: all) == nil)
    #expect(throws: ControlError.self) { try catalog.checkIsCurrent(9, responding: ["a", "b"], invited: all) }
    #expect(try catalog.checkIsCurrent(9, responding: all, invited: all)?.contains("last 2 changes") == true)
  }
  @Test func namesFromAPatternAreValidAndDistinct() throws {
    for text in ["*", "rds.*.svc", "*-x.svc", "R*.svc", "*..svc", "**.svc", "*.a b", ""] {
      #expect(NameTemplate(text) == nil, "\(text)")
    }
    let template = try #require(NameTemplate("rds-*.shop.svc"))
    #expect(template.name("orders--ro") == "rds-orders--ro.shop.svc")
    let names = ["", "--ro"].map { template.name(String(repeating: "a", count: 63) + $0) }
    #expect(names[0] != names[1] && names.allSatisfy { NameTemplate.isLabel(String($0.prefix { $0 != "." })) })
  }
}
