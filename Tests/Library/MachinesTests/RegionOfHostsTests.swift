import BorealisGlobal
import BorealisLeadership
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisMachines

@Suite("Regions of several hosts") struct RegionOfHostsTests {
  /// Starts two hosts of a Region, of which the first holds the volume.
  private func start(_ name: String, on machines: TestMachines, following: [String] = []) async throws -> [ClusterHost]
  {
    _ = try ClusterKeys(machines.store, cluster: "orders").storeAssignment(
      WriterAssignment(term: 1, host: "one"), after: nil)
    var hosts: [ClusterHost] = []
    for host in ["one", "two"] {
      var options = ClusterHost.Options(host, nodes: machines.addresses)
      options.failover = ClusterHost.FailoverOptions(listening: "127.0.0.1:0", store: machines.store)
      options.region = RegionHost.Options(name, listening: "127.0.0.1:0")
      options.region?.following = following
      let started = try await ClusterHost.start(ClusterConfiguration("orders") { Writer() }, options)
      machines.atEnd { await started.cluster.stop() }
      hosts.append(started)
      try await eventually("\(host) of \(name) has joined") { started.region?.report.record != nil }
    }
    return hosts
  }
  /// Waits until the reader of a host shows these rows.
  private func expect(_ ids: [Int], on host: ClusterHost) async throws {
    try await eventually("the reader of \(host.name) shows \(ids)") {
      guard let own = host.cluster.offered.first?.member, own.isAvailable, own.role == .reader else { return false }
      let rows = try await host.cluster.instance(own.instance).rows("SELECT id FROM t ORDER BY id")
      return try rows.map { try $0.get(0) } == ids
    }
  }
  /// Returns whether the Region is the primary afterwards; a switchover is refused while the secondary is behind.
  private func switchOver(to name: String, askedOf region: RegionHost) async -> Bool {
    _ = try? await region.switchover(to: name)
    return region.record?.primary == name
  }
  private func lose(_ host: ClusterHost, on machines: TestMachines) throws {
    host.vanish()
    host.region?.rpc.close()
    try machines.startControl()
  }

  @Test func aPrimaryThatWasDownAsAWholeWaitsUntilAnyHostIsTold() async throws {
    try await TestMachines.with { machines in
      let before = try await start("eu", on: machines)
      try await before[1].cluster.makeTable()
      var options = RegionHost.Options("us", listening: "127.0.0.1:0")
      options.following = ["\(try #require(before[0].region?.rpc.transport.address))"]
      await (try RegionHost.start(ClusterConfiguration("orders") { Reader() }, options)).stop()
      for host in before { await host.cluster.stop() }

      let eu = try await start("eu", on: machines)
      let other = try #require(eu[1].region)
      try await eventually("the other host knows of the wait") { other.reasonForWaiting != nil }
      #expect(!eu[0].isWriting && eu[0].state.withLock { $0.report.state.duty } == .changes)
      try await other.failover(to: "eu", allowingLoss: true)
      try await eu[1].cluster.insert(1)
      #expect(other.status.generation == 1)
    }
  }

  @Test func hostFailoversAndASwitchoverLoseNothing() async throws {
    try await TestMachines.with { first in
      try await TestMachines.with { second in
        let eu = try await start("eu", on: first)
        try await eu[1].cluster.makeTable()
        try await eu[1].cluster.insert(1)
        let address = try #require(eu[1].region?.rpc.transport.address)
        let us = try await start("us", on: second, following: ["\(address)"])
        let (asked, other) = (try #require(us[1].region), try #require(eu[1].region))
        try await us[1].cluster.insert(2)
        try await expect([1, 2], on: us[1])
        #expect(try await us[1].cluster.reader.rows("SELECT count(*) FROM t")[0][0] == .integer(2))
        try await asked.setRecoveryPoint(.zero)

        try lose(us[0], on: second)
        try await eu[1].cluster.insert(3)
        try await expect([1, 2, 3], on: us[1])
        try await eventually("us has a new holder") { asked.holder == nil && asked.report.epoch > 0 }

        try await eventually("the switchover succeeds") { await switchOver(to: "us", askedOf: other) }
        try await eu[1].cluster.insert(4)
        try await expect([1, 2, 3, 4], on: eu[1])
        try await eventually("the switchover back succeeds") { await switchOver(to: "eu", askedOf: asked) }

        try lose(eu[0], on: first)
        try await eventually("eu has a new writer") { eu[1].isWriting }
        try await us[1].cluster.insert(5)
        try await expect([1, 2, 3, 4, 5], on: us[1])
        #expect(asked.status.regions.map(\.name) == ["eu", "us"] && asked.status.recoveryPointMilliseconds == 0)
      }
    }
  }
}
