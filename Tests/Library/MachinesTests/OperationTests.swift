import BorealisTestSupport
import BorealisSystem
import Testing

@testable import BorealisMachines

@Suite("Operations between hosts") struct HostOperationTests {
  /// The requests that a host of release 335734a can decode.
  private enum ReleasedRequest: Sendable, Codable {
    case secrets, lastFailover
    case manage(ManagementRequest)
  }
  private static let failure = ManagementError(.notFound, "no such key", reason: .init(rawValue: "keyMissing"))

  private func service(of host: ClusterHost) -> ManagementService {
    var hooks = ManagementService.Hooks()
    hooks.operations["where"] = { [name = host.name] arguments, _ in
      guard arguments.isEmpty else { throw Self.failure }
      return ["host": name]
    }
    hooks.forwardOperation = { operation async throws(ManagementError) in try await host.forward(operation: operation) }
    let service = ManagementService(host.cluster, hooks)
    host.use(service)
    return service
  }

  @Test("An operation runs on the writer's host, and a host of an older release refuses it by name")
  func forwarding() async throws {
    try await TestMachines.with { machines in
      let (writer, other) = (try await machines.writingHost("one"), try await machines.host("two"))
      let (near, far) = (service(of: writer), service(of: other))
      var operation = ManagementOperation("where", runsOnWriterHost: true)
      try await eventually("the writer's host replies") { try await far.perform(operation) == ["host": "one"] }
      #expect(try await near.perform(operation) == ["host": "one"])
      #expect(try await far.perform(ManagementOperation("where")) == ["host": "two"])
      operation.arguments = ["key": "k1"]
      await #expect(throws: Self.failure) { try await far.perform(operation) }

      writer.link.rpc.serve(.host) { (_: ReleasedRequest) in HostReply.secrets([:]) }
      let error = await #expect(throws: ManagementError.self) { try await far.perform(operation) }
      #expect(error?.code == .refused && error?.reason == .unsupportedOperation)
      #expect(error?.description.hasPrefix("host one does not support the operation 'where'") == true)
    }
  }
}
