import ArgumentParser
import BorealisSystem
import CBorealisBench
import Foundation

/// Relay processes that add the round trip between two zones to loopback connections, and need no privileges.
final class ZoneLinks: Sendable {
  static let roundTripMilliseconds = 2.0

  /// `borealis-lab child relay`.
  struct Relay: ParsableCommand {
    @Argument var port: UInt16

    func run() throws {
      borealis_network_delay(port, UInt32(ZoneLinks.roundTripMilliseconds * 500))
      throw BenchError("cannot relay connections to port \(port): \(Files.reason())")
    }
  }

  private let relays = Guarded<[FleetProcess]>([])

  /// Runs `body`, and then ends the relays that it has added, even after an error.
  static func with<T: Sendable>(_ body: (ZoneLinks) async throws -> T) async throws -> T {
    let links = ZoneLinks()
    let result: Result<T, any Error>
    do { result = .success(try await body(links)) } catch { result = .failure(error) }
    await onThread { for relay in links.relays.withLock({ $0 }) { relay.kill() } }
    return try result.get()
  }

  /// Starts a relay to a loopback port, and returns the relay's port.
  func add(to port: UInt16, _ interruption: Interruption) async throws -> UInt16 {
    try await onThread(throwing: { [self] in
      let relay = try FleetProcess(["child", "relay", "\(port)"], program: SystemInfo.executable)
      relays.withLock { $0.append(relay) }
      return try relay.port(interruption)
    })
  }

  /// Returns the bytes that each relay has forwarded.
  func forwardedBytes() throws -> [Double] {
    try relays.withLock { $0 }.map { relay in
      try relay.check()
      guard let bytes = ProcessTree.bytesWritten(by: relay.pid) else {
        throw BenchError("cannot verify the delay, because /proc/PID/io is missing; use a kernel with I/O accounting")
      }
      return Double(bytes)
    }
  }

  /// Runs commits, and throws unless they have passed through every relay and each has taken a round trip.
  func verifying(_ body: () async throws -> SustainedComparison.Run) async throws -> SustainedComparison.Run {
    let before = try forwardedBytes()
    let run = try await body()
    let least = zip(try forwardedBytes(), before).map { $0 - $1 }.min() ?? 0
    guard run.fastest >= Self.roundTripMilliseconds, least >= run.count * 16 else {
      throw BenchError(
        note(
          "the delay is not in effect: the fastest of %.0f commits took %.2f ms, and one relay forwarded %.0f bytes",
          run.count, run.fastest, least))
    }
    return run
  }
}
