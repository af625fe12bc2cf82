import Borealis
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisTCP

/// Sends one message to several peers of one process.
@Suite struct SharedFrameTests {
  private final class Mailbox: MessageReceiver {
    let messages = Guarded<[[UInt8]]>([])
    func receive(_ bytes: [UInt8]) { messages.withLock { $0.append(bytes) } }
  }
  private static func peer(_ number: Int) -> PeerID { .node(NodeID(UInt32(number))) }

  @Test(arguments: [1, 2], [false, true])
  func eachPeerReceivesItsMessagesInOrder(level: Int, isEncrypted: Bool) throws {
    try TestNetwork.with(encrypted: isEncrypted) { network in
      let (far, boxes) = (try TCPTransport(network.options()), (0..<Frame.recipientsMax + 5).map { _ in Mailbox() })
      for (i, box) in boxes.enumerated() { far.register(Self.peer(i), box) }
      let proxy = try LinkProxy(to: try #require(far.address))
      let near = try network.host(dialling: proxy.address)
      near.raiseFormatLevel(to: level)
      try blockUntil("both lanes are connected") {
        near.trouble(with: proxy.address) == nil && near.peers().count == boxes.count
      }
      let (shared, own) = ([UInt8](repeating: 7, count: 10_000), [UInt8](repeating: 8, count: 3))
      let messages = boxes.indices.map { Outgoing(to: Self.peer($0), bytes: shared) }
      near.send(messages + [Outgoing(to: Self.peer(1), bytes: own)])
      try blockUntil("all messages arrive") { boxes[1].messages.withLock { $0.count } == 2 }
      for (i, box) in boxes.enumerated() {
        #expect(box.messages.withLock { $0 } == (i == 1 ? [shared, own] : [shared]))
      }
      // Level 2 needs a second frame only because there are more peers than one frame may have.
      let copies = level == 1 ? boxes.count : 2
      #expect((copies * 10_000..<copies * 10_000 + 30_000).contains(proxy.overheard.count))
    }
  }

  @Test func aMessageThatDoesNotFitIsDroppedWithItsRecipients() throws {
    let outlet = try #require(Outlet(open("/dev/null", O_WRONLY | O_CLOEXEC), tls: nil, limit: 1000))
    defer { outlet.close() }
    var batch = FrameBatch()
    for (byte, size): (UInt8, Int) in [(1, 600), (2, 600), (3, 10)] {
      for number in 0..<3 { batch.add([UInt8](repeating: byte, count: size), for: Self.peer(number), mayShare: true) }
    }
    #expect(batch.frames.count == 9 && outlet.add(batch.frames) == 3)
  }

  @Test func tooManyRecipientsEndTheConnection() throws {
    try TestNetwork.with(encrypted: false) { network in
      let far = try TCPTransport(network.options())
      let socket = try #require(far.address).open(listening: false, .loopback)
      defer { close(socket) }
      let frames =
        [Hello(versions: 2...2, lane: .express, cluster: "orders").frame]
        + (0...Frame.recipientsMax).map { Frame(kind: .recipient, peer: Self.peer($0)) }
      let bytes: [UInt8] = frames.reduce(into: []) { $1.encode(into: &$0) }
      try #require(write(socket, bytes, bytes.count) == bytes.count)
      var (received, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
      try blockUntil("the connection is refused") {
        let count = recv(socket, &buffer, 4096, Int32(MSG_DONTWAIT))
        received += buffer.prefix(max(0, count))
        return received.contains(Array("more than 64 recipients".utf8))
      }
      withExtendedLifetime(far) {}
    }
  }
}
