import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// Single decisions for a running cluster with one instance of 1 GiB, on three machines with 2 GiB each.
@Suite struct PlacementDecisionTests {
  private var catalog = Catalog()
  private var view = FleetView(now: 0)
  private var placement: ClusterPlacement? { catalog.clusters[0].placement }

  init() throws {
    for name in ["a", "b", "c"] {
      var report = MachineReport(machine: .init(name: name, address: name, zone: name, isFounder: true), disk: "1")
      report.memory = 2 << 30
      view.machines[name] = .init(report: report, silence: .zero)
    }
    decide()
    var cluster = ClusterRecord(
      id: "shop", region: "eu-west-1", identifier: "shop", created: 0, engine: "postgresql", engineVersion: "15",
      network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")
    cluster.instances = [
      InstanceRecord(id: "one", identifier: "one", created: 0, host: 10, instanceClass: "db.t4g.medium", zone: "a")
    ]
    cluster.instances[0].memoryLimit = 1024
    (cluster.phase, cluster.readerScaling) = (.created, "0-8 cpu 0.6")
    catalog.clusters = [cluster]
    try catalog.placeVolume(of: "shop", replication: "full-and-tail", view)
    catalog.clusters[0].placement?.isNew = false
    catalog.clusters[0].placement?.begin()
  }

  /// Returns the failures that the plan posts.
  @discardableResult
  private mutating func decide(after seconds: UInt64 = 1) -> [String] {
    view.now += seconds * 1_000_000_000
    var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(600), nonce: "\(view.now)")
    plan.decide()
    catalog = plan.catalog
    return plan.events.filter { $0.category == "failure" }.map(\.message)
  }

  @Test mutating func readersSpreadOverTheMachinesUntilTheBudgetIsUsed() {
    view.readerDemands["shop"] = .init(readers: 8)
    let failures = decide() + decide()
    #expect(failures.count == 1 && placement?.scaledReaders.count == 3)
    #expect(Set(placement?.hosts.map(\.machine) ?? []).count == 3)
  }

  @Test mutating func aSurplusReaderGetsNoNewClientsAndWaitsForItsOldOnes() {
    for readers in [2, 1, 1] {
      view.readerDemands["shop"] = .init(readers: readers)
      decide(after: 60)
    }
    #expect(placement?.hosts.count == 3 && catalog.orders()["a"]?.routes[1].targets == [10, 31])
    view.readerDemands["shop"]?.unused = ["shop-auto-2"]
    decide()
    #expect(placement?.hosts.map(\.instance) == ["one", "shop-auto-1"])
  }

  @Test mutating func theLastCopyIsKeptUntilAnotherDiskReturns() throws {
    let volume = try #require(placement?.volume)
    for name in ["a", "b", "c"] { view.machines[name]?.report?.volumes[volume] = name == "c" ? .open : .missing }
    let failures = decide() + decide()
    #expect(failures.count == 1 && placement?.lacksQuorum == true && placement?.isLost == false)
    #expect(catalog.machines.flatMap(\.garbage).isEmpty && placement?.rebuilding == [])
    view.machines["b"]?.report?.volumes[volume] = .open
    decide()
    #expect(placement?.lacksQuorum == nil && placement?.rebuilding == ["a"])
  }

  @Test mutating func aVolumeThatWasRolledBackFailsUntilAWriterRuns() throws {
    decide()
    let host = try #require(placement?.hosts.first)
    var report = MachineReport.Host(name: host.name, network: "127.1.1")
    report.serverFailure = "the volume was rolled back; claim DIR/clusters/RESOURCE_ID"
    view.machines[host.machine]?.report?.hosts = [report]
    let failures = decide() + decide()
    #expect(failures.count == 1 && failures[0].hasSuffix("DIR/clusters/shop"))
    #expect(placement?.isUnusable == true && placement?.hosts == [host])
    (report.serverFailure, report.ports) = (nil, HostPorts())
    report.ports?.writer = 10
    view.machines[host.machine]?.report?.hosts = [report]
    decide()
    #expect(placement?.isUnusable == false)
  }

  @Test mutating func theEncoderReusesOnlyUnchangedRecords() throws {
    var encoder = CatalogEncoder()
    for readers in [0, 0, 2] {
      view.readerDemands["shop"] = .init(readers: readers)
      decide()
      let text = try encoder.text(of: catalog)
      #expect(text == StoredJSON.encode(catalog) + "\n")
    }
  }
}
