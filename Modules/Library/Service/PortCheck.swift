import BorealisClusterDirectory
import BorealisControl
import Foundation
import BorealisSystem

/// Checks that a cluster's ports are free before its servers are created.
enum PortCheck {
  /// Refuses a cluster whose endpoints could not listen.
  static func check(_ file: ClusterFile, in directory: String) throws(ControlError) {
    // Hosts, Regions and managed clusters use other addresses, and report a conflict when they open their endpoints.
    guard file.engineKind.isServer, file.listeningHost == nil, !ManagedNetwork.exists(in: directory) else { return }
    guard file.listen == nil else { return try file.checkListeningAddress() }
    let names = ["cluster", "reader"] + file.endpoints.map(\.name) + [ClusterFile.nameServer]
    for name in names {
      guard let port = file.ports?[name], let code = failure(port, isDatagram: name == ClusterFile.nameServer) else {
        continue
      }
      let what = name == ClusterFile.nameServer ? "the DNS server" : "endpoint '\(name)'"
      throw ControlError(
        "\(what) cannot listen on 127.0.0.1:\(port): \(String(cString: strerror(code))). \(advice(code)), or "
          + (file.isBegun == true
            ? "specify another --port" : "change \"ports\" in \(ClusterFile.path(in: directory))"))
    }
  }
  /// Returns advice for a port that is not available.
  static func advice(_ code: Int32) -> String {
    code == EACCES
      ? "Ports below 1024 usually require root privileges. Run the cluster as root"
      : "Stop the process that uses the port (`ss -ltnup` shows it)"
  }
  /// Returns the errno with which listening on a port of 127.0.0.1 fails, or nil if it is free or cannot be tested.
  static func failure(_ port: UInt16, isDatagram: Bool = false) -> Int32? {
    #if canImport(Darwin)
      let (stream, datagram) = (SOCK_STREAM, SOCK_DGRAM)
    #else
      let (stream, datagram) = (Int32(SOCK_STREAM.rawValue), Int32(SOCK_DGRAM.rawValue))
    #endif
    let tried = socket(AF_INET, isDatagram ? datagram : stream, 0)
    guard tried >= 0 else { return nil }
    defer { close(tried) }
    // The endpoints set SO_REUSEADDR too, so connections in TIME_WAIT must not make the port count as used.
    var isShared: Int32 = 1
    if !isDatagram { setsockopt(tried, SOL_SOCKET, SO_REUSEADDR, &isShared, socklen_t(MemoryLayout<Int32>.size)) }
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let bound = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(tried, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
    // With SO_REUSEADDR, `bind` can succeed for two sockets, so `listen` is tested as well.
    guard bound != 0 || !isDatagram && listen(tried, 1) != 0 else { return nil }
    return errno
  }
}
