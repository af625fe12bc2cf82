import Borealis
import BorealisService
import BorealisSystem
import Foundation

/// Compares a cluster with a replicated database server (the peer) in long runs, on data that exceeds their buffers.
///
/// The deployments run one after the other, because each needs the machine's page cache. CPU time and disk writes are
/// measured until the machine is idle again (`settle`), so that they include the work that a deployment defers.
struct SustainedComparison: Sendable {
  /// The result of a long run of transactions.
  struct Run: Sendable {
    /// The transactions per second in each interval.
    var rates: [Double]
    var count: Double
    /// The 99th percentile of the latency, in milliseconds.
    var p99: Double
    /// The median and the lowest latency in milliseconds, which only runs of pgbench have.
    var p50 = 0.0
    var fastest = 0.0
    /// The mean rate without the time to connect, which only runs of pgbench have.
    var tps = 0.0
  }
  struct Figure: Sendable {
    let name: String
    let value: Double
    let unit: String
    let note: String?
    init(_ name: String, _ value: Double, _ unit: String, note: String? = nil) {
      (self.name, self.value, self.unit, self.note) = (name, value, unit, note)
    }
  }
  /// A running deployment.
  protocol Deployment: Sendable {
    /// The directory that holds all its files.
    var directory: String { get }
    func fill() async throws
    func write(seconds: Int, interval: Int) async throws -> Run
    /// Returns the address of a reader; a Borealis cluster adds one, and waits until it has warmed its cache.
    var reader: @Sendable () async throws -> EngineAddress { get }
    /// Returns the rate of random point reads on a reader, or on the writer if `reader` is nil.
    func read(on reader: EngineAddress?, seconds: Int) async throws -> Double
    /// Has all servers apply the log and write their changed pages.
    func checkpoint() async throws
    func databaseBytes() async throws -> Double
  }

  static let steadyNames = [
    "tps", "p99", "slowest-interval", "cpu", "disk-writes", "space", "writer-reads", "reader-reads", "reader-warming",
  ]
  .map { "sustained-" + $0 }
  private static let targets = [
    "sustained-tps": "ratio >= 1.1, and at least 0.95", "sustained-p99": "ratio <= 1.1",
    "sustained-slowest-interval": ">= 0.7", "sustained-disk-writes": "ratio <= 0.6", "sustained-space": "ratio <= 0.6",
    "sustained-writer-reads": "ratio >= 0.5", "sustained-reader-reads": "ratio >= 0.8",
    "sustained-reader-warming": "<= 15", "sustained-cpu-writer-machine": "ratio <= 1",
    "sustained-load-copy": "ratio >= 0.5", "sustained-load-index": "ratio <= 2", "sustained-load-cpu": "ratio <= 3",
    "sustained-load-disk-writes": "ratio <= 1.3", "sustained-load-space": "ratio <= 1",
    "disks-limited-tps": "ratio >= 2", "disks-limited-log-per-wal": "<= 2",
    "zones-latency-beside-reads": "ratio <= 1.2", "zones-commits-1-tps": "ratio >= 0.85",
    "zones-commits-2-tps": "ratio >= 0.85", "zones-commits-8-tps": "ratio >= 0.85", "tmpfs-copy": "ratio >= 0.42",
    "tmpfs-index": "ratio <= 3.7",
  ]

  let seconds: Int
  let rounds: Int
  let effort: Effort
  let interruption: Interruption

  /// Measures both sides in each round, and returns the medians with the range of the ratios.
  func compare(cluster: () async throws -> [Figure], peer: () async throws -> [Figure]) async throws -> [Measurement] {
    var (ours, theirs): ([[Figure]], [[Figure]]) = ([], [])
    for round in 1...rounds {
      printToStderr("round \(round) of \(rounds)")
      ours.append(try await cluster())
      theirs.append(try await peer())
      for line in Self.measurements([ours[round - 1]], peer: [theirs[round - 1]]) {
        let other = line.peer.map { note(", peer %.3g", $0) } ?? ""
        printToStderr("  \(line.name): \(note("%.3g", line.value))\(other) \(line.unit)")
      }
    }
    return Self.measurements(ours, peer: theirs)
  }
  /// Pairs the figures by name; one that the peer lacks, or that is zero only for the peer, gets no ratio.
  static func measurements(_ ours: [[Figure]], peer: [[Figure]]) -> [Measurement] {
    (ours.first ?? []).enumerated().map { i, figure in
      let values = ours.map { $0[i].value }
      let peers = peer.compactMap { round in round.first { $0.name == figure.name }?.value }
      let ratios = zip(values, peers).map { $0 / max($1, .leastNormalMagnitude) }
      guard !peers.isEmpty, !zip(values, peers).contains(where: { $0 != 0 && $1 == 0 }) else {
        return Measurement(
          name: figure.name, value: DeployedComparison.median(values), unit: figure.unit,
          peer: peers.isEmpty ? nil : DeployedComparison.median(peers), target: targets[figure.name],
          note: note("from %.2f to %.2f", values.min() ?? 0, values.max() ?? 0))
      }
      return Measurement(
        name: figure.name, value: DeployedComparison.median(values), unit: figure.unit,
        peer: DeployedComparison.median(peers), ratio: DeployedComparison.median(ratios), target: targets[figure.name],
        note: note("ratios from %.2f to %.2f", ratios.min() ?? 0, ratios.max() ?? 0))
    }
  }

  /// Fills a deployment, runs transactions on it, and then reads at random.
  func steady(_ deployment: some Deployment, roles: Roles? = nil) async throws -> [Figure] {
    try await deployment.fill()
    try await settle(deployment)
    let before = MachineUsage.current(in: deployment.directory)
    printToStderr("  \(seconds) seconds of transactions")
    func write() async throws -> Run { try await deployment.write(seconds: seconds, interval: min(10, seconds)) }
    let (run, cpu): (Run, [Figure]) =
      if let roles { try await roles.measure("sustained-", write) } else { (try await write(), []) }
    printToStderr("  transactions per second: " + run.rates.map { "\(Int($0))" }.joined(separator: " "))
    try await settle(deployment)
    let usage = MachineUsage.current(in: deployment.directory).since(before, per: run.count)
    let reading = max(1, min(30, seconds / 4))
    var values = [
      (run.rates.reduce(0, +) / Double(run.rates.count), "tps"), (run.p99, "ms"),
      ((run.rates.min() ?? 0) / max(1, DeployedComparison.median(run.rates)), "of the median"),
      (usage.cpuMicroseconds, "us"), ((usage.diskBytes ?? 0) / 1000, "kB"),
      (try await spacePerByte(of: deployment), "bytes per byte"),
      (try await deployment.read(on: nil, seconds: reading), "1/s"),
    ]
    // The time includes the reader's start. It is rounded, so that it is zero for a peer, whose replicas already run.
    let start = ContinuousClock.now
    let reader = try await deployment.reader()
    let warming = ((.now - start) / .milliseconds(100)).rounded() / 10
    values.append((try await deployment.read(on: reader, seconds: reading), "1/s"))
    values.append((warming * 1e9 / (try await deployment.databaseBytes()), "s/GB"))
    return zip(Self.steadyNames, values).map { Figure($0, $1.0, $1.1) } + cpu
  }

  /// Runs a checkpoint, and waits until the machine has been nearly idle for 8 s, but for `secondsMax` at most.
  ///
  /// The idle period must exceed the five idle seconds after which a storage node releases unused disk space.
  func settle(_ deployment: some Deployment, secondsMax: Int = 300) async throws {
    try await deployment.checkpoint()
    await onThread { sync() }
    guard !effort.isTrial else { return }
    var calm = 0
    for second in 0..<secondsMax {
      if second % 30 == 0 { printToStderr("  waiting until the machine is idle") }
      try interruption.check()
      let before = MachineUsage.current(in: deployment.directory)
      try await Task.sleep(for: .seconds(1))
      let used = MachineUsage.current(in: deployment.directory).since(before)
      calm = used.cpuMicroseconds < 300_000 && used.diskBytes ?? 0 < 2e6 ? calm + 1 : 0
      if calm == 8 { return await onThread { sync() } }
    }
    printToStderr("note: the machine is still busy, which distorts the results; stop all other work")
  }
  /// The disk space of all copies, with their logs and without a backup, for each byte of the database.
  func spacePerByte(of deployment: some Deployment) async throws -> Double {
    let arguments = ["--summarize", "--one-file-system", "--block-size=1", "--exclude=backup", deployment.directory]
    let program = Program(path: FleetProcess.installed("du") ?? "/usr/bin/du", arguments: arguments)
    let lines = try await interruption.output(of: program, seconds: 600)
    guard let bytes = lines.last.flatMap({ Double($0.prefix(while: \.isNumber)) }) else {
      throw BenchError("could not measure the size of \(deployment.directory)")
    }
    return bytes / (try await deployment.databaseBytes())
  }
}
