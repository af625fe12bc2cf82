import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// A simple bind request of LDAP (RFC 4511), with which a database server asks this process to check a password.
///
/// PostgreSQL, for example, sends it for IAM tokens, and for logins during a password overlap.
struct BindRequest: Equatable {
  static let bytesMax = 16 << 10
  private let messageID: [UInt8]
  let name: String
  let password: String

  /// Removes the first element of the BER encoding, and returns its contents if it is complete and has the tag.
  static func element(_ tag: UInt8, from bytes: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard bytes.popFirst() == tag, let first = bytes.popFirst() else { return nil }
    let digits = first < 0x80 ? 0 : Int(first & 0x7F)
    guard digits <= 4, bytes.count >= digits else { return nil }
    let length = first < 0x80 ? Int(first) : bytes.prefix(digits).reduce(0) { $0 << 8 | Int($1) }
    guard bytes.count >= digits + length else { return nil }
    defer { bytes.removeFirst(digits + length) }
    return bytes.dropFirst(digits).prefix(length)
  }
  /// Decodes the contents of a message.
  init?(_ contents: ArraySlice<UInt8>) {
    var message = contents
    guard let id = Self.element(0x02, from: &message), (1...4).contains(id.count),
      var bind = Self.element(0x60, from: &message), Self.element(0x02, from: &bind) != nil,
      let name = Self.element(0x04, from: &bind).flatMap({ String(validating: $0, as: UTF8.self) }),
      let password = Self.element(0x80, from: &bind).flatMap({ String(validating: $0, as: UTF8.self) })
    else { return nil }
    messageID = Array(id)
    self.name = name
    self.password = password
  }
  /// Returns the response, with the result `invalidCredentials` if there is a refusal.
  func response(refusal: String?) -> [UInt8] {
    func element(_ tag: UInt8, _ contents: [UInt8]) -> [UInt8] { [tag, UInt8(contents.count)] + contents }
    let message = element(0x04, Array((refusal ?? "").utf8.prefix(100)))
    let result = element(0x0A, [refusal == nil ? 0 : 49]) + element(0x04, []) + message
    return element(0x30, element(0x02, messageID) + element(0x61, result))
  }
}

/// Answers the bind requests of a cluster's servers on a loopback port.
///
/// The port is never closed, because another process could then listen on it and approve any login. The database
/// servers exit together with this process, so none of them uses the port after it has become free.
final class LoginResponder: Sendable {
  /// Returns the reason for refusing a login, or nil to accept it; it may block.
  typealias Check = @Sendable (BindRequest) -> String?
  private static let (connectionsMax, timeoutMilliseconds): (Int, UInt64) = (512, 3000)

  let port: UInt16
  private let listener: Int32
  private let connections = Guarded(0)

  init() throws(ControlError) {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    var size = socklen_t(MemoryLayout<sockaddr_in>.size)
    #if canImport(Glibc)
      let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    #else
      let listener = socket(AF_INET, SOCK_STREAM, 0)
    #endif
    let isListening = withUnsafeMutablePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(listener, $0, size) == 0 && listen(listener, 1024) == 0 && getsockname(listener, $0, &size) == 0
      }
    }
    guard isListening else {
      defer { close(listener) }
      throw ControlError("cannot listen on 127.0.0.1 to check logins: \(Files.reason()); enable the loopback interface")
    }
    self.listener = listener
    port = UInt16(bigEndian: address.sin_port)
  }

  func start(_ check: @escaping Check) {
    _ = WorkerThread("login checks") { [self] in
      while true {
        let client = connections.withLock({ $0 }) < Self.connectionsMax ? accept(listener, nil, nil) : -1
        guard client >= 0 else {
          usleep(10_000)
          continue
        }
        _ = fcntl(client, F_SETFD, FD_CLOEXEC)
        connections.withLock { $0 += 1 }
        _ = WorkerThread("login check") { [self] in
          if let request = Self.read(from: client) {
            let response = request.response(refusal: check(request))
            _ = send(client, response, response.count, Int32(MSG_NOSIGNAL))
          }
          close(client)
          connections.withLock { $0 -= 1 }
        }
      }
    }
  }
  private static func read(from client: Int32) -> BindRequest? {
    var (bytes, count, begin) = ([UInt8](repeating: 0, count: BindRequest.bytesMax), 0, SystemClock.now)
    while count < bytes.count, SystemClock.now < begin.advanced(byMilliseconds: timeoutMilliseconds) {
      var wanted = pollfd(fd: client, events: Int16(POLLIN), revents: 0)
      guard poll(&wanted, 1, 250) == 1 else { continue }
      let received = bytes[count...].withUnsafeMutableBytes { recv(client, $0.baseAddress, $0.count, 0) }
      guard received > 0 else { return nil }
      count += received
      var rest = bytes[..<count]
      if let message = BindRequest.element(0x30, from: &rest) { return BindRequest(message) }
    }
    return nil
  }
}
