import BorealisClusterDirectory
import BorealisParsing
import Foundation
import Synchronization
import BorealisSystem

/// A connected Unix socket that carries one JSON message per line.
///
/// Reads and writes block, and only one thread at a time may perform them. An empty line after a request asks the other
/// side to cancel that request's statement.
final class LineSocket {
  /// The maximum size of a request in bytes; replies have no limit, because one row can have any size.
  ///
  /// The longest allowed statement (`ControlExecutor.statementMax`) fits, even after JSON escaping.
  private static let requestMax = 1 << 30
  #if canImport(Darwin)
    private static var sendFlags: Int32 { 0 }
  #else
    private static var sendFlags: Int32 { Int32(MSG_NOSIGNAL) }
  #endif
  private let lineMax: Int
  private let descriptor: Int32
  private var buffer: [UInt8] = []
  private var scanned = 0
  /// Whether a request has been sent completely and its reply has not ended.
  let awaitsReply: Atomic<Bool> = Atomic(false)

  /// Wraps an accepted connection.
  init(descriptor: Int32) {
    self.descriptor = descriptor
    lineMax = LineSocket.requestMax
  }
  deinit { close(descriptor) }

  /// Connects to a cluster's socket.
  init(path: String) throws(ControlError) {
    let made = LineSocket.make()
    guard made >= 0 else { throw ControlError("a socket cannot be created: \(String(cString: strerror(errno)))") }
    descriptor = made
    lineMax = .max
    let result = LineSocket.withAddress(path) { connect(made, $0, $1) }
    let code = errno
    guard result == 0 else {
      throw ControlError("no process is listening on \(path): \(String(cString: strerror(code)))", systemCode: code)
    }
  }
  static func make() -> Int32 {
    #if canImport(Darwin)
      return socket(AF_UNIX, SOCK_STREAM, 0)
    #else
      return socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    #endif
  }
  static func withAddress(_ path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    let bytes = Array(path.utf8)
    let capacity = MemoryLayout.size(ofValue: address.sun_path)
    guard bytes.count < capacity else {
      errno = ENAMETOOLONG
      return -1
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
    return withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<sockaddr_un>.size)) }
    }
  }

  /// Returns the next line that is not empty, or nil once the other side has closed the connection.
  func readLine() throws(ControlError) -> [UInt8]? {
    while true {
      if let end = buffer[scanned...].firstIndex(of: 10) {
        let line = Array(buffer[..<end])
        buffer.removeSubrange(...end)
        scanned = 0
        if line.isEmpty { continue }
        return line
      }
      scanned = buffer.count
      guard buffer.count < lineMax else { throw ControlError("a request is longer than \(lineMax >> 20) MiB") }
      var part = [UInt8](repeating: 0, count: 1 << 16)
      let count = part.withUnsafeMutableBytes { readBytes(descriptor, $0.baseAddress, $0.count) }
      if count == 0 { return nil }
      guard count > 0 else {
        let code = errno
        if code == EINTR { continue }
        throw ControlError(
          "reading from the cluster failed: \(String(cString: strerror(code)))", .changing, systemCode: code)
      }
      buffer += part[..<count]
    }
  }
  /// The ID of the process on the other side, or nil if it is unknown.
  var listeningProcess: Int32? { peer?.process }
  /// Describes the other side for the audit trail.
  var caller: String { peer.map { SystemInfo.describe(user: $0.user, process: $0.process) } ?? "a local process" }
  private var peer: (process: Int32, user: UInt32)? {
    #if canImport(Glibc) || canImport(Musl)
      // The tuple has the layout of `struct ucred`: the process, user and group IDs.
      var credentials: (Int32, UInt32, UInt32) = (0, 0, 0)
      var size = socklen_t(MemoryLayout.size(ofValue: credentials))
      guard getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &size) == 0, credentials.0 > 0 else {
        return nil
      }
      return (credentials.0, credentials.1)
    #else
      return nil
    #endif
  }
  /// Sets the timeout of reads; 0 disables it.
  func limitReads(seconds: Int) {
    var limit = timeval(tv_sec: seconds, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
  }
  func write(line: [UInt8]) throws(ControlError) {
    var rest = (line + [10])[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { send(descriptor, $0.baseAddress, $0.count, Self.sendFlags) }
      guard count > 0 else {
        if errno == EINTR { continue }
        throw ControlError("the peer has closed the socket: \(String(cString: strerror(errno)))", .changing)
      }
      rest = rest.dropFirst(count)
    }
  }
  func write(_ value: some Encodable) throws(ControlError) {
    let text: String
    do { text = try JSONText.checked(value) } catch { throw ControlError("\(error)") }
    try write(line: Array(text.utf8))
  }
  func read<T: Decodable>(_ type: T.Type) throws(ControlError) -> T? {
    guard let line = try readLine() else { return nil }
    do { return try JSONDecoder().decode(type, from: Data(line)) } catch {
      throw ControlError(
        "a message on the socket cannot be decoded: \(error); check that both sides run the same release")
    }
  }
  /// Whether the other side has closed the connection.
  var isAbandoned: Bool {
    var polled = pollfd(fd: descriptor, events: 0, revents: 0)
    return poll(&polled, 1, 0) > 0 && polled.revents & Int16(POLLHUP | POLLERR) != 0
  }
  /// Asks the other side to cancel the running statement, and returns false if no request awaits its reply.
  ///
  /// Any thread and a signal handler may call this method.
  @discardableResult
  func requestCancellation() -> Bool {
    var feed: UInt8 = 10
    return awaitsReply.load(ordering: .acquiring) && send(descriptor, &feed, 1, Self.sendFlags) == 1
  }
  /// Whether the other side has asked to cancel the statement of the request that was read last.
  var isCancellationRequested: Bool {
    var next: UInt8 = buffer.first ?? 0
    if buffer.isEmpty { _ = recv(descriptor, &next, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)) }
    return next == 10
  }
  /// Makes a blocked read return; any thread may call this method.
  func shutdown() { shutDownSocket(descriptor) }
}

private func readBytes(_ descriptor: Int32, _ buffer: UnsafeMutableRawPointer?, _ count: Int) -> Int {
  read(descriptor, buffer, count)
}
