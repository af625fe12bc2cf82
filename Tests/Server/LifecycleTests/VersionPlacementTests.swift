import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import Testing

@testable import BorealisLifecycle

/// A service of three machines whose hosts apply the engine's rules to what the placement tells them.
private struct VersionedService {
  static let (old, new): (String, String) = ("15.18", "15.20")
  static let names: [String] = ["a", "b", "c"]

  var catalog: Catalog = Catalog()
  var installed: [String: String] = ["a": old, "b": old, "c": old]
  var lost: String?
  /// The oldest version that may write to the volume.
  var required: MinorVersion
  var writer: ClusterPlacement.Host?
  private var rounds: Int = 0

  var placement: ClusterPlacement? { catalog.clusters[0].placement }
  var machines: [String] { placement?.hosts.map(\.machine).sorted() ?? [] }

  init(instances: Int, required: String = "15.0") throws {
    self.required = try #require(MinorVersion(required))
    var cluster: ClusterRecord = ClusterRecord(
      id: "c", region: "eu-west-1", identifier: "c", created: 0, engine: "postgresql", engineVersion: "15",
      network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")
    cluster.phase = .created
    cluster.instances = Self.names.prefix(instances).enumerated().map {
      InstanceRecord(id: $1, identifier: $1, created: 0, host: 10 + $0, instanceClass: "db.t4g.medium", zone: $1)
    }
    cluster.placement = ClusterPlacement(volume: "v", port: 1, replication: "aurora", machines: Self.names, scrubbed: 0)
    cluster.placement?.begin()
    catalog.machines = []
    catalog.clusters = [cluster]
  }

  /// Runs the plan until it is settled; a cluster without a writer gets one on any host that accepts the role.
  mutating func settle(using random: inout DeterministicGenerator) {
    for _ in 0..<8 {
      rounds += 1
      var plan = PlacementPlan(catalog: catalog, view: view, replaceAfter: .seconds(600), nonce: "\(rounds)x")
      plan.decide()
      catalog = plan.catalog
      let hosts: [ClusterPlacement.Host] = (placement?.hosts ?? []).filter { $0.machine != lost }
      if let writer, hosts.contains(writer) { continue }
      writer = hosts.filter { refusal(on: $0.machine) == nil }.randomElement(using: &random)
      if let own = writer.flatMap({ MinorVersion(installed[$0.machine] ?? "") }) { required = max(required, own.floor) }
    }
  }
  func refusal(on machine: String) -> String? {
    guard let own = MinorVersion(installed[machine] ?? ""), own >= required else { return "it is outdated" }
    let sites: [WriterSite] = ClusterTarget(catalog.clusters[0], in: catalog).network.service?.versionSites ?? []
    return own.isHeldBack(required: required, among: sites) ? "it is held back" : nil
  }
  private var view: FleetView {
    var view: FleetView = FleetView(now: 0)
    for name in Self.names {
      var report = MachineReport(machine: .init(name: name, address: name, zone: name, isFounder: true), disk: "")
      report.volumes = ["v": .open]
      report.facts = MachineFacts(engines: [.init(name: "postgresql", series: "15", version: installed[name] ?? "")])
      for host in placement?.hosts ?? [] where host.machine == name {
        var ports: HostPorts = HostPorts()
        (ports.requiredVersion, ports.writer) = ("\(required)", host == writer ? 10 : nil)
        if writer != nil { ports.ports = [10: 1] }
        var found = MachineReport.Host(name: host.name, network: "127.1.1", isRunning: true, ports: ports)
        if writer == nil { found.serverFailure = refusal(on: name) }
        report.hosts.append(found)
      }
      view.machines[name] = .init(report: report, silence: name == lost ? .seconds(60) : .zero)
    }
    return view
  }
}

@Suite struct VersionPlacementTests {
  private var random: DeterministicGenerator = DeterministicGenerator(seed: 1)

  @Test mutating func aNewWriterAvoidsTheOnlyUpdatedZoneUnlessItsVolumeNeedsIt() throws {
    var service: VersionedService = try VersionedService(instances: 1)
    service.installed["a"] = VersionedService.new
    service.settle(using: &random)
    #expect(service.writer?.machine == "b" && service.required.description == "15.0")

    service = try VersionedService(instances: 1, required: VersionedService.new)
    service.installed["c"] = VersionedService.new
    service.settle(using: &random)
    #expect(service.writer?.machine == "c")
  }

  @Test mutating func aReaderThatCouldNotTakeOverMovesToAMachineThatCould() throws {
    var service: VersionedService = try VersionedService(instances: 2)
    service.settle(using: &random)
    service.installed["a"] = VersionedService.new
    service.required = try #require(MinorVersion(VersionedService.new))
    service.writer = service.placement?.hosts.first { $0.machine == "a" }
    service.settle(using: &random)
    #expect(service.machines == ["a", "b"])
    service.installed["c"] = VersionedService.new
    service.settle(using: &random)
    #expect(service.machines == ["a", "c"])
  }

  @Test mutating func aHarmlessDifferenceMovesNothing() throws {
    for versions in [["15.19", "15.1", "15.18"], ["15.20", "15.22", "15.21"]] {
      var service: VersionedService = try VersionedService(instances: 2)
      service.installed = Dictionary(uniqueKeysWithValues: zip(VersionedService.names, versions))
      service.settle(using: &random)
      #expect(service.machines == ["a", "b"] && service.writer != nil)
      #expect((service.placement?.versionSites == nil) == versions.contains(VersionedService.new))
    }
  }

  @Test mutating func aHostHoldsBackAnUpdateThatTheLeaderHasNotSeen() throws {
    var service: VersionedService = try VersionedService(instances: 1)
    service.settle(using: &random)
    service.installed["a"] = VersionedService.new
    #expect(service.refusal(on: "a") == "it is held back")
  }

  /// The machines are updated in a random order, while writers restart and single machines fail.
  @Test func theWriterSurvivesTheLossOfAnyMachineDuringAnUpdate() throws {
    for seed: UInt64 in 0..<30 {
      var random: DeterministicGenerator = DeterministicGenerator(seed: seed)
      var service: VersionedService = try VersionedService(instances: .random(in: 1...3, using: &random))
      for name in VersionedService.names.shuffled(using: &random) {
        service.installed[name] = VersionedService.new
        for _ in 0..<3 {
          service.lost = ([nil] + VersionedService.names).randomElement(using: &random) ?? nil
          if Bool.random(using: &random) { service.writer = nil }
          service.settle(using: &random)
          #expect(service.writer != nil, "seed \(seed)")
          let updated: Int = service.installed.values.count { $0 == VersionedService.new }
          #expect(updated >= 2 || service.required.description == "15.0", "seed \(seed)")
        }
      }
    }
  }
}
