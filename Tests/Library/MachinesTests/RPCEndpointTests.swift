import BorealisSystem
import BorealisTCP
import BorealisTestSupport
import Testing

@testable import BorealisMachines

/// A connection whose send queue is always full, and which records the messages that it has refused.
private final class FullChannel: RPCChannel {
  let refused = Guarded<[[UInt8]]>([])

  func send(_ bytes: [UInt8], to peer: PeerID, isBulk: Bool, mayReachApplications: Bool) -> Bool {
    refused.withLock { $0.append(bytes) }
    return false
  }
  /// The address of the bytes of each refused message of a kind.
  func addresses(of kind: RPCMessage.Kind) -> [UInt] {
    let messages = refused.withLock { $0 }.filter { RPCMessage($0)?.kind == kind }
    return messages.map { $0.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) } }
  }

  var formatLevel: Int { FormatLevel.supported }
  var address: TCPAddress? { nil }
  var statistics: TransportStatistics { TransportStatistics() }
  var isApplication: Bool { false }
  var bundleExpiry: Int64? { nil }
  var remoteProcesses: [PeerID: RemoteProcess] { [:] }
  func register(_ peer: PeerID, _ receiver: any MessageReceiver) {}
  func unregister(_ peer: PeerID) {}
  func send(_ bytes: [UInt8], to peer: PeerID) {}
  func dial(_ other: TCPAddress) {}
  func hangUp(_ other: TCPAddress) {}
  func connectionError(with address: TCPAddress) -> TCPError? { nil }
  func peers(at address: TCPAddress?) -> [PeerID] { [] }
  func acceptApplications(through filter: @escaping ApplicationFilter) {}
  func adopt(cluster: String) {}
  func raiseFormatLevel(to level: Int) {}
  func flush(through nodes: any Transport) {}
  func stop() {}
}

@Suite("Calls on a connection whose send queue is full") struct RPCEndpointTests {
  private let other = PeerID(rawValue: 3 << 62 | 1)
  private let channel = FullChannel()

  @Test func aReplyIsNotCopiedForEachProbe() async throws {
    let endpoint = RPCEndpoint(channel)
    defer { endpoint.close() }
    endpoint.serve(.host, bytes: { _, body in body })
    let request = RPCMessage(kind: .request, topic: .host, sender: other, number: 1, body: [1, 2, 3])
    endpoint.receive(request.encoded)
    try await eventually("the reply was tried three times") {
      endpoint.receive(request.answer(.probe, from: other).encoded)
      return channel.addresses(of: .reply).count >= 3
    }
    #expect(Set(channel.addresses(of: .reply)).count == 1)
  }

  @Test func aRequestIsNotCopiedForEachAttempt() async throws {
    let endpoint = RPCEndpoint(channel)
    defer { endpoint.close() }
    await #expect(throws: RPCEndpoint.Failure.notSent) {
      try await endpoint.call(
        other, .host, bytes: [1, 2, 3], while: { [channel] in channel.addresses(of: .request).count < 3 })
    }
    let addresses = channel.addresses(of: .request)
    #expect(addresses.count >= 3 && Set(addresses).count == 1)
  }
}

@Suite("Reports") struct NoticeTests {
  /// A number, with a random value that differs for each decoding.
  private struct Report: Decodable, Hashable, Sendable {
    let number: Int
    let decoding = UInt64.random(in: 0 ... .max)
    init(from decoder: any Decoder) throws { number = try Int(from: decoder) }
  }

  @Test func reportsArriveInOrderOnAnotherThreadAndRepetitionsAreDecodedOnce() async throws {
    let endpoint = RPCEndpoint(FullChannel())
    defer { endpoint.close() }
    let (received, connection) = (Guarded<[(report: Report, thread: UInt)]>([]), currentThreadID)
    endpoint.listen(to: .machineState) { (_, report: Report) in
      received.withLock { $0.append((report, currentThreadID)) }
    }
    let (numbers, sender) = ([1, 1, 1, 2, 2, 1], PeerID(rawValue: 3 << 62 | 1))
    for number in numbers {
      let notice = RPCMessage(kind: .notice, topic: .machineState, sender: sender, number: 0, body: number.json)
      endpoint.receive(notice.encoded)
    }
    try await eventually("all reports have arrived") { received.withLock { $0.count } == numbers.count }
    let all = received.withLock { $0 }
    #expect(all.map(\.report.number) == numbers)
    #expect(Set(all.map(\.report)).count == 3)
    #expect(all.allSatisfy { $0.thread != connection })
  }
}
