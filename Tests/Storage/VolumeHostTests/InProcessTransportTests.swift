import BorealisCore
import BorealisTransport
import BorealisWire
import Synchronization
import Testing

@Suite("Messages within one process")
struct InProcessTransportTests {
  /// Of both peers.
  private final class Counts: Sendable {
    let received = Atomic(0)
    let depth = Atomic(0)
    let deepest = Atomic(0)
  }
  /// Answers each message with one that is a byte shorter, until nothing is left.
  private final class Answering: MessageReceiver {
    let transport: InProcessTransport
    let other: PeerID
    let counts: Counts
    init(_ transport: InProcessTransport, other: PeerID, _ counts: Counts) {
      (self.transport, self.other, self.counts) = (transport, other, counts)
    }
    func receive(_ bytes: [UInt8]) {
      counts.received.wrappingAdd(1, ordering: .relaxed)
      counts.deepest.max(counts.depth.wrappingAdd(1, ordering: .relaxed).newValue, ordering: .relaxed)
      defer { counts.depth.wrappingSubtract(1, ordering: .relaxed) }
      if bytes.count > 1 { transport.send(Array(bytes.dropLast()), to: other) }
    }
  }
  private let transport = InProcessTransport()
  private let a = PeerID.node(NodeID(1))
  private let b = PeerID.node(NodeID(2))

  /// What two peers receive, and how deep their answers are in each other, when the first one is sent `length` bytes.
  private func exchange(_ length: Int) -> (received: Int, deepest: Int) {
    let counts = Counts()
    let peers = [Answering(transport, other: b, counts), Answering(transport, other: a, counts)]
    transport.register(a, peers[0])
    transport.register(b, peers[1])
    transport.send([UInt8](repeating: 0, count: length), to: a)
    return (counts.received.load(ordering: .relaxed), counts.deepest.load(ordering: .relaxed))
  }

  @Test("a long exchange arrives whole, and only a few of its messages are in memory at a time")
  func longExchange() {
    let (received, deepest) = exchange(150)
    #expect(received == 150)
    #expect(deepest <= 8)
    #expect(transport.statistics.dropped == 0)
  }

  @Test("an exchange without an end gives the sender its thread back")
  func endlessExchange() {
    let (received, deepest) = exchange(100_000)
    #expect(received < 1000 && deepest <= 8)
    #expect(transport.statistics.dropped == 1)
  }

  @Test("several messages that are sent at once arrive, however deep in others")
  func bursts() {
    final class Sending: MessageReceiver {
      let transport: InProcessTransport
      let log: Listening
      init(_ transport: InProcessTransport, _ log: Listening) { (self.transport, self.log) = (transport, log) }
      func receive(_ bytes: [UInt8]) {
        let next = bytes.count - 1
        let to = next == 0 ? [PeerID.node(NodeID(3)), .node(NodeID(3))] : [.node(NodeID(1))]
        transport.send(to.map { Outgoing(to: $0, bytes: [UInt8](repeating: 0, count: max(1, next))) })
      }
    }
    final class Listening: MessageReceiver {
      let heard = Mutex<[String]>([])
      func receive(_ bytes: [UInt8]) { heard.withLock { $0.append("message") } }
      func endOfBurst() { heard.withLock { $0.append("go on") } }
    }
    for depth in [2, 40] {
      let listening = Listening()
      transport.register(a, Sending(transport, listening))
      transport.register(.node(NodeID(3)), listening)
      transport.send([UInt8](repeating: 0, count: depth), to: a)
      #expect(listening.heard.withLock { $0.filter { $0 == "message" }.count } == 2)
      #expect(listening.heard.withLock { $0.last } == "go on")
    }
  }
}
