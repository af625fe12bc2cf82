import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// Three running clusters on the machines a, b and c, and the empty machines d and e in zone a.
@Suite struct VolumeMoveTests {
  private static let gibibyte: UInt64 = 1 << 30
  private var catalog = Catalog()
  private var view = FleetView(now: 0)

  init() throws {
    for name in ["a", "b", "c"] { join(name, zone: name, free: 5) }
    for (name, size) in [("small", 1), ("shop", 20), ("huge", 60)] as [(String, UInt64)] {
      var cluster = ClusterRecord(
        id: "\(name)-id", region: "eu-west-1", identifier: name, created: 0, engine: "postgresql", engineVersion: "15",
        network: "127.1.\(size)", port: 5432, backupLocation: "/backup", masterUsername: "master")
      cluster.phase = .created
      catalog.clusters.append(cluster)
      try catalog.placeVolume(of: cluster.id, replication: "full-and-tail", view)
      catalog.update(cluster: cluster.id) { ($0.placement!.isNew, $0.placement!.activity) = (false, .running) }
      let volume: String = try placement(name).volume
      for machine in ["a", "b", "c"] { view.machines[machine]?.report?.largestVolumes?[volume] = size * Self.gibibyte }
    }
    join("d", zone: "a", free: 65)
    join("e", zone: "a", free: 21)
  }

  private mutating func join(_ name: String, zone: String, free: UInt64) {
    var report = MachineReport(
      machine: .init(name: name, address: name, zone: zone, isFounder: name == zone), disk: "1")
    (report.freeBytes, report.totalBytes, report.largestVolumes) = (free * Self.gibibyte, 100 * Self.gibibyte, [:])
    view.machines[name] = .init(report: report, silence: .zero)
    decide()
  }
  private mutating func decide() {
    var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(600), nonce: "x")
    plan.decide()
    catalog = plan.catalog
  }
  private func placement(_ name: String) throws -> ClusterPlacement {
    try #require(catalog.cluster(id: "\(name)-id")?.placement)
  }
  private var remedy: String { catalog.remedy(forFilling: "a", limit: .percent(10), view) }
  /// Returns the target of a move that has begun, or the reason why it was refused without a change.
  private mutating func move(_ name: String, from source: String = "a", to target: String? = nil) -> String {
    let before: Catalog = catalog
    do { return try catalog.moveVolume(of: name, from: source, to: target, view)?.target ?? "" } catch {
      #expect(catalog == before)
      return error.description
    }
  }
  private mutating func completeCopy(of name: String, on machine: String) throws {
    let volume: String = try placement(name).volume
    view.machines[machine]?.report?.volumes[volume] = .complete
    decide()
  }

  @Test mutating func onlyTheMachineAtFaultLacksCopies() throws {
    let volume: String = try placement("shop").volume
    func lacking() -> [String] {
      ["a", "b", "c", "d"].filter { view.lacksCopies(on: $0, of: catalog.clusters.compactMap(\.placement)) }
    }
    func report(_ states: MachineReport.Volume...) -> [String] {
      for (name, state) in zip(["a", "b", "c"], states) { view.machines[name]?.report?.volumes[volume] = state }
      return lacking()
    }
    #expect(report(.open, .failed("a bad disk"), .missing) == ["b", "c"])
    #expect(report(.failed("no key"), .failed("no key"), .failed("no key")) == [])
    #expect(report(.open, .open, .open) == [])
    let target: String = move("shop")
    #expect(target == "d" && lacking() == [])
    catalog.update(cluster: "shop-id") { $0.placement?.leaving = [] }
    view.machines["b"]?.report?.hasDiskProblem = true
    #expect(lacking() == ["b", "d"])
  }

  @Test mutating func theFormerMachineKeepsItsCopyUntilTheNewOneIsComplete() throws {
    let targets: [String] = [move("shop"), move("shop")]
    let volume: String = try placement("shop").volume
    decide()
    #expect(targets == ["d", ""] && catalog.machines.flatMap(\.garbage).isEmpty)
    #expect(catalog.orders()["a"]?.volumes.contains { $0.name == volume } == true)
    #expect(catalog.orders()["d"]?.volumes.first?.rebuildFrom?.count == 3)
    try completeCopy(of: "shop", on: "d")
    #expect(try placement("shop").machines == ["d", "b", "c"] && catalog.machine("a")?.garbage == [volume])
    #expect(try catalog.progressOfMove(of: "shop", from: "a", view) == "machine a is deleting its copy")
    view.machines["a"]?.report?.collected = [volume]
    decide()
    #expect(try catalog.progressOfMove(of: "shop", from: "a", view) == nil)
  }

  @Test mutating func aMoveThatCouldNotFinishIsRefused() {
    var refusals: [(said: String, expected: String)] = [
      (move("blog"), "no cluster 'blog'"), (move("shop", from: "x"), "no machine 'x'"),
      (move("shop", to: "b"), "another machine of zone a"), (move("shop", to: "a"), "another machine of zone a"),
      (move("shop", from: "b"), "no other machine of zone b"), (move("huge", to: "e"), "of free space"),
      (move("shop", from: "d", to: "e"), "is on the machines a, b, c"),
    ]
    view.machines["b"]?.silence = .seconds(6)
    refusals.append((move("shop"), "machine b does not respond"))
    view.machines["b"]?.silence = .zero
    refusals += [(move("shop"), "d"), (move("shop", from: "d"), "being moved"), (move("huge"), "of free space")]
    var twin: ClusterRecord = ClusterRecord(
      id: "twin-id", region: "eu-north-1", identifier: "small", created: 0, engine: "postgresql", engineVersion: "15",
      network: "127.1.9", port: 5432, backupLocation: "/backup", masterUsername: "master")
    twin.phase = .created
    catalog.clusters.append(twin)
    refusals += [(move("small"), "small-id for eu-west-1, or twin-id for eu-north-1"), (move("twin-id"), "no volume")]
    for (said, expected) in refusals { #expect(said.contains(expected)) }
  }

  @Test mutating func anEncryptedVolumeMovesOnlyToAMachineThatHasItsKey() {
    catalog.keys = ["orders": "file:/key"]
    catalog.update(cluster: "small-id") { $0.keyName = "orders" }
    view.machines["d"]?.report?.facts = MachineFacts(keys: [.init(reference: "file:/key", failure: "it is missing")])
    let answers: [String] = [move("small", to: "d"), move("small")]
    #expect(answers[0].contains("machine d cannot use the cluster's key") && answers[1] == "e")
  }

  @Test(arguments: [true, false]) mutating func aVolumeReturnsIfItsTargetIsLost(isRequested: Bool) throws {
    _ = move("shop")
    view.machines["d"]?.silence = .seconds(isRequested ? 6 : 600)
    if isRequested { _ = move("shop", from: "d") } else { decide() }
    let returning: ClusterPlacement = try placement("shop")
    #expect(returning.machines == ["a", "b", "c"] && returning.rebuilding == ["a"] && returning.leaving == ["d"])
    var progress: String?
    do { progress = try catalog.progressOfMove(of: "shop", from: "a", view) } catch { progress = error.description }
    #expect(progress?.hasPrefix("the volume has returned to machine a") == true)
    try completeCopy(of: "shop", on: "a")
    #expect(catalog.machine("a")?.garbage == [] && catalog.machine("d")?.garbage == [returning.volume])
  }

  @Test mutating func theAdviceNamesTheLargestVolumeThatLeavesEnoughSpaceOnTheTarget() {
    #expect(remedy.hasPrefix("`borealis machine move DIRECTORY a shop` moves 20") && remedy.hasSuffix("machine d"))
    #expect(catalog.remedy(forFilling: "b", limit: .percent(10), view).hasSuffix("add a machine to zone b"))
    view.machines["d"]?.silence = .seconds(6)
    #expect(remedy.contains("a small`") && remedy.hasSuffix("machine e"))
    _ = move("small")
    #expect(remedy == "the volume of cluster small is moving to another machine")
  }
}
