import BorealisTestSupport
import BorealisSystem
import Testing

@testable import BorealisMachines

@Suite("A cluster on the storage nodes of other machines") struct NodesTests {
  @Test("The machines alone bring a cluster back, also after they were stopped, and with one of them away")
  func reopening() async throws {
    try await TestMachines.with { machines in
      #expect(machines.server(0)?.cluster == nil)
      let first = try await machines.cluster()
      try await first.makeTable()
      try await first.insert(1)
      let status = await first.status()
      #expect(status.nodes.count == 6 && Set(status.nodes.compactMap(\.address)) == Set(machines.addresses))
      #expect(machines.server(0)?.cluster == "orders")
      await first.stop()
      for i in 0..<3 { await machines.stopNode(i) }
      for i in 0..<2 { try await machines.startNode(i) }
      let second = try await machines.cluster()
      try await second.insert(2)
      #expect(try await second.ids() == [1, 2])
      #expect(await second.status().epoch > status.epoch)
    }
  }

  @Test func aSecondProcessAndAnotherClusterAreRefused() async throws {
    try await TestMachines.with { machines in
      let first = try await machines.cluster()
      try await first.makeTable()
      async let other = refusal { _ = try await machines.cluster("shop") }
      #expect(await refusal { _ = try await machines.cluster() }.contains("another process runs the cluster"))
      #expect(await other.contains("cluster 'orders'"))
      #expect(await refusal { try await machines.startNode(0) }.contains("another process runs the storage nodes"))
      try await first.insert(1)
      #expect(await first.failoverReports.isEmpty)
    }
  }

  @Test func tooFewZonesAreRefusedAndTheMachinesStayEmpty() async throws {
    try await TestMachines.with(zones: ["a", "b", "b"]) { machines in
      #expect(await refusal { _ = try await machines.cluster() }.contains("needs 3 zones"))
      #expect((0..<3).allSatisfy { machines.server($0)?.cluster == nil })
    }
  }

  @Test("A machine that comes back empty counts for nothing until it is replaced, and then has all the data")
  func emptyDisk() async throws {
    try await TestMachines.with { machines in
      let cluster = try await machines.cluster()
      try await cluster.makeTable()
      try await cluster.insert(1)
      await machines.stopNode(2)
      try await machines.startNode(2, disk: "empty")
      try await eventually("both ends say what has happened") {
        await cluster.status().nodes.count { !$0.isRunning && $0.trouble?.contains("with an empty directory") == true }
          == 2
          && machines.events.withLock { $0.contains { $0.contains("--replace creates new nodes") } }
      }
      #expect(machines.server(2)?.cluster == nil)
      try await cluster.insert(2)
      await machines.stopNode(2)
      try await machines.startNode(2, disk: "empty", replacing: true)
      try await eventually("nodes with new numbers have taken the places of the old ones") {
        cluster.recentEvents.map(\.description).contains {
          $0.hasPrefix("the copies are on")
            && !$0.split(whereSeparator: ", ".contains).contains { ["n2", "n5"].contains($0) }
        }
      }
      // From now on no commit does without them.
      await machines.stopNode(0)
      try await cluster.insert(3)
      #expect(try await cluster.ids() == [1, 2, 3])
    }
  }

  @Test("A store that forgets while a writer runs gives no second one that is acknowledged beside it")
  func forgetfulStore() async throws {
    try await TestMachines.with { machines in
      try await onThread(throwing: {
        // Each opener finds an empty store, and does not wait for the end of the writer before it.
        func fleet() throws -> StorageFleet {
          let link = try NodeLink(cluster: "orders", machines.addresses, .loopback)
          machines.atEnd { link.rpc.close() }
          return try link.open(Storage(.inMemory), InMemoryMetadataStore(), mayCreate: true)
        }
        func write(_ byte: UInt8, to volume: Volume) -> Bool {
          let page = PageID(object: ObjectID(1), index: UInt64(byte))
          return (try? volume.waitUntilDurable(volume.write { $0.write(page, at: 0, [byte]) })) != nil
        }
        var volumes = [try Volume.create(on: fleet())]
        defer { for volume in volumes { volume.close() } }
        #expect(write(1, to: volumes[0]))
        for round: UInt8 in 2...4 {
          let new = try Volume.open(on: fleet())
          for old in volumes { #expect(!write(100 + round, to: old)) }
          volumes.append(new)
          #expect(write(round, to: new))
        }
        var page = [UInt8](repeating: 0, count: volumes[3].metadata.pageSize)
        for index: UInt64 in [1, 2, 3, 4, 102, 103, 104] {
          try page.withUnsafeMutableBytes {
            _ = try volumes[3].read(PageID(object: ObjectID(1), index: index), into: $0)
          }
          #expect(page[0] == (index < 100 ? index : 0))
        }
      })
    }
  }
}
