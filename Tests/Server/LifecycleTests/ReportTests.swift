import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// What operators are told about a running cluster whose two instances have hosts on the machines `one` and `two`.
@Suite struct ReportTests {
  private static let machines: [String] = ["one", "two", "three"]
  private var catalog: Catalog = Catalog()
  private var view: FleetView = FleetView(now: 0)
  private var reports: [MachineReport] { Self.machines.compactMap { view.machines[$0]?.report } }

  init() throws {
    for (name, zone) in zip(Self.machines, ["a", "b", "c"]) {
      var report = MachineReport(machine: .init(name: name, address: name, zone: zone, isFounder: true), disk: "1")
      report.freeBytes = 1 << 40
      view.machines[name] = .init(report: report, silence: .zero, uptime: .seconds(600))
    }
    var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(600), nonce: "")
    plan.decide()
    catalog = plan.catalog
    var cluster = ClusterRecord(
      id: "shop-00000000", region: "eu-west-1", identifier: "shop", created: 0, engine: "postgresql",
      engineVersion: "15", network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")
    cluster.instances = [1, 2].map { (number: Int) -> InstanceRecord in
      InstanceRecord(
        id: "shop-\(number)-abcdef01", identifier: "shop-\(number)", created: 0, host: 9 + number,
        instanceClass: "db.t4g.medium", zone: "c")
    }
    catalog.clusters = [cluster]
    try catalog.placeVolume(of: cluster.id, replication: "full-and-tail", view)
    catalog.clusters[0].placement?.isNew = false
    catalog.clusters[0].placement?.begin()
    catalog.clusters[0].placement?.hosts = [
      .init(name: "h21456a911", machine: "one", instance: "shop-1-abcdef01"),
      .init(name: "he954117b1", machine: "two", instance: "shop-2-abcdef01"),
    ]
    let volume: String = try #require(catalog.clusters[0].placement).volume
    for name in Self.machines { view.machines[name]?.report?.volumes[volume] = .open }
  }

  // MARK: Names

  @Test(arguments: [
    (
      "after the loss of he954117b1 or c, commits would stop",
      "after the loss of machine three or two, commits would stop"
    ),
    ("after the loss of any machine, commits would stop", "after the loss of any machine, commits would stop"),
    ("host he954117b1 has been unreachable for 3 s", "instance shop-2 on machine two has been unreachable for 3 s"),
    ("the writer's host h21456a911 is unreachable", "the writer on machine one is unreachable"),
    ("h21456a911: starting shop-1-abcdef01", "instance shop-1 on machine one: starting shop-1"),
    ("host h0000000a1 has been unreachable for 3 s", "another instance has been unreachable for 3 s"),
    ("storage node node-5 in zone c is down", "storage node node-5 on machine three is down"),
    ("it has exited; /s/hosts/h21456a911/up.log ends with: x", "it has exited; its log ends with: x"),
    ("cannot read /s/hosts/h21456a911/cluster.json", "cannot read /s/hosts/h21456a911/cluster.json"),
  ])
  func messagesNameInstancesAndMachines(message: String, expected: String) {
    let names: HostNames = HostNames()
    names.learn(from: catalog)
    #expect(names.describing(message, of: catalog.clusters[0]) == expected)
  }

  @Test mutating func aReplacedHostKeepsItsDescription() {
    let names: HostNames = HostNames()
    names.learn(from: catalog)
    catalog.clusters[0].placement?.hosts.removeLast()
    names.learn(from: catalog)
    #expect(names.describing("host he954117b1 has ended") == "instance shop-2 on machine two has ended")
  }

  @Test func aHostHasTheZoneOfItsMachine() {
    let orders: [String: MachineOrders] = catalog.orders()
    #expect(["one", "two"].map { orders[$0]?.hosts.first?.file?.instances.first?.zone } == ["a", "b"])
  }

  // MARK: Copies

  @Test mutating func onlyARecentCountConfirmsTheCopies() throws {
    let placement: ClusterPlacement = try #require(catalog.clusters[0].placement)
    let recent: (areComplete: Bool, age: Duration) = (true, .seconds(5))
    #expect(CopyState(of: placement, seen: recent, view) == .complete)
    #expect(CopyState(of: placement, seen: (false, .seconds(5)), view) == .lacking)
    #expect(CopyState(of: placement, seen: (true, .seconds(50)), view) == .unconfirmed)
    #expect(CopyState(of: placement, seen: nil, view) == .unconfirmed)
    view.machines["two"]?.uptime = .seconds(1)
    #expect(CopyState(of: placement, seen: recent, view) == .unconfirmed)
    view.machines["two"]?.report?.volumes[placement.volume] = .failed("its files are damaged")
    #expect(CopyState(of: placement, seen: recent, view) == .lacking)
  }

  @Test mutating func aStoppedClusterNeedsItsMachines() throws {
    var placement: ClusterPlacement = try #require(catalog.clusters[0].placement)
    placement.activity = .stopped
    #expect(CopyState(of: placement, seen: nil, view) == .complete)
    view.machines["two"]?.report?.hasDiskProblem = true
    #expect(CopyState(of: placement, seen: nil, view) == .unconfirmed)
    // The view has no report of a machine that the leader ignores.
    view.machines["two"] = .init(silence: .seconds(60))
    #expect(CopyState(of: placement, seen: nil, view) == .lacking)
  }

  // MARK: The leader

  private func reasons(quotesErrors: Bool = true) -> String {
    "\(MissingLeader(reports: reports, machines: Set(Self.machines), quotesErrors: quotesErrors))"
  }

  @Test mutating func fullDisksAreNamedInPlaceOfAReset() {
    for name in Self.machines { view.machines[name]?.report?.hasEtcdProblem = true }
    #expect(reasons().contains("reset-etcd"))
    for name in ["one", "two"] { view.machines[name]?.report?.freeBytes = 0 }
    #expect(reasons().contains("The disk of machine one is full") && reasons().contains("machine two is full"))
    #expect(!reasons().contains("reset-etcd") && !reasons().contains("machine three is full"))
  }

  @Test mutating func errorsAreNotQuotedToUnauthenticatedClients() {
    view.machines["one"]?.report?.leaderFailure = "s3://secret has several catalogs"
    view.machines["two"]?.report?.hasDiskProblem = true
    view.machines["two"]?.report?.problems = ["it cannot write, so it gets no instances: /secret: read-only"]
    #expect(
      reasons() == "Machine two cannot write to its disk: /secret: read-only. "
        + "The leader has failed on machine one: s3://secret has several catalogs.")
    #expect(!reasons(quotesErrors: false).contains("secret") && reasons(quotesErrors: false).contains("machine one"))
  }

  @Test mutating func anInterruptionIsPostedByOneLeader() {
    let second: UInt64 = 1_000_000_000
    view.machines["one"]?.report?.interruption = Interruption(time: 100 * second, term: 7)
    view.machines["two"]?.report?.interruption = Interruption(time: 102 * second)
    view.machines["three"]?.report?.interruption = Interruption(time: 101 * second, term: 6)
    var events: InterruptionEvents = InterruptionEvents()
    let first: [String] = events.messages(for: reports, among: Self.machines, term: 7)
    #expect(first.count == 1 && first[0].hasPrefix("Machines one, two are back."))
    let again: [String] = events.messages(for: reports, among: Self.machines, term: 7)
    #expect(again.isEmpty)
  }
}
