import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// A cluster whose indexes have version 2.36, with one instance that is requested in zone a.
@Suite struct CollationPlacementTests {
  private var catalog = Catalog()
  private var rounds = 0

  init() {
    var cluster = ClusterRecord(
      id: "c", region: "eu-west-1", identifier: "c", created: 0, engine: "postgresql", engineVersion: "15",
      network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")
    cluster.phase = .created
    cluster.instances = [
      InstanceRecord(id: "i", identifier: "i", created: 0, host: 10, instanceClass: "db.t4g.medium", zone: "a")
    ]
    cluster.placement = ClusterPlacement(
      volume: "v", port: 1, replication: "aurora", machines: ["a", "b", "c"], scrubbed: 0)
    cluster.placement?.begin()
    catalog.machines = []
    catalog.clusters = [cluster]
  }

  /// Runs the plan with the versions of the machines a, b and c, and returns the machines that then have a host.
  private mutating func place(_ versions: String?..., hasWriter: Bool = true) -> [String] {
    for _ in 0..<3 {
      var view = FleetView(now: 0)
      for (name, version) in zip(["a", "b", "c"], versions) {
        var report = MachineReport(machine: .init(name: name, address: name, zone: name, isFounder: true), disk: "")
        (report.collation, report.volumes) = (version, ["v": .open])
        for host in catalog.clusters[0].placement?.hosts ?? [] where host.machine == name {
          var ports = HostPorts()
          (ports.collation, ports.writer) = ("2.36", hasWriter && version == "2.36" ? 10 : nil)
          report.hosts.append(.init(name: host.name, network: "127.1.1", isRunning: true, ports: ports))
        }
        view.machines[name] = .init(report: report, silence: .zero)
      }
      rounds += 1
      var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(20), nonce: "\(rounds)x")
      plan.decide()
      catalog = plan.catalog
    }
    return catalog.clusters[0].placement?.hosts.map(\.machine) ?? []
  }

  @Test mutating func anInstanceMovesToAMachineThatCanServeIt() {
    #expect(place("2.41", "", "2.36") == ["c"])
    #expect(place(nil, "2.36", "2.41") == ["b"])
    #expect(place("2.41", "2.41", "2.41") == ["b"])
  }

  @Test mutating func theRequestedVersionWaitsUntilThereIsNoWriter() {
    var group = ParameterGroupRecord(
      region: "eu-west-1", kind: .cluster, name: "new", family: "aurora-postgresql15", description: "")
    group.parameters = ["borealis.collation_version": "2.41"]
    catalog.parameterGroups = [group]
    catalog.clusters[0].parameterGroup = "new"
    #expect(place("2.36", "2.36", "2.41") == ["a"])
    #expect(place("2.36", "2.36", "2.41", hasWriter: false) == ["c"])
  }

  @Test mutating func newDatabasesKeepTheFormerLocaleWhileAMachineRunsAnOlderRelease() {
    _ = place("2.36", nil, "2.36")
    #expect(!ClusterTarget(catalog.clusters[0], in: catalog).network.sortsAsAurora)
    _ = place("2.36", "", "2.36")
    #expect(ClusterTarget(catalog.clusters[0], in: catalog).network.sortsAsAurora)
  }
}
