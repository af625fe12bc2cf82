import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisMachines

/// `Tests/EndToEnd/Machines/changes.py` covers the commands, with hosts and etcd.
@Suite("Machines that are added and removed") struct FleetChangeTests {
  private func membership(_ name: String) throws -> (value: Membership, bytes: [UInt8]) {
    let path = try #require(Bundle.module.url(forResource: "Fixtures/" + name, withExtension: nil))
    let bytes = Array(try Data(contentsOf: path).dropLast())
    return (try #require(Membership(json: bytes)), bytes)
  }
  private func reserving(_ roster: Roster, _ address: String, claim: UInt32) -> Roster {
    var new = roster
    let places = new.newPlaces(at: new.machines.count, in: "b")
    new.machines.append(Roster.Machine(address: address, zone: "b", places: places, state: .reserved, claim: claim))
    return new
  }

  @Test func nodeFileOfFormat2() throws {
    let (file, bytes) = try membership("node-2.json")
    #expect(file.isValid && file.json == bytes && file.roster.members == [1, 2, 4])
    #expect(file.roster.topology.map(\.node.value) == [1, 8, 4, 11, 11_040, 11_041])
    #expect(file.roster.topology.map(\.zone.value) == [1, 2, 1, 2, 0, 0])
    #expect([0, 8, 1040, 11_041].map { file.roster.machine(of: NodeID($0)) } == [0, 2, 4, 4])
    var damaged = file
    damaged.roster.machines[4].places = [0, 3]
    #expect(!damaged.isValid)
  }

  @Test func onlyACompletedAdditionReplacesAReservationAndARemovalIsFinal() throws {
    let first = try membership("node-1.json").value.roster
    var (one, other) = (reserving(first, "one:1", claim: 1), reserving(first, "other:1", claim: 2))
    one.merge(other)
    #expect(one.machines[3].claim == 1 && one.topology == first.topology)
    other.set(nil, of: 3)
    one.merge(other)
    #expect(one == other && one.topology.count == 8)
    one.set(.removed, of: 3)
    for state in [Roster.Machine.State.draining, nil] { other.set(state, of: 3) }
    var stale = first
    for roster in [one, other] { stale.merge(roster) }
    other.merge(one)
    #expect(stale == one && other == one && one.topology == first.topology)
  }

  @Test("Many protection groups spread over machines that are added at once, and leave one that is removed")
  func spreading() async throws {
    try await TestMachines.with { machines in
      var volume = VolumeOptions()
      (volume.extentPages, volume.groupBytes) = (16, .kibibytes(256))
      volume.repair?.checkEvery = 100_000_000
      let seeds = machines.addresses
      func start() async throws -> Cluster {
        let cluster = try await Cluster.start(
          ClusterConfiguration("orders") {
            Storage(.nodes(seeds), volume: volume)
            Writer()
          })
        machines.atEnd { await cluster.stop() }
        return cluster
      }
      var cluster = try await start()
      try await cluster.makeTable()
      for id in 1...8 { try await cluster.patientWriter.execute("INSERT INTO t VALUES (?, randomblob(100000))", id) }

      async let first = Self.add("d", to: machines)
      async let second = Self.add("e", to: machines)
      try #require(try await first != second)
      let editor = try await onThread(throwing: {
        try FleetEditor(cluster: "orders", nodes: seeds, security: .loopback)
      })
      try await eventually("the three machines of zone a have equal shares") {
        let counts = editor.machines.filter { $0.zone == "a" }.map { $0.disk?.segments ?? 0 }.sorted()
        return counts.count == 3 && counts[0] >= 2 && counts[2] - counts[0] <= 1
      }

      let leaving = try #require(editor.machines.first { $0.name == "a" })
      try await onThread(throwing: { try editor.setDraining(true, leaving) })
      for id in 9...12 { try await cluster.patientWriter.execute("INSERT INTO t VALUES (?, randomblob(100000))", id) }
      try await eventually("no group uses the machine") {
        try await onThread(throwing: { try editor.remainingGroups(on: leaving) }) == 0
      }
      try await onThread(throwing: { try editor.remove(leaving) })

      // With one of the old machines left, every quorum needs the new ones, which the cluster has to find by itself.
      await cluster.stop()
      for machine in 0..<3 where seeds[machine] == leaving.address || machine == 1 { await machines.stopNode(machine) }
      cluster = try await start()
      try await cluster.insert(13)
      #expect(try await cluster.ids() == Array(1...13))
      let check = try await cluster.patientWriter.rows("PRAGMA integrity_check")
      #expect(try check.map { try $0.get(0, as: String.self) } == ["ok"])
    }
  }

  @Test func aBackendWithoutFreeBytesIsHealthyAndAcceptsSegments() async throws {
    struct Unmeasured: WrappingStorageBackend {
      let base: any StorageBackend
      var freeBytes: ByteCount? { nil }
    }
    NamedBackend.registered.withLock {
      $0["unmeasured"] = { place, _, path in
        Unmeasured(base: try FileStorageBackend(directory: "\(path)/data-\(place.node.value)"))
      }
    }
    try await TestMachines.with { machines in
      var configuration = ClusterConfiguration("orders") { Storage(.nodes(machines.addresses)) }
      configuration.storage.remoteBackend = "unmeasured:none"
      let cluster = try await Cluster.start(configuration)
      machines.atEnd { await cluster.stop() }
      try await eventually("no node lacks a measurement") {
        await cluster.status().nodes.allSatisfy { $0.isRunning && !$0.lacksDiskMeasurement }
      }
      _ = try await Self.add("d", to: machines)
      try await eventually("all machines accept segments") {
        cluster.fleet.access.machines().count(where: \.hasFreeSpace) == 4
      }
    }
  }

  /// Adds a machine to zone a, and returns the names of its nodes.
  private static func add(_ name: String, to machines: TestMachines) async throws -> [String] {
    try await onThread(throwing: {
      // The port must be known before the server starts, so it is on an address that no other test uses.
      let host = "127.\(Int.random(in: 2..<64)).\(Int.random(in: 0..<256)).\(Int.random(in: 1..<255))"
      let (address, path) = ("\(host):\(ListeningAddress.freePort(on: host) ?? 0)", "\(machines.directory)/\(name)")
      let editor = try FleetEditor(cluster: "orders", nodes: machines.addresses, security: .loopback)
      try editor.add(name, at: address, zone: "a", in: path)
      try editor.announce(path)
      let server = try NodeServer(NodeServer.Options(path, listening: address, zone: "a"))
      machines.atEnd { await onThread { server.stop() } }
      return editor.machines.first { $0.name == name }?.nodes ?? []
    })
  }
}
