import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Testing

@testable import BorealisControl

@Suite("Named events, operations and error reasons") struct OperationTests {
  private static let keyMissing = ManagementError(.notFound, "no such key", reason: .init(rawValue: "keyMissing"))

  private func withDirectory(_ body: (String) async throws -> Void) async throws {
    let directory = NSTemporaryDirectory() + "b-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await body(directory)
  }
  private func perform(_ operation: ManagementOperation, in directory: String) async throws -> [String: String] {
    try await onThread {
      Result { try ControlClient(directory: directory, duringStart: false, seconds: 120).perform(operation) }
    }.get()
  }

  @Test("A new operation, its event and its error reason reach a client of the socket")
  func overTheSocket() async throws {
    try await withDirectory { directory in
      let cluster = try await Cluster.inMemory("orders", readers: 0)
      var hooks = ManagementService.Hooks()
      hooks.operations["rotate-key"] = { arguments, cluster in
        guard let key = arguments["key"] else { throw Self.keyMissing }
        cluster.post("keyRotated", "key \(key) was rotated", level: .warning, fields: ["key": key])
        return ["version": "2"]
      }
      let server = try ControlServer(ManagementService(cluster, hooks), directory: directory)
      let events = cluster.events

      let results = try await perform(ManagementOperation("rotate-key", arguments: ["key": "k1"]), in: directory)
      #expect(results == ["version": "2"])
      #expect(try await perform(.listOperations, in: directory) == ["operations": "list-operations,rotate-key"])
      await #expect(throws: Self.keyMissing) { try await perform(ManagementOperation("rotate-key"), in: directory) }
      let unknown = await #expect(throws: ManagementError.self) {
        try await perform(ManagementOperation("later"), in: directory)
      }
      #expect(unknown?.code == .refused && unknown?.reason == .unsupportedOperation)

      let lines = try await ControlTests().ask(directory, [ControlRequest("events")])[0].replies
      server.stop()
      await cluster.stop()
      let posted = await events.first { $0.name == "keyRotated" }
      let event = try #require(posted)
      #expect(event.fields == ["key": "k1"] && event.level == .warning)
      if case .other = event.kind {} else { Issue.record("a posted event has the kind \(event.kind)") }
      #expect(lines.contains(.event(time: event.time, level: "warning", text: "key k1 was rotated")))
      let started = try #require(cluster.recentEvents.first { $0.name == "instanceStarted" })
      #expect(started.fields == ["instance": "orders-1", "role": "writer"])
    }
  }

  /// The server below replies as release 335734a does to a request that it does not know, and then disconnects.
  @Test("A release without operations is reported as such, and a lost reply as an unknown outcome")
  func olderServer() async throws {
    try await withDirectory { directory in
      let (listener, failure) = ControlServer.makeListener(at: ClusterDirectory.socketPath(in: directory))
      try #require(failure == nil)
      defer { close(listener) }
      let text = "'operation' is no request that this cluster knows; are both of one version?"
      let rejection = ControlReply.error(text: text, code: "", isOutcomeUnknown: false, isInTransaction: false)
      Thread.detachNewThread {
        for replies in [[ControlReply.done(""), rejection], [ControlReply.done("")]] {
          let socket = LineSocket(descriptor: accept(listener, nil, nil))
          for reply in replies where (try? socket.read(ControlRequest.self)) != nil { try? socket.write(reply) }
        }
      }
      for reason in [ManagementError.Reason.unsupportedOperation, .outcomeUnknown] {
        let error = await #expect(throws: ManagementError.self) { try await perform(.listOperations, in: directory) }
        #expect(error?.reason == reason)
      }
    }
  }

  @Test("Errors keep their released encoding, and operations have a stable one")
  func encodings() throws {
    func json(_ value: some Encodable) throws -> String {
      let encoder = JSONEncoder()
      encoder.outputFormatting = .sortedKeys
      return String(decoding: try encoder.encode(value), as: UTF8.self)
    }
    let released = #"{"code":"refused","description":"no"}"#
    #expect(try json(ManagementError(.refused, "no")) == released)
    #expect(try JSONDecoder().decode(ManagementError.self, from: Data(released.utf8)).reason == nil)
    #expect(try json(Self.keyMissing) == #"{"code":"notFound","description":"no such key","reason":"keyMissing"}"#)
    #expect(
      try json(ManagementOperation("x", arguments: ["a": "1"], runsOnWriterHost: true))
        == #"{"arguments":{"a":"1"},"name":"x","runsOnWriterHost":true}"#)
  }
}
