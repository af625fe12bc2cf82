import BorealisSystem

/// A TCP connection of any process on this machine that has unsent or unacknowledged data.
package struct SendingConnection: Sendable {
  /// The IP address and the port of the other end, joined by a colon.
  package let peer: String
  package let state: PeerState

  /// Asks the kernel for the connections of a local port, which needs no privileges (see sock_diag(7)); blocks briefly.
  ///
  /// The result is empty on a system without that interface.
  package static func all(onPort port: UInt16, isIPv6: Bool) -> [SendingConnection] {
    let (netlink, datagram, diagnostics, byFamily): (Int32, Int32, Int32, UInt16) = (16, 2, 4, 20)
    let descriptor = socket(netlink, datagram | O_CLOEXEC, diagnostics)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    // The request is an `nlmsghdr` and an `inet_diag_req_v2`.
    var request = [UInt8](repeating: 0, count: 72)
    request.withUnsafeMutableBytes { bytes in
      bytes.storeBytes(of: 72, toByteOffset: 0, as: UInt32.self)
      bytes.storeBytes(of: byFamily, toByteOffset: 4, as: UInt16.self)
      bytes.storeBytes(of: 0x301, toByteOffset: 6, as: UInt16.self)  // NLM_F_REQUEST and NLM_F_DUMP
      bytes[16] = UInt8(isIPv6 ? AF_INET6 : AF_INET)
      bytes[17] = UInt8(IPPROTO_TCP)
      bytes[18] = 1 << (infoAttribute - 1)
      bytes.storeBytes(of: 0x102, toByteOffset: 20, as: UInt32.self)  // TCPF_ESTABLISHED and TCPF_CLOSE_WAIT
      bytes.storeBytes(of: port.bigEndian, toByteOffset: 24, as: UInt16.self)
    }
    guard send(descriptor, request, request.count, 0) == request.count else { return [] }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 32 << 10, alignment: 8)
    defer { buffer.deallocate() }
    var found: [SendingConnection] = []
    while case let count = recv(descriptor, buffer.baseAddress, buffer.count, 0), count > 0 {
      var offset = 0
      while offset < count {
        // Any other message ends the list.
        guard buffer.load(fromByteOffset: offset + 4, as: UInt16.self) == byFamily else { return found }
        let end = offset + Int(buffer.load(fromByteOffset: offset, as: UInt32.self))
        if let one = parse(UnsafeRawBufferPointer(rebasing: buffer[(offset + 16)..<end])) { found.append(one) }
        offset = aligned(end)
      }
    }
    return found
  }

  /// The attribute `INET_DIAG_INFO`, which is a `tcp_info`.
  private static let infoAttribute: UInt16 = 2
  private static func aligned(_ offset: Int) -> Int { (offset + 3) & ~3 }

  /// Reads an `inet_diag_msg` with its attributes, and returns nil if the connection has nothing to send.
  private static func parse(_ message: UnsafeRawBufferPointer) -> SendingConnection? {
    func number(at offset: Int) -> UInt16 { message.load(fromByteOffset: offset, as: UInt16.self) }
    let (peerPort, peerAddress, sendQueue, attributes) = (6, 24, 60, 72)
    guard message.load(fromByteOffset: sendQueue, as: UInt32.self) > 0 else { return nil }
    var offset = attributes
    while offset < message.count, number(at: offset + 2) != infoAttribute { offset += aligned(Int(number(at: offset))) }
    guard offset < message.count, let start = message.baseAddress else { return nil }
    var text = [UInt8](repeating: 0, count: Int(INET6_ADDRSTRLEN))
    inet_ntop(Int32(message[0]), start + peerAddress, &text, socklen_t(INET6_ADDRSTRLEN))
    return SendingConnection(
      peer: String(decoding: text.prefix { $0 != 0 }, as: UTF8.self) + ":\(number(at: peerPort).bigEndian)",
      state: PeerState(tcpInfo: UnsafeRawBufferPointer(rebasing: message[(offset + 4)...])))
  }
}
