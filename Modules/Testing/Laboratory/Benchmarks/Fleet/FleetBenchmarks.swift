import Borealis
import BorealisMachines
import BorealisSystem
import CBorealisBench
import Foundation

/// Compares a volume on `borealis node` processes with baseline servers that do only the network and disk I/O.
///
/// The volume is measured both with and without TLS.
enum FleetBenchmarks {
  /// Returns the result names, which end in `-paired` for three processes with two copies each.
  static func commitNames(processes: Int) -> [String] {
    ["fleet-commit-1", "fleet-commit-1-tls", "fleet-commit-32"].map { $0 + (processes == 6 ? "" : "-paired") }
  }

  static func commit(processes: Int, in directory: String, _ effort: Effort, _ interruption: Interruption) throws
    -> [Measurement]
  {
    let bench = try FleetBench(processes: processes, in: directory, interruption)
    defer { bench.end() }
    let (plain, secure) = (try bench.volume(isEncrypted: false), try bench.volume(isEncrypted: true))
    let peers = try bench.peers()
    for volume in [plain, secure] { _ = try CommitBenchmark.clients(4, commits: effort(200), of: volume, seed: 7) }
    // Short alternating runs make changes in machine speed affect all configurations equally.
    let commits = effort(250, least: 10)
    var (limit, ours, encrypted, many) = ([UInt64](), [UInt64](), [UInt64](), [UInt64]())
    for round in 0..<effort(16) {
      try interruption.check()
      limit += try bench.ask(peers, needed: processes * 2 / 3, requests: commits)
      ours += try CommitBenchmark.clients(1, commits: commits, of: plain, seed: round)[0]
      encrypted += try CommitBenchmark.clients(1, commits: commits, of: secure, seed: round)[0]
    }
    let start = ContinuousClock.now
    many = try CommitBenchmark.clients(32, commits: effort(1000), of: plain, seed: 100).flatMap(\.self)
    let manyRate = Double(many.count) / (ContinuousClock.now - start).seconds
    let oneRate = Double(ours.count) * 1e9 / Double(ours.reduce(0, +))
    let (names, shape) = (
      commitNames(processes: processes), "\(processes) processes (copies in each: \(6 / processes))"
    )
    return [
      median(
        names[0], Latencies(ours), beside: Latencies(limit), target: "ratio <= 1.3",
        peer: "\(shape) that only receive, write, flush and reply"),
      median(names[1], Latencies(encrypted), beside: Latencies(ours), target: "ratio <= 1.1", peer: "without TLS"),
      Measurement(
        name: names[2], value: manyRate, unit: "1/s", peer: oneRate, ratio: manyRate / oneRate, target: "ratio >= 8",
        note: note(
          "p50 %.0f us, p99 %.0f us; peer: one client", Latencies(many).microseconds(0.5),
          Latencies(many).microseconds(0.99))),
    ]
  }

  static func read(in directory: String, _ effort: Effort, _ interruption: Interruption) throws -> [Measurement] {
    let bench = try FleetBench(processes: 3, in: directory, interruption)
    defer { bench.end() }
    var options = VolumeOptions()
    options.cacheBytes = .mebibytes(1)
    let volumes = try [false, true].map { try bench.volume(isEncrypted: $0, options) }
    let (peer, pages) = (try bench.peers().prefix(1), UInt64(effort(4096, least: 256)))
    for volume in volumes { try ReadBenchmark.fill(volume, pages: pages) }
    var (limit, ours, next) = ([UInt64](), [[UInt64](), []], UInt64(0))
    var buffer = [UInt8](repeating: 0, count: volumes[0].metadata.pageSize)
    let reads = effort(1000, least: 100)
    for _ in 0..<effort(20) {
      try interruption.check()
      limit += try bench.ask(Array(peer), needed: 1, isRead: true, requests: reads)
      for (i, volume) in volumes.enumerated() {
        for _ in 0..<reads {
          // A large stride visits all pages without triggering read-ahead.
          next = (next + 1237) % pages
          let (misses, start) = (volume.statistics.cacheMisses, SystemClock.now)
          try buffer.withUnsafeMutableBytes { _ = try volume.read(PageID(object: ObjectID(1), index: next), into: $0) }
          let time = SystemClock.now.nanoseconds(since: start)
          if volume.statistics.cacheMisses > misses { ours[i].append(time) }
        }
      }
    }
    let trip = "a round trip of 300 bytes out and 8 KiB back, without TLS"
    return [
      median("fleet-read", Latencies(ours[0]), beside: Latencies(limit), target: "<= peer + 30 us", peer: trip),
      median("fleet-read-tls", Latencies(ours[1]), beside: Latencies(limit), target: nil, peer: trip),
    ]
  }

  private static func median(_ name: String, _ ours: Latencies, beside other: Latencies, target: String?, peer: String)
    -> Measurement
  {
    Measurement(
      name: name, value: ours.microseconds(0.5), unit: "us", peer: other.microseconds(0.5),
      ratio: ours.microseconds(0.5) / other.microseconds(0.5), target: target,
      note: note("p99 %.0f us; peer: \(peer), p99 %.0f us", ours.microseconds(0.99), other.microseconds(0.99)))
  }
}

/// The processes and volumes of one benchmark, which end together.
private final class FleetBench {
  private let count: Int
  private let directory: String
  private let interruption: Interruption
  private var processes: [FleetProcess] = []
  private var fleets: [StorageFleet] = []
  private var volumes: [Volume] = []

  init(processes: Int, in directory: String, _ interruption: Interruption) throws {
    (count, self.directory, self.interruption) = (processes, directory, interruption)
    try Files.makeDirectory(directory, mode: 0o700)
  }
  func end() {
    for volume in volumes { volume.close() }
    for fleet in fleets { fleet.stop() }
    for process in processes { process.kill() }
    Files.removeAll(directory)
  }

  /// Starts the processes for six copies, and returns their addresses.
  private func start(_ arguments: (Int) -> [String]) throws -> [String] {
    for i in 0..<count { processes.append(try FleetProcess(arguments(i))) }
    return try processes.suffix(count).map { try $0.address(interruption) }
  }
  /// Creates a volume on new storage node processes.
  func volume(isEncrypted: Bool, _ options: VolumeOptions = VolumeOptions()) throws -> Volume {
    let (place, bundle) = ("\(directory)/volume-\(fleets.count)", directory + "/bundle.pem")
    if isEncrypted {
      try ClusterAuthority(at: directory + "/authority.pem").makeBundle(for: .node, named: "bench", at: bundle)
    }
    let addresses = try start {
      ["node", "\(place)-\($0)", "--listen", "127.0.0.1:0", "--zone", ["a", "b", "c"][$0 % 3]]
        + (isEncrypted ? ["--bundle", bundle] : [])
    }
    let storage = Storage(.nodes(addresses, security: isEncrypted ? .mutualTLS(bundle: bundle) : .loopback))
    let fleet = try storage.place.open(storage)
    fleets.append(fleet)
    let volume = try Volume.create(on: fleet, options: options)
    volumes.append(volume)
    return volume
  }
  /// Starts the baseline servers, and returns their ports.
  func peers() throws -> [UInt16] {
    try start { ["child", "fleet-peer", "\(directory)/peer-\($0)", "--copies", "\(6 / count)"] }
      .map { try TCPAddress($0).port }
  }
  /// Sends each request to all `ports`, and returns the nanoseconds until `needed` baseline servers had replied.
  func ask(_ ports: [UInt16], needed: Int, isRead: Bool = false, requests: Int) throws -> [UInt64] {
    var nanoseconds = [UInt64](repeating: 0, count: requests)
    let result = borealis_network_limit(
      ports, Int32(ports.count), Int32(needed), isRead ? 1 : 0, Int32(requests), &nanoseconds)
    guard result == 0 else { throw BenchError("the baseline servers did not respond: \(Files.reason())") }
    return nanoseconds
  }
}
