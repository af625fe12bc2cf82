import Borealis
import Foundation
import Testing

@Suite struct MachineLossTests {
  private struct Facts {
    var status: ClusterStatus
    var fleet: FleetStatus
  }
  private static let names = ["a", "b", "c"]

  /// Three machines, as `borealis join` sets them up.
  private func healthy() throws -> Facts {
    let nodes = (0..<6).map { number in
      """
      {"identifier": "n\(number)", "zone": "\(Self.names[number % 3])", "isRunning": true, "segments": 1,
       "usedBytes": 1, "lagRecords": 0, "address": "db-\(Self.names[number % 3]):7400"}
      """
    }
    let text = """
      {"identifier": "shop", "engine": "sqlite", "replication": "\(AuroraPolicy().name)", "epoch": 1, "vdl": 9,
       "groups": 1, "endpoints": [], "failovers": [], "nodes": [\(nodes.joined(separator: ","))],
       "instances": [{"identifier": "w", "role": "writer", "state": "available", "zone": "a", "size": "",
         "memoryBytes": 0, "tier": 1, "connections": 0, "connectionsMax": 1, "commits": 0, "commitNanoseconds": 0,
         "queries": 0}], "release": "0.6.0",
       "redundancy": {"requiredCopies": 6, "availableCopies": 6, "hasWriteQuorum": true, "criticalMachines": []}}
      """
    var fleet = FleetStatus(controllers: [], etcdMembers: [])
    for name in Self.names {
      var (host, member) = (
        FleetStatus.Host(name: name, machine: "db-\(name)"), StoreMemberHealth(address: "db-\(name):7402")
      )
      (host.isReachable, host.canRunWriter, member.isHealthy, member.version) = (true, true, true, "3.4.23")
      fleet.hosts.append(host)
      fleet.controllers?.append(.init(machine: "db-\(name)", hostName: name, release: "", reachesEtcd: true))
      fleet.etcdMembers?.append(.init(member))
    }
    return Facts(status: try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8)), fleet: fleet)
  }
  private func described(_ change: (inout Facts) -> Void) throws -> ClusterStatus {
    var facts = try healthy()
    change(&facts)
    facts.status.describeFleet(facts.fleet, localHost: "a")
    return facts.status
  }
  /// What each machine's loss would lack, such as `a:etcd b:etcd?`, where the question mark means uncertain.
  private func lacks(_ change: (inout Facts) -> Void) throws -> String {
    let machines = try described(change).fleet?.machines ?? []
    return machines.flatMap { machine in
      machine.loss.reasons.map { "\(machine.name):\($0.component)\($0.isCertain ? "" : "?")" }
    }.joined(separator: " ")
  }

  @Test func aHealthyFleetSurvivesTheLossOfAnyMachine() throws {
    let status = try described { _ in }
    let fleet = try #require(status.fleet)
    #expect(fleet.nextFailure.outcome == .survived && fleet.machines.map(\.name) == Self.names)
    #expect(fleet.machine("a")?.isLocal == true && fleet.machine("db-b")?.isLocal == false)
    #expect(fleet.machine("c")?.storageNodes == ["n2", "n5"])
  }
  @Test func etcdNeedsAMajorityAndNoAlarm() throws {
    #expect(try lacks { $0.fleet.etcdMembers?[2].isHealthy = false } == "a:etcd b:etcd")
    #expect(try lacks { $0.fleet.etcdMembers?[2].isHealthy = nil } == "a:etcd? b:etcd?")
    #expect(try lacks { $0.fleet.etcdMembers?[2].isVoter = false } == "a:etcd b:etcd")
    #expect(try lacks { $0.fleet.etcdMembers?[0].alarms = ["NOSPACE"] } == "a:etcd b:etcd c:etcd")
    #expect(try lacks { $0.fleet.etcdMembers = nil } == "a:etcd? b:etcd? c:etcd?")
    #expect(try lacks { $0.fleet.etcdMembers?[1].machine = "db-a" } == "a:etcd")
    // The member at the unknown address may be on machine a.
    let renamed = try lacks {
      ($0.fleet.etcdMembers![0].machine, $0.fleet.etcdMembers![2].isHealthy) = ("10.0.0.1", false)
    }
    #expect(renamed == "10.0.0.1:etcd a:etcd? b:etcd")
  }
  @Test func aFailoverNeedsAHostAndAController() throws {
    #expect(try lacks { $0.fleet.controllers?.removeLast() } == "")
    #expect(try lacks { $0.fleet.controllers?.removeLast(2) } == "a:controller")
    #expect(try lacks { for i in 1...2 { $0.fleet.controllers?[i].reachesEtcd = false } } == "a:controller")
    #expect(try lacks { for i in 0...2 { $0.fleet.controllers?[i].machine = nil } } == "")
    #expect(try lacks { $0.fleet.controllers = nil } == "a:controller? b:controller? c:controller?")
    #expect(try lacks { $0.fleet.hosts[1].isReachable = false } == "")
    #expect(try lacks { ($0.fleet.hosts[1].isReachable, $0.fleet.hosts[2].canRunWriter) = (false, false) } == "a:host")
    #expect(try lacks { ($0.fleet.hosts[1].isReachable, $0.fleet.hosts[2].canRunWriter) = (false, nil) } == "a:host?")
    let apart = try lacks {
      ($0.fleet.hosts[1].unreachableNodes, $0.fleet.hosts[2].unreachableNodes) = (["n2"], ["n1"])
    }
    #expect(apart == "a:host")
  }
  @Test func copiesThatWereNotCountedAreUncertain() throws {
    #expect(try lacks { $0.status.redundancy = nil } == "a:storage? b:storage? c:storage?")
  }
  @Test func theHealthCheckUsesTheVerdict() throws {
    func findings(_ change: (inout Facts) -> Void) throws -> [HealthCheck.Finding] {
      HealthCheck().findings(in: HealthCheck.Observation(try described(change), now: 0))
        .filter { !$0.reason.hasPrefix("backup") && !$0.reason.hasPrefix("disk") }
    }
    #expect(try findings { _ in }.isEmpty)
    let storage = try findings { $0.status.redundancy?.criticalMachines = ["db-a", "db-b"] }
    #expect(storage.map(\.reason) == ["next-failure-not-survived"])
    #expect(storage.first?.message.hasPrefix("after the loss of a or b, too few") == true)
    let member = try findings { $0.fleet.etcdMembers?[1].isHealthy = false }
    #expect(member.map(\.reason) == ["etcd-member-unreachable", "next-failure-not-survived"])
    #expect(try findings { $0.fleet.etcdMembers?[1].alarms = ["NOSPACE"] }.first?.reason == "etcd-alarm")
    #expect(try findings { $0.fleet.controllers = nil }.map(\.reason) == ["next-failure-unknown"])
    #expect(try findings { $0.fleet.hosts[1].writerPortProblem = "x" }.map(\.reason) == ["writer-port-unreachable"])
  }
  @Test func addressesNameTheirMachine() {
    let addresses = ["DB1:7400", "[::1]:7402", "10.0.0.1:5432", "db1", "[::1]"]
    #expect(addresses.map(FleetStatus.machine(at:)) == ["db1", "::1", "10.0.0.1", "db1", "::1"])
  }
}
