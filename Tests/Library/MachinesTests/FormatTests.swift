import BorealisLeadership
import BorealisSystem
import Foundation
import Testing

@testable import BorealisMachines

/// The files of `Fixtures` are never edited: a new format gets new ones.
@Suite("What machines keep and say to each other") struct FormatTests {
  private static let call = SQLCall(
    step: .rows, session: 2, number: 3, texts: ["SELECT ?"],
    values: [.null, .integer(-2), .real(1.5), .text("ü"), .blob([0, 255])])
  private static let replies = [
    SQLReply(
      isInTransaction: true, hasMore: true, count: 1, position: LSN(9),
      rows: [SQLRow(columns: ["a", "b"], values: [.integer(1), .text("x")])]),
    SQLReply(
      failure: SQLError(
        .connectionLost, "gone", engineCode: "E1", sql: "SELECT ?", instance: "orders-1", isOutcomeUnknown: true)),
  ]
  private static let messages = ([call.encoded] + replies.map(\.encoded)).enumerated().map { i, body in
    RPCMessage(
      kind: i == 0 ? .request : .reply, topic: .sql, sender: PeerID(rawValue: 3 << 62 | 5), number: 7, body: body)
  }
  private static let assignment = WriterAssignment(term: 4, host: "db2", predecessor: "db1", instance: "orders-db2-1")

  private func fixture(_ name: String) throws -> String {
    let path = try #require(Bundle.module.url(forResource: "Fixtures/" + name, withExtension: nil))
    return try String(contentsOf: path, encoding: .utf8)
  }
  private func reply(_ bytes: [UInt8]) -> SQLReply? { SQLReply(bytes, of: "orders-1", to: "SELECT ?") }

  @Test func rpcMessagesOfVersion1() throws {
    let lines = try fixture("desk-1.hex").split(separator: "\n").map { line in
      let digits = line.compactMap(\.hexDigitValue)
      return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }
    #expect(lines == Self.messages.map(\.encoded) && lines.map(RPCMessage.init) == Self.messages)
    #expect(SQLCall(Self.messages[0].body) == Self.call)
    #expect(Self.messages[1...].map { reply($0.body) } == Self.replies)
    #expect(RPCMessage([2] + lines[0].dropFirst()) == nil)
    // A decimal is text, and its position follows the fields that release 0.6 reads.
    let (decimal, text) = (
      SQLCall(step: .rows, session: 2, values: [1, .decimal("1.5")]),
      SQLCall(step: .rows, session: 2, values: [1, "1.5"])
    )
    #expect(decimal.encoded == text.encoded + [0, 0, 0, 0, 1, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0])
    #expect(SQLCall(decimal.encoded) == decimal)
    let kinds: [RPCMessage.Kind] = [.notice, .request, .reply, .probe, .cancel, .working, .unknown, .taken]
    let topics: [RPCMessage.Topic] = [
      .machineState, .hostReport, .hostAddress, .controlReport, .machine, .host, .sql, .regionReport, .replication,
      .region,
    ]
    let steps: [SQLCall.Step] = [
      .open, .execute, .rows, .source, .more, .drop, .batch, .beginReading, .beginWriting, .commit, .rollback,
      .interrupt, .close, .wait, .progress,
    ]
    #expect(kinds.map(\.rawValue) == Array(1...8) && topics.map(\.rawValue) == Array(1...10))
    #expect(steps.map(\.rawValue) == Array(1...15))
  }

  @Test func aRegionReportOfVersion1() throws {
    let bytes = Array(try fixture("region-report-1.json").utf8.dropLast())
    let report = try #require(RegionReport(json: bytes))
    #expect(report.json == bytes && report.isPrimary && report.secondaries["eu"]?.bytesSent == 512)
  }

  @Test func aHostReportAndAnAppointmentOfVersion1() throws {
    let store = InMemoryClusterStore()
    let (keys, text) = (ClusterKeys(store, cluster: "orders"), try fixture("appointment-1.json").filter { $0 != "\n" })
    #expect(try keys.storeAssignment(Self.assignment, after: nil) && store.value(of: "/borealis/orders/writer") == text)
    #expect(try keys.storedAssignment().value == Self.assignment)
    let bytes = Array(try fixture("host-report-1.json").utf8.dropLast())
    let report = try #require(HostReport(json: bytes))
    #expect(report.json == bytes && report.state.appointment == Self.assignment && report.state.duty == .writes)
    #expect(report.instances.map(\.role) == [.writer] && report.writer?.address?.port == 5432)
    // A later release may say more.
    #expect(HostReport(json: Array(#"{"later":1,"#.utf8) + bytes.dropFirst()) == report)
  }

  @Test func nodeFileOfFormat1() throws {
    let path = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
    defer { Files.removeAll(path) }
    let (directory, text) = (try NodeDirectory(path), try fixture("node-1.json"))
    func load(_ text: String) throws -> Membership? {
      try Files.write(text, to: path + "/node.json", mode: 0o644)
      return try directory.load()
    }
    let membership = try #require(try load(text))
    #expect(membership.roster.cluster == "orders" && membership.machine == 2 && membership.isFormatted)
    #expect(membership.roster.topology.map(\.node.value) == [0, 1, 8, 3, 4, 11])
    let created = try VolumeMetadata(
      CheckedRecord(Array(try #require(membership.roster.metadata).utf8), at: "node.json"))
    #expect(created.volume == membership.roster.volumeID)
    try directory.save(membership)
    #expect(Files.text(of: path + "/node.json") == text)
    for (old, new, reason) in [
      (#""format":1"#, #""format":99"#, "has format level 99"), (#""machine":2"#, #""machine":3"#, "damaged"),
      (#""zones":3"#, #""zones":0"#, "damaged"), ("[2,5]", "[2,2]", "damaged"), ("{", "", "damaged"),
    ] {
      let error = #expect(throws: MachinesError.self) { try load(text.replacingOccurrences(of: old, with: new)) }
      #expect(error?.detail.contains(reason) == true)
    }
  }

  @Test("Changed bytes are read without a trap, and what is read from them is written and read alike")
  func fuzzed() {
    var (random, refused) = (DeterministicGenerator(seed: 1), 0)
    let samples = Self.messages.flatMap { [$0.encoded, $0.body] }
    for _ in 0..<20_000 {
      var bytes = samples[random.index(samples.count)]
      for _ in 0...random.index(2) where !bytes.isEmpty {
        let place = random.index(bytes.count)
        switch random.index(5) {
        case 0: bytes[place] ^= 1 << random.index(8)
        case 1: bytes.insert(UInt8(random.index(256)), at: place)
        case 2: bytes.remove(at: place)
        case 3: bytes.removeSubrange(place...)
        default: bytes.replaceSubrange(place..<min(place + 4, bytes.count), with: [255, 255, 255, 255])
        }
      }
      // Bytes are compared, since a NaN equals nothing.
      if let message = RPCMessage(bytes) { #expect(message.encoded == bytes) }
      if let again = SQLCall(bytes)?.encoded { #expect(SQLCall(again)?.encoded == again) }
      if let again = reply(bytes)?.encoded { #expect(reply(again)?.encoded == again) } else { refused += 1 }
    }
    #expect(refused > 5000)
    // No part of a call or of a reply passes for a whole one.
    let (call, rows) = (Self.call.encoded, Self.replies[0].encoded)
    #expect(call.indices.allSatisfy { SQLCall(Array(call[..<$0])) == nil })
    #expect(rows.indices.allSatisfy { reply(Array(rows[..<$0])) == nil })
  }
}
