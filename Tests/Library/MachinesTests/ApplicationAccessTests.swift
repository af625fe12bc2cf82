import BorealisLeadership
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisMachines

/// A process that connects to the nodes and to one host, and sends whatever a test gives it.
private final class Peer: MessageReceiver {
  static let reader = PeerID(rawValue: 1 << 63 | 77 << 32 | 1)
  let link: NodeLink
  let replies = Guarded(0)
  var rpc: RPCEndpoint { link.rpc }

  init(_ machines: TestMachines, _ role: ClusterAuthority.Role?, host: ClusterHost) async throws {
    link = try NodeLink(cluster: "orders", machines.addresses, machines.security(role), allowsApplicationBundle: true)
    machines.atEnd { [link] in link.rpc.close() }
    rpc.transport.register(Self.reader, self)
    rpc.transport.dial(try #require(host.link.rpc.transport.address))
    try await eventually("the peer is connected") {
      self.link.recentReports().count == 3 && self.rpc.others().contains(host.link.rpc.peer)
    }
  }
  func receive(_ bytes: [UInt8]) { replies.withLock { $0 += 1 } }
}

@Suite struct ApplicationAccessTests {
  @Test("An application writes and reads through a failover, and the status shows it under its certificate's name")
  func joining() async throws {
    try await TestMachines.with(encrypted: true) { machines in
      let (first, second) = (try await machines.writingHost(), try await machines.host("two"))
      try await first.cluster.insert(1)
      let application = try await Cluster.join("orders", nodes: machines.addresses, security: machines.security(nil))
      machines.atEnd { await application.stop() }
      for id in 2...3 {
        try await application.insert(id)
        try await eventually("the application's reader shows the row") {
          try await application.reader.rows("SELECT count(*) FROM t")[0][0] == .integer(Int64(id))
        }
        guard id == 2 else { continue }
        try await eventually("the writer moves") {
          if !second.isWriting { try await first.failover() }
          return true
        }
      }
      let processes = await second.status().processes ?? []
      #expect(processes.filter { $0.kind == "application" }.map(\.name) == ["shop"])
    }
  }

  @Test("An application's SQL reaches neither the host's files nor native code")
  func confinedSQL() async throws {
    try await TestMachines.with(encrypted: true) { machines in
      let host = try await machines.writingHost()
      let application = try await Cluster.join("orders", nodes: machines.addresses, security: machines.security(nil))
      machines.atEnd { await application.stop() }
      let path = machines.directory + "/outside.db"
      let forbidden = [
        "ATTACH 'file:\(path)?vfs=unix' AS a", "ATTACH 'file:' || '\(path)?vfs=unix' AS a",
        "VACUUM INTO 'file:' || '\(path)?vfs=unix'", "SELECT fts3_tokenizer('simple')", "PRAGMA Soft_Heap_Limit",
        "PRAGMA temp_store_directory", "SELECT load_extension('\(path)')",
      ]
      for sql in forbidden {
        // Without the second statement, the endpoint itself would refuse an ATTACH.
        let reason = await refusal { try await application.patientWriter.execute(sql + "; SELECT 1") }
        #expect(reason.contains("authoriz") || reason.contains("fts3_tokenizer"), "\(sql): \(reason)")
      }
      #expect(!Files.exists(path))
      try await application.patientWriter.execute(
        "VACUUM; CREATE VIRTUAL TABLE f USING fts4(v); ATTACH '/other.db' AS o; CREATE TABLE o.u (v); DETACH o")
      try await host.cluster.patientWriter.execute("VACUUM INTO 'file:\(path)?vfs=unix'")
      #expect(Files.exists(path))

      // Like a connection to PostgreSQL, this one cannot be confined.
      let other = try await #require(application.writer.currentEngine).connect()
      #expect(await refusal { try await SQLService.confine(other) }.contains("only with SQLite"))
    }
  }

  @Test("A host answers an application's request for the status, and no other")
  func hostRequests() async throws {
    try await TestMachines.with(encrypted: true) { machines in
      let host = try await machines.writingHost()
      let (peer, target) = (try await Peer(machines, nil, host: host), host.link.rpc.peer)
      let requests: [HostRequest] = [
        .secrets, .lastFailover, .manage(.failover(to: nil)), .manage(.removeInstance("orders-one-1")),
      ]
      for request in requests {
        let reply: HostReply? = await peer.rpc.call(target, .host, request, timeoutMilliseconds: 120_000)
        guard case .failed(let error)? = reply else { throw ManagementError(.failed, "\(request) was not refused") }
        #expect(error.description == ApplicationAccess.refusal)
      }

      // A host that heeded these would give up the writer.
      var report = HostReport(state: HostState(name: "shop"), startedAt: 0)
      report.state.appointment = WriterAssignment(term: 9, host: "shop")
      peer.rpc.broadcast(.hostReport, report)
      peer.rpc.broadcast(.controlReport, ControlReport(appointment: report.state.appointment))
      let reply: HostReply? = await peer.rpc.call(
        target, .host, HostRequest.manage(.status), timeoutMilliseconds: 120_000)
      guard case .managed(.status)? = reply else { throw ManagementError(.failed, "the status was refused") }
      #expect(host.watch.hosts.isEmpty && host.state.withLock { $0.detector.appointment?.term } == 1)

      // Nothing is asked of an application, so it cannot supply secrets either.
      peer.rpc.serve(.host) { (_: HostRequest) in HostReply.secrets(["superuser-password": "chosen"]) }
      let offered: HostReply? = await host.link.rpc.call(
        peer.rpc.peer, .host, HostRequest.secrets, timeoutMilliseconds: 300)
      #expect(offered == nil)
    }
  }

  @Test("Only a host can stop a storage node or raise its epoch", arguments: [ClusterAuthority.Role.host, nil])
  func nodeRequests(role: ClusterAuthority.Role?) async throws {
    try await TestMachines.with(encrypted: true) { machines in
      let host = try await machines.writingHost()
      let peer = try await Peer(machines, role, host: host)
      let roster = try #require(host.link.roster)
      let nodes = roster.nodes(of: 0, generation: 0).map(\.node)
      let address = try #require(host.link.address(ofMachine: 0, in: roster))
      let machine = try #require(peer.rpc.others(at: address).first)
      func send(_ message: Message, epoch: UInt32, to node: NodeID) {
        let header = MessageHeader(volume: roster.volumeID, sender: Peer.reader, volumeEpoch: VolumeEpoch(epoch))
        peer.rpc.transport.send(message.encoded(header), to: .node(node))
      }
      func state() async throws -> [MachineState.Node] {
        try await onThread(throwing: { try host.link.ask(address, .learn(roster)).nodes })
      }
      let read = Message.readPage(
        request: 1, page: PageID(object: .catalog, index: 0), readPoint: .zero, requiredSCL: .zero)
      send(.prepare, epoch: 99, to: nodes[0])
      send(read, epoch: 99, to: nodes[1])
      // The replies to these two follow the two messages above on their connections.
      try await eventually("a permitted read is answered") {
        send(read, epoch: 0, to: nodes[1])
        return peer.replies.withLock { $0 } > 0
      }
      let _: MachineReply? = await peer.rpc.call(machine, .machine, MachineRequest.learn(roster))
      if role == nil {
        #expect(try await state().map { $0.running?.promisedEpoch == 99 } == [false, false])
      } else {
        try await eventually("the epoch is raised") {
          try await state().allSatisfy { $0.running?.promisedEpoch ?? 0 >= 99 }
        }
      }
      let stop = MachineRequest.run(node: nodes[0].value, isRunning: false)
      let _: MachineReply? = await peer.rpc.call(machine, .machine, stop, timeoutMilliseconds: 120_000)
      #expect(try await (state()[0].running != nil) == (role == nil))
    }
  }

  @Test("A process that needs full access says so when it starts with an application's bundle")
  func wrongBundle() async throws {
    try await TestMachines.with(encrypted: true) { machines in
      let (security, nodes) = (try machines.security(nil), machines.addresses)
      var host = ClusterHost.Options("four", nodes: nodes, security: security)
      host.failover = ClusterHost.FailoverOptions(listening: "127.0.0.1:0", store: machines.store)
      let region = RegionHost.Options("eu", listening: "127.0.0.1:0", security: security)
      let plain = ClusterConfiguration("orders") { Writer() }
      let remote = ClusterConfiguration("orders") { Storage(.nodes(nodes, security: security)) }
      let reasons = [
        await refusal { _ = try await ClusterHost.start(plain, host) },
        await refusal { _ = try await RegionHost.start(plain, region) },
        await refusal { _ = try await Cluster.start(remote) },
        await refusal { _ = try FailoverController("orders", nodes: nodes, store: machines.store, security: security) },
      ]
      for reason in reasons { #expect(reason.contains("borealis certs --host")) }
    }
  }

  @Test func theStatusReportsABundleThatExpiresSoon() {
    func problems(days: Int64) -> [String] {
      let expiry = Int64(SystemClock.wallClock / 1_000_000_000) + days * 86_400
      return KnownProcess("host", "a", peer: .instance(1), ProcessReport(bundleExpiry: expiry)).problems(among: [])
    }
    #expect(problems(days: 100).isEmpty)
    #expect(problems(days: 30).first?.contains("of host a expires within 30 days") == true)
    #expect(problems(days: -1).first?.contains("has expired") == true)
  }
}
