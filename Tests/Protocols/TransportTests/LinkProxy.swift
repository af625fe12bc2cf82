import BorealisSystem
import CBorealisTCP
import Synchronization

@testable import BorealisTCP

/// Stands between two ends on the loopback, and does to their bytes what networks do.
final class LinkProxy: Sendable {
  enum Fault: Sendable {
    case none
    /// Nothing passes, and nothing is closed.
    case blackHole
    /// One in so many pieces is cut in the middle with its connection, or has a bit flipped.
    case damage(oneIn: Int)
  }
  private struct Settings: Sendable {
    var fault = Fault.none
    var isOver = false
    var damaged = 0
    /// The first bytes that have passed.
    var overheard: [UInt8] = []
  }
  let address: TCPAddress
  private let settings = Guarded(Settings())

  init(to target: TCPAddress) throws {
    let listener = try TCPAddress(host: "127.0.0.1", port: 0).open(listening: true, .loopback)
    address = TCPAddress(host: "127.0.0.1", port: borealis_tcp_port(listener))
    _ = WorkerThread { [settings] in
      defer { close(listener) }
      var wait = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
      while !settings.withLock({ $0.isOver }) {
        guard poll(&wait, 1, 50) == 1, case let client = borealis_tcp_accept(listener), client >= 0 else { continue }
        _ = WorkerThread {
          defer { close(client) }
          guard let server = try? target.open(listening: false, .loopback) else { return }
          Self.relay([client, server], settings)
          close(server)
        }
      }
    }
  }
  deinit { settings.withLock { $0.isOver = true } }

  func play(_ fault: Fault) { settings.withLock { $0.fault = fault } }
  var damaged: Int { settings.withLock { $0.damaged } }
  var overheard: [UInt8] { settings.withLock { $0.overheard } }

  private static func relay(_ sockets: [Int32], _ settings: Guarded<Settings>) {
    var waits = sockets.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    var bytes = [UInt8](repeating: 0, count: 64 << 10)
    while case let (fault, isOver) = settings.withLock({ ($0.fault, $0.isOver) }), !isOver {
      if case .blackHole = fault {
        usleep(10_000)
        continue
      }
      poll(&waits, 2, 10)
      for side in 0..<2 where waits[side].revents != 0 {
        var count = recv(sockets[side], &bytes, bytes.count, 0)
        guard count > 0 else { return }
        settings.withLock { if $0.overheard.count < 1 << 20 { $0.overheard += bytes[..<count] } }
        var isCut = false
        if case .damage(let oneIn) = fault, Int.random(in: 0..<oneIn) == 0 {
          settings.withLock { $0.damaged += 1 }
          isCut = Bool.random()
          if isCut { count /= 2 } else { bytes[.random(in: 0..<count)] ^= 4 }
        }
        var sent = 0
        while sent < count {
          let more = bytes[sent..<count].withUnsafeBytes {
            borealis_tcp_send(sockets[1 - side], $0.baseAddress, $0.count)
          }
          guard more >= 0 else { return }
          if more == 0 { usleep(1000) }
          sent += more
        }
        if isCut { return }
      }
    }
  }
}
