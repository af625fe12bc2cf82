import Borealis
import BorealisSystem
import CBorealisTCP
import Testing

@testable import BorealisTCP

/// Follows frames through the buffers of both ends of a connection, on one thread.
@Suite struct BufferingTests {
  /// One end of a pair of sockets.
  private struct End {
    let socket: Int32
    let outlet: Outlet
    var reader = FrameReader()
    var frames: [Frame] = []

    init(_ socket: Int32, _ options: TCPOptions, isServer: Bool) throws {
      borealis_tcp_detach(socket)
      let tls = try Exchange(options).tls.flatMap { TLSSession($0, isServer: isServer) }
      self.socket = socket
      outlet = try #require(Outlet(socket, tls: tls, limit: 16 << 20))
      reader.bodyMax = Frame.bodyMax
    }
    /// Reads up to `most` bytes, and returns whether there were any.
    @discardableResult mutating func receive(_ most: Int) throws -> Bool {
      let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: most, alignment: 1)
      defer { buffer.deallocate() }
      let count = max(0, recv(socket, buffer.baseAddress, most, 0))
      _ = try outlet.take(UnsafeRawBufferPointer(rebasing: buffer[..<count]), into: &reader, naming: false)
      while let frame = try reader.next() { frames.append(frame) }
      outlet.flush()
      return count > 0
    }
  }
  private func withEnds(encrypted: Bool, _ body: (inout End, inout End) throws -> Void) throws {
    try TestNetwork.with(encrypted: encrypted) { network in
      var sockets: [Int32] = [-1, -1]
      try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &sockets) == 0)
      var near = try End(sockets[0], network.options(.host), isServer: false)
      var far = try End(sockets[1], network.options(), isServer: true)
      defer { for end in [near, far] { end.outlet.close() } }
      // The TLS handshake takes two rounds.
      for _ in 0..<2 {
        try near.receive(32 << 10)
        try far.receive(32 << 10)
      }
      try body(&near, &far)
    }
  }
  /// Returns a message whose bytes have a period that divides the size of no buffer.
  private func message(_ size: Int) -> Frame {
    var body = [UInt8](0..<251)
    while body.count < size { body += body }
    return Frame(kind: .message, peer: PeerID(rawValue: UInt64(size)), body: Array(body.prefix(size)))
  }

  @Test(arguments: [false, true]) func aBacklogArrivesInOrder(isEncrypted: Bool) throws {
    let edges = [1, 16 << 10, SendQueue.sharedBytesMin, SendQueue.stepBytes].flatMap { [$0 - 1, $0, $0 + 1] }
    let frames = (edges + [5 << 20] + edges + Array(8000..<8030) + [0]).map(message)
    try withEnds(encrypted: isEncrypted) { near, far in
      var random = DeterministicGenerator(seed: 1)
      func size() -> Int { 1 + random.index(random.chance(1, in: 2) ? 30 : 100_000) }
      for frame in frames {
        near.outlet.send(frame)
        try far.receive(size())
      }
      var alarm = pollfd(fd: near.outlet.alarm, events: Int16(POLLIN), revents: 0)
      #expect(poll(&alarm, 1, 0) == 1)
      repeat { near.outlet.flush() } while try far.receive(size())
      let isComplete = far.frames == frames
      #expect(isComplete && !near.outlet.flush())
    }
  }

  @Test(arguments: [false, true]) func aSendErrorDiscardsTheBacklog(isEncrypted: Bool) throws {
    try withEnds(encrypted: isEncrypted) { near, far in
      near.outlet.send(message(5 << 20))
      far.outlet.cut()
      #expect(!near.outlet.flush())
    }
  }

  @Test func aLargeBodyIsQueuedWithoutACopy() {
    let frame = message(SendQueue.sharedBytesMin)
    var queue = SendQueue()
    queue.append(frame)
    let headerBytes = queue.removeNext { $0.count }
    let isShared = queue.removeNext { bytes in frame.body.withUnsafeBytes { $0.baseAddress == bytes.baseAddress } }
    #expect(headerBytes == Frame.headerBytes && isShared && queue.count == 0)
  }
}
