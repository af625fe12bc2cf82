/// Finds ports that servers may listen on.
package enum ListeningAddress {
  /// Returns a port that is currently free, or nil if there is none or the address is not local.
  ///
  /// - Parameter port: The required port, or 0 to let the system choose.
  package static func freePort(on host: String, _ port: UInt16 = 0) -> UInt16? { bound(to: host, port) }
  /// Returns whether a server could listen on `host` and `port` now.
  package static func isFree(_ host: String, _ port: UInt16) -> Bool { bound(to: host, port) != nil }

  /// Binds a socket, closes it again, and returns the port that it had.
  private static func bound(to host: String, _ port: UInt16) -> UInt16? {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    // For a host name or an IPv6 address, the IPv4 loopback address is tested instead.
    if inet_pton(AF_INET, host, &address.sin_addr) != 1 { inet_pton(AF_INET, "127.0.0.1", &address.sin_addr) }
    #if canImport(Darwin)
      let descriptor = socket(AF_INET, SOCK_STREAM, 0)
    #else
      let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    #endif
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    // As in PostgreSQL, connections in TIME_WAIT must not make the port unavailable.
    var yes: Int32 = 1
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let isBound = withUnsafeMutablePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
        bind(descriptor, generic, length) == 0 && getsockname(descriptor, generic, &length) == 0
      }
    }
    return isBound ? UInt16(bigEndian: address.sin_port) : nil
  }
}
