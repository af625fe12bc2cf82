import Borealis
import BorealisPostgreSQL
import BorealisSystem
import Foundation

/// HAProxy with its defaults in front of one server, as the baseline of the router.
final class HAProxy: Sendable {
  static let installLine = "apt-get install haproxy"
  let address: EngineAddress
  private let process: FleetProcess

  /// Returns the path of HAProxy, or nil if it is not installed.
  static func find() -> String? {
    let path = ProcessInfo.processInfo.environment["PATH"] ?? ""
    let folders = path.split(separator: ":").map(String.init) + ["/usr/sbin", "/usr/local/sbin"]
    return folders.map { $0 + "/haproxy" }.first { FileManager.default.isExecutableFile(atPath: $0) }
  }

  /// Starts HAProxy, and returns when it accepts connections.
  init(_ program: String, to server: EngineAddress, in directory: String) async throws {
    guard let port = ListeningAddress.freePort(on: "127.0.0.1") else {
      throw BenchError("no free port is available for HAProxy")
    }
    address = EngineAddress(host: "127.0.0.1", port: port)
    let file = directory + "/haproxy.cfg"
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    try """
    defaults
      mode tcp
      timeout connect 5s
      timeout client 1h
      timeout server 1h
    listen postgresql
      bind \(address)
      server writer \(server)

    """.write(toFile: file, atomically: true, encoding: .utf8)
    process = try FleetProcess(["-db", "-q", "-f", file], program: program)
    for _ in 0..<500 {
      // Once the port is no longer free, HAProxy is listening.
      if ListeningAddress.freePort(on: "127.0.0.1", port) == nil { return }
      try process.check()
      try await Task.sleep(for: .milliseconds(10))
    }
    stop()
    throw BenchError("\(program) did not start listening on \(address)")
  }
  func stop() { process.kill() }
}
