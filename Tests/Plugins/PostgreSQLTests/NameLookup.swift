import BorealisSystem

/// The address that a name server of this machine has for a name (RFC 1035); nil where it has none, or does not answer.
func lookUp(_ name: String, at port: UInt16) -> String? {
  let socket = Glibc.socket(AF_INET, Int32(SOCK_DGRAM.rawValue), 0)
  defer { close(socket) }
  var limit = timeval(tv_sec: 10, tv_usec: 0)
  setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
  var server = sockaddr_in()
  server.sin_family = sa_family_t(AF_INET)
  server.sin_port = port.bigEndian
  server.sin_addr.s_addr = inet_addr("127.0.0.1")
  let connected = withUnsafePointer(to: &server) {
    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
      connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
    }
  }
  // One question, for an IPv4 address.
  var query: [UInt8] = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
  for label in name.split(separator: ".") { query += [UInt8(label.utf8.count)] + Array(label.utf8) }
  query += [0, 0, 1, 0, 1]
  guard connected == 0, send(socket, query, query.count, 0) == query.count else { return nil }
  var answer = [UInt8](repeating: 0, count: 512)
  let count = recv(socket, &answer, answer.count, 0)
  // One answer, at whose end the address is.
  guard count > query.count, answer[7] == 1 else { return nil }
  return answer[..<count].suffix(4).map(String.init).joined(separator: ".")
}
