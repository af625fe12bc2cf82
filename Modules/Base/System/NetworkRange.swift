/// A range of IPv4 or IPv6 addresses in CIDR notation.
package struct NetworkRange: Hashable, Sendable, CustomStringConvertible {
  /// The first address, in 4 or 16 bytes.
  private let bytes: [UInt8]
  private let prefix: Int

  /// Reads `10.0.0.0/8`, `fd00::/8` or a single address; bits beyond the prefix are cleared.
  package init?(_ text: String) {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    var address = [UInt8](repeating: 0, count: text.contains(":") ? 16 : 4)
    guard parts.count <= 2, !text.utf8.contains(0),
      inet_pton(address.count == 4 ? AF_INET : AF_INET6, parts[0], &address) == 1,
      var prefix = parts.count == 2 ? UInt8(parts[1]).map(Int.init) : 8 * address.count, prefix <= 8 * address.count
    else { return nil }
    // `::ffff:a.b.c.d` is converted to IPv4, because a socket for both IPv4 and IPv6 shows IPv4 clients in that form.
    if prefix >= 96, address.starts(with: [UInt8](repeating: 0, count: 10) + [255, 255]) {
      (address, prefix) = (Array(address[12...]), prefix - 96)
    }
    (bytes, self.prefix) = (Self.masked(address, prefix), prefix)
  }
  private static func masked(_ address: [UInt8], _ prefix: Int) -> [UInt8] {
    address.enumerated().map { $1 & ~(0xFF >> UInt8(max(0, min(8, prefix - 8 * $0)))) }
  }

  package var description: String {
    var text = [CChar](repeating: 0, count: 64)
    inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, 64)
    return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self) + "/\(prefix)"
  }
  /// Returns whether all addresses of `other` are in this range.
  package func contains(_ other: NetworkRange) -> Bool {
    other.prefix >= prefix && Self.masked(other.bytes, prefix) == bytes
  }

  /// The loopback ranges.
  package static let loopback = ["127.0.0.0/8", "::1"].compactMap(NetworkRange.init)
  /// The addresses of this machine's network interfaces.
  package static var ofThisMachine: [NetworkRange] {
    var list: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&list) == 0, let list else { return [] }
    defer { freeifaddrs(list) }
    return sequence(first: list, next: \.pointee.ifa_next).compactMap { address($0.pointee.ifa_addr) }
  }
  /// Returns the addresses of a host name or an address, or none if it cannot be resolved; blocks.
  package static func addresses(of host: String) -> [NetworkRange] {
    var list: UnsafeMutablePointer<addrinfo>?
    guard getaddrinfo(host, nil, nil, &list) == 0, let list else { return [] }
    defer { freeaddrinfo(list) }
    return sequence(first: list, next: \.pointee.ai_next).compactMap { address($0.pointee.ai_addr) }
  }
  private static func address(_ socket: UnsafeMutablePointer<sockaddr>?) -> NetworkRange? {
    guard let socket, case let family = Int32(socket.pointee.sa_family), family == AF_INET || family == AF_INET6 else {
      return nil
    }
    // The address follows the family and the port, and for IPv6 also the flow label.
    let (offset, count) = family == AF_INET ? (4, 4) : (8, 16)
    return NetworkRange(
      bytes: Array(UnsafeRawBufferPointer(start: UnsafeRawPointer(socket) + offset, count: count)), prefix: 8 * count)
  }
  private init(bytes: [UInt8], prefix: Int) { (self.bytes, self.prefix) = (bytes, prefix) }
}
