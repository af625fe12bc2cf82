import BorealisTestSupport
import BorealisLeadership
import BorealisSystem
import Foundation
import Testing

@testable import BorealisMachines

/// `Tests/EndToEnd/Upgrade/mixed.py` runs the real release 0.6.0, and these tests cover earlier and later ones.
@Suite("Reports of other releases") struct MixedReleaseTests {
  private func decoded<Report: Decodable>(_ text: String, as _: Report.Type) throws -> Report {
    try JSONDecoder().decode(Report.self, from: Data(text.utf8))
  }

  @Test("The reports of release 0.2.0 decode, so that its processes are named instead of being taken for failed")
  func obsoleteReports() throws {
    let host = try decoded(
      #"{"state":{"name":"a"},"number":1,"startedAt":2,"instances":[],"sessions":[]}"#, as: HostReport.self)
    let machine = try decoded(
      """
      {"zone":"a","hasWriter":true,"hosts":[],"nodes":[{"number":1,"running":{"promisedEpoch":1,"isFull":false,
       "pageBytes":0,"damageFound":0,"damageRepaired":0,"segments":[{"group":4,"scl":9,"usedBytes":1}]}}]}
      """, as: MachineState.self)
    #expect(machine.nodes.first?.running?.segments.map(\.group) == [4])
    let region = try decoded(
      """
      {"name":"eu","address":"a:1","cluster":"c","engine":"e","pageSize":1,"number":2,"epoch":1,"vdl":9,
       "secondaries":{},"areCommitsWaiting":false,"sessions":[]}
      """, as: RegionReport.self)
    let controller = try decoded("{}", as: ControlReport.self)
    for report in [host.process, machine.process, region.process, controller.process] {
      let status = KnownProcess("host", "a", peer: .instance(1), report).status
      #expect(status.release == "0.2.0" && status.highestFormatLevel == 1 && status.droppedMessages == 0)
    }
  }

  @Test func unknownFieldsAndValues() throws {
    let host = try decoded(
      """
      {"later":[1],"state":{"name":"a","duty":"mirrors","later":{}},"number":1,"startedAt":2,
       "instances":[{"name":"w","role":"writer","zone":0,"isAvailable":true,"isDraining":false,"run":1,
         "connections":0,"later":1}],"sessions":[],
       "process":{"release":"0.9.0","highestFormatLevel":4,"dropped":[],"later":null}}
      """, as: HostReport.self)
    #expect(host.state.duty == .changes && host.instances.map(\.name) == ["w"])
    #expect(host.process == ProcessReport(release: "0.9.0", highestFormatLevel: 4))
    let machine = #"{"zone":"a","nodes":[],"hasWriter":false,"hosts":[],"later":1}"#
    #expect(try decoded(machine, as: MachineState.self).zone == "a")
    #expect(try decoded(#"{"reason":"r","later":1}"#, as: ControlReport.self).reason == "r")
    let region = try decoded(
      #"{"name":"eu","address":"a:1","state":"later","bytesSent":0}"#, as: GlobalStatus.Region.self)
    #expect(region.state == .unknown("later") && region.release == nil)
  }

  @Test("A report with default values still has every field that its decoder requires") func requiredFields() throws {
    func keys(_ value: some Encodable) throws -> Set<String> {
      Set(try #require(JSONSerialization.jsonObject(with: Data(value.json)) as? [String: Any]).keys)
    }
    let host = HostReport(state: HostState(name: "a"), startedAt: 1)
    #expect(try keys(host) == ["state", "number", "startedAt", "instances", "sessions"])
    #expect(try keys(host.state) == ["name", "duty", "isCandidate", "reachesQuorum", "hearsWriter", "tier"])
    #expect(try keys(MachineState(zone: "a")) == ["zone", "nodes", "hasWriter", "hosts"])
    #expect(
      try keys(RegionReport(name: "eu", address: "a:1", cluster: "c", engine: "e", pageSize: 1)) == [
        "name", "address", "cluster", "engine", "pageSize", "number", "epoch", "vdl", "secondaries",
        "areCommitsWaiting", "sessions",
      ])
    #expect(HostReport(json: host.json) == host)
  }

  @Test("The status lists every process, and names the sender of messages that are dropped") func status() async throws
  {
    try await TestMachines.with { machines in
      let (first, second) = (try await machines.writingHost("one"), try await machines.host("two"))
      try machines.startControl()
      let application = try await Cluster.join("orders", nodes: machines.addresses)
      machines.atEnd { await application.stop() }
      try await eventually("all processes are listed, without a problem") {
        let status = await first.status()
        return status.hostTroubles == nil && status.formatLevel == FormatLevel.supported
          && status.processes?.map(\.kind) == ["node", "node", "node", "application", "host", "host", "controller"]
      }
      let processes = await first.status().processes ?? []
      #expect(processes.allSatisfy { $0.release == ProcessStatus.currentRelease })
      #expect(processes.allSatisfy { $0.highestFormatLevel == FormatLevel.supported })
      #expect(await application.status().processes?.map(\.name) == machines.addresses)

      // One message has an unknown topic, and one is a report that does not decode.
      let (sender, node) = (second.link.rpc, try #require(machines.server(0)))
      var unknown = RPCMessage(kind: .notice, topic: .hostReport, sender: sender.peer, number: 0).encoded
      unknown[2] = 200
      try await eventually("the message is sent") {
        sender.transport.send(unknown, to: node.rpc.peer, isBulk: false, mayReachApplications: false)
      }
      sender.notify(node.rpc.peer, .machineState, bytes: Array("[]".utf8))
      let release = "(release \(ProcessStatus.currentRelease))"
      try await eventually("another host shows the problem") {
        await first.status().hostTroubles?.contains {
          $0.hasPrefix("node \(node.address) \(release) dropped 2 unreadable messages from host two \(release)")
        } == true
      }
      await second.stop()
      try await eventually("the count ends with the sender") {
        await first.status().processes?.allSatisfy { $0.droppedMessages == 0 } == true
      }
    }
  }

  @Test func globalStatus() async throws {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("orders") {
        Region("eu") { Writer() }
        Region("us") { Readers(1) }
      })
    let outcome = await refusal {
      let (eu, us) = (try database.host("eu"), try database.host("us"))
      try await eventually("both Regions report their release") {
        eu.status.regions.map(\.release) == [ProcessStatus.currentRelease, ProcessStatus.currentRelease]
      }
      #expect(eu.status.formatLevel == FormatLevel.supported)
      #expect(eu.status.regions.allSatisfy { $0.highestFormatLevel == FormatLevel.supported })
      let unknown = RPCMessage(kind: .notice, topic: .replication, sender: eu.rpc.peer, number: 0, body: [1, 200])
      eu.rpc.transport.send(unknown.encoded, to: us.rpc.peer, isBulk: true, mayReachApplications: false)
      try await eventually("the primary shows the problem") {
        eu.status.regions.last?.trouble?.contains("dropped 1 unreadable message from region eu") == true
      }
    }
    await database.stop()
    #expect(outcome == "nothing was refused")
  }
}
