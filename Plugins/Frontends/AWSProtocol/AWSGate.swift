#if API
  /// An access key whose requests reach a handler only through `perform`, which may refuse them.
  package protocol AWSGate: Sendable {
    var secret: String { get }
    func perform(_ operation: AWSOperation, _ request: AWSRequest) async throws -> AWSValue
  }

  extension AWSOperation {
    func behind(_ gate: any AWSGate) -> AWSOperation {
      AWSOperation(service, name, members: Array(members), isPending: isPending) { try await gate.perform(self, $0) }
    }
  }
#endif
